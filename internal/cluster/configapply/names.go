//go:build linux

// This file finds the addresses of the nodes, also while the name service is down.

package configapply

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/host"
)

// addressPath has the last address of each name of the nodes, in the format of hosts(5).
const addressPath = "/var/lib/haobox/addresses"

// localName finds this node in the configuration, and checks that its name stands for an address of this machine.
func (op *operation) localName(ctx context.Context, conf *config.Config) (string, error) {
	hostname, err := op.Env.Hostname()
	if err != nil {
		return "", fmt.Errorf("get the host name: %w", err)
	}
	wanted := op.Overrides.NodeName
	if wanted == "" {
		wanted = op.Env.Getenv("CMAN_NODENAME")
	}
	if len(wanted) > maxNodeName {
		return "", fmt.Errorf("node name %s is longer than %d characters", wanted, maxNodeName)
	}
	machine := localnode.Names{
		Wanted: wanted, Host: hostname, Local: host.Local(),
		Reverse: func(a netip.Addr) []string { return host.Names(ctx, a) },
		Lookup:  func(name string) []netip.Addr { return op.resolve(ctx, conf.Node(name).Host()).addresses },
	}
	name, found := localnode.FindLocal(NodeNames(conf), machine)
	if !found {
		return "", errNodeNotFound
	}
	address := conf.Node(name).Address
	if address != "" && !localnode.Resolves(name, machine) {
		return "", fmt.Errorf("node %s has the address %s in %s, but this machine does not have it: "+
			"correct the interfaces", name, address, op.file())
	}
	if !localnode.Resolves(name, machine) {
		return "", fmt.Errorf("node name %s does not resolve to an address of this machine; "+
			"correct /etc/hosts or the interfaces", name)
	}
	return name, nil
}

// resolution is what is known about a name.
type resolution struct {
	addresses []netip.Addr
	// remembered is true if the name service has no answer now, and the address comes from addressPath.
	remembered bool
}

// preferred returns the address that corosync takes: the first IPv6 address that is not link-local, or else the first
// of all. See ip_version in corosync.conf(5). There must be at least one address.
func (r resolution) preferred() netip.Addr {
	i := slices.IndexFunc(r.addresses, func(a netip.Addr) bool { return a.Unmap().Is6() && !a.IsLinkLocalUnicast() })
	return r.addresses[max(0, i)].Unmap()
}

// resolve looks a name up, and falls back to its last known address. The result is cached for the rest of the
// operation.
func (op *operation) resolve(ctx context.Context, name string) resolution {
	cached, ok := op.resolved.Load(name)
	if ok {
		return cached.(resolution)
	}
	var r resolution
	r.addresses, _ = host.Addresses(ctx, op.Env.Runner, name) // No answer is the same as no address.
	if len(r.addresses) == 0 {
		text, _ := op.Env.FS.ReadFile(addressPath) // It is missing before the first join.
		for line := range strings.Lines(string(text)) {
			words := strings.Fields(line)
			if len(words) != 2 || words[1] != name {
				continue
			}
			address, err := netip.ParseAddr(words[0])
			if err == nil {
				r = resolution{addresses: []netip.Addr{address}, remembered: true}
			}
		}
	}
	op.resolved.Store(name, r)
	return r
}

// resolveEach looks all names up at the same time.
func (op *operation) resolveEach(ctx context.Context, names []string) []resolution {
	all := make([]resolution, len(names))
	inParallel(names, func(i int, name string) error {
		all[i] = op.resolve(ctx, name)
		return nil
	})
	return all
}

// resolveAll looks up the names of all nodes on all rings, and saves their addresses in addressPath. It returns the
// last known addresses of only those names that the name service cannot resolve now.
//
// It fails if a name has no address at all. corosync could do without that node, but not safely: if two nodes do not
// hear each other, the whole cluster forms a new membership every two seconds.
func (op *operation) resolveAll(ctx context.Context, conf *config.Config) (map[string]string, error) {
	var names []string
	nodeOf := map[string]string{}
	for _, n := range conf.Nodes {
		for _, name := range corosyncconf.RingNames(&n) {
			if name != "" && nodeOf[name] == "" {
				names, nodeOf[name] = append(names, name), n.Name
			}
		}
	}
	remembered := map[string]string{}
	var hosts strings.Builder
	for i, r := range op.resolveEach(ctx, names) {
		name := names[i]
		if len(r.addresses) == 0 {
			return nil, fmt.Errorf("node %s: cannot resolve %s, and corosync cannot start without its address: "+
				"add it to /etc/hosts, or correct DNS or %s", nodeOf[name], name, op.file())
		}
		if r.remembered {
			remembered[name] = r.preferred().String()
			op.infof("warning: node %s: cannot resolve %s; using its last known address, %v",
				nodeOf[name], name, r.preferred())
		}
		fmt.Fprintf(&hosts, "%v %s\n", r.preferred(), name)
	}
	old, err := op.Env.FS.ReadFile(addressPath)
	if err != nil || string(old) != hosts.String() {
		err = op.write(addressPath, []byte(hosts.String()), 0o644)
	}
	if err != nil {
		op.infof("warning: cache the nodes' addresses: %v", err)
	}
	return remembered, nil
}

// peerAddresses returns where the other nodes answer questions for the configuration. It leaves out nodes
// without an address.
func (op *operation) peerAddresses(ctx context.Context, conf *config.Config, local string) map[string]netip.AddrPort {
	names := slices.DeleteFunc(NodeNames(conf), func(name string) bool { return name == local })
	var hosts []string
	for _, name := range names {
		hosts = append(hosts, conf.Node(name).Host())
	}
	peers := map[string]netip.AddrPort{}
	for i, r := range op.resolveEach(ctx, hosts) {
		if len(r.addresses) > 0 {
			peers[names[i]] = netip.AddrPortFrom(r.addresses[0].Unmap(), uint16(PeerPort(conf)))
		}
	}
	return peers
}

// otherLinks returns survey.otherLinks for the nodes other than local. It leaves out names without an address.
func (op *operation) otherLinks(ctx context.Context, conf *config.Config, local string) map[netip.AddrPort]string {
	var names, owners []string
	for _, n := range conf.Nodes {
		if n.Name == local {
			continue
		}
		for _, name := range n.AltNames {
			names, owners = append(names, name), append(owners, n.Name)
		}
	}
	links := map[netip.AddrPort]string{}
	for i, r := range op.resolveEach(ctx, names) {
		if len(r.addresses) > 0 {
			links[netip.AddrPortFrom(r.addresses[0].Unmap(), uint16(PeerPort(conf)))] = owners[i]
		}
	}
	return links
}
