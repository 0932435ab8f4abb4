package localnode

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// LocalName answers "which node am I" with a name in conf. NodeVariable decides if it is set. Otherwise the host name
// does, then a running corosync, and last the addresses of this machine. It works whether the cluster runs or not.
func LocalName(ctx context.Context, env platform.Env, conf *config.Config) (string, error) {
	if name := env.Getenv(NodeVariable); name != "" {
		if conf.Node(name) == nil {
			return "", fmt.Errorf("%s is %s, which is not a clusternode of %s", NodeVariable, name, conf.Name)
		}
		return name, nil
	}
	hostname, err := env.Hostname()
	if err != nil {
		return "", fmt.Errorf("get the host name: %w", err)
	}
	if name := conf.LocalNode(hostname); name != "" {
		return name, nil
	}
	return StackOf(env).findName(ctx, conf, hostname)
}

// nameByAddress returns the node that has one of the local addresses. It looks up all names at the same time, so that
// one without an answer hides no other.
func nameByAddress(ctx context.Context, env platform.Env, conf *config.Config, local []netip.Addr) (string, bool) {
	ctx, cancel := context.WithTimeout(ctx, resolverLimit)
	defer cancel()
	machine := Names{Local: local, Lookup: func(name string) []netip.Addr {
		found, _ := host.Addresses(ctx, env.Runner, name) // No answer is the same as no address.
		return found
	}}
	isLocal := make([]bool, len(conf.Nodes))
	var lookups sync.WaitGroup
	for i, n := range conf.Nodes {
		lookups.Go(func() { isLocal[i] = Resolves(n.Host(), machine) })
	}
	lookups.Wait()
	if i := slices.Index(isLocal, true); i >= 0 {
		return conf.Nodes[i].Name, true
	}
	return "", false
}

// DisplayName returns LocalName, or the host name of a machine that is not a node. conf may be nil.
func DisplayName(ctx context.Context, env platform.Env, conf *config.Config) string {
	if conf != nil {
		if name, err := LocalName(ctx, env, conf); err == nil {
			return name
		}
	}
	hostname, _ := env.Hostname() // It is only shown.
	return hostname
}

// Names holds the names and addresses that identify the local node in the
// configuration.
type Names struct {
	// Wanted is the name that the user has given with the option -n or with CMAN_NODENAME, or "".
	Wanted string
	// Host is the kernel's name of this machine.
	Host string
	// Local are the addresses of this machine.
	Local []netip.Addr
	// Reverse resolves an address to names, and Lookup a name to addresses. Both return nil after a failure. Resolves
	// needs only Local and Lookup.
	Reverse func(netip.Addr) []string
	Lookup  func(string) []netip.Addr
}

// FindLocal returns the configured name under which a machine would join a cluster. It follows the order of cman(5),
// and takes the first name that
//
//  1. is the machine's name (n.Wanted, or else n.Host), with or without its domain;
//  2. is the same as the machine's name if both lose their domains;
//  3. is a name of a local address;
//  4. is a local address;
//  5. resolves to a local address.
//
// If n.Wanted is set, only the first two count.
func FindLocal(configured []string, n Names) (string, bool) {
	short := func(s string) string { s, _, _ = strings.Cut(s, "."); return s }
	// exact returns the first of names that is configured.
	exact := func(names ...string) (string, bool) {
		for _, s := range names {
			if s != "" && slices.Contains(configured, s) {
				return s, true
			}
		}
		return "", false
	}
	name := cmp.Or(n.Wanted, n.Host)
	if s, found := exact(name, short(name)); found {
		return s, true
	}
	for _, c := range configured {
		sameHost := name != "" && short(c) == short(name)
		if sameHost && !isAddress(c) { // The first part of an IPv4 address is not a host name.
			return c, true
		}
	}
	if n.Wanted != "" {
		return "", false
	}
	for _, a := range n.Local {
		for _, r := range n.Reverse(a) {
			if s, found := exact(strings.TrimSuffix(r, "."), short(r)); found {
				return s, true
			}
		}
	}
	for _, a := range n.Local {
		if s, found := exact(a.String()); found {
			return s, true
		}
	}
	for _, c := range configured {
		if Resolves(c, n) {
			return c, true
		}
	}
	return "", false
}

// Resolves reports whether a configured name resolves to a local address.
func Resolves(name string, n Names) bool {
	if a, err := netip.ParseAddr(name); err == nil {
		return slices.Contains(n.Local, a.Unmap())
	}
	return slices.ContainsFunc(n.Lookup(name), func(a netip.Addr) bool { return slices.Contains(n.Local, a.Unmap()) })
}

func isAddress(s string) bool { _, err := netip.ParseAddr(s); return err == nil }
