//go:build linux

package cmantool

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/internal/cluster/cman"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/host"
)

// local finds this node in the configuration, and checks that its name stands
// for an address of this machine.
func (t *tool) local(cfg *config.Config) (string, error) {
	hostname, err := t.env.Hostname()
	if err != nil {
		return "", t.die("ask for the host name: %v", err)
	}
	wanted := t.setting("n", "CMAN_NODENAME")
	if len(wanted) > maxName {
		return "", t.die("node name %s is longer than %d characters", wanted, maxName)
	}
	n := cman.Names{
		Wanted: wanted, Host: hostname, Local: host.Local(),
		Reverse: func(a netip.Addr) []string { return host.Names(t.ctx, a) }, Lookup: t.lookup,
	}
	var all []string
	for _, node := range cfg.Nodes {
		all = append(all, node.Name)
	}
	name, found := cman.FindLocal(all, n)
	if !found {
		return "", t.die("Cannot find node name in cluster.conf")
	}
	if !cman.Resolves(name, n) {
		return "",
			t.die("node name %s does not resolve to an address of this machine; correct /etc/hosts or the interfaces",
				name)
	}
	return name, nil
}

// addressPath has the last address of each name of the nodes, as hosts(5) has them.
// A node that boots must not depend on the name service.
const addressPath = "/var/lib/haobox/addresses"

// addresses are what is known of a name. last says that the name service has no
// answer now and had this one before.
type addresses struct {
	all  []netip.Addr
	last bool
}

func (t *tool) lookup(name string) []netip.Addr { return t.known(name).all }

// known looks a name up, once in the life of the command.
func (t *tool) known(name string) addresses {
	if known, ok := t.found.Load(name); ok {
		return known.(addresses)
	}
	var a addresses
	a.all, _ = host.Addresses(t.ctx, t.env.Runner, name) // no answer is not an address
	if len(a.all) == 0 {
		text, _ := t.env.FS.ReadFile(addressPath) // none at the first join
		for line := range strings.Lines(string(text)) {
			if w := strings.Fields(line); len(w) == 2 && w[1] == name {
				if x, err := netip.ParseAddr(w[0]); err == nil {
					a = addresses{[]netip.Addr{x}, true}
				}
			}
		}
	}
	t.found.Store(name, a)
	return a
}

// resolve returns the last address of each name that the name service does not
// know now, and keeps those of all. corosync does not start when one is missing. It
// could do without that node, but not safely: two nodes that do not hear each other
// make all form a new membership every two seconds.
func (t *tool) resolve(cfg *config.Config) (map[string]string, error) {
	var names []string
	of := map[string]string{}
	for _, n := range cfg.Nodes {
		for _, e := range append([]*xmldoc.Element{n.Elem}, n.Elem.ChildrenNamed("altname")...) {
			if name := e.Get("name"); name != "" && of[name] == "" {
				names, of[name] = append(names, name), n.Name
			}
		}
	}
	var all sync.WaitGroup
	for _, name := range names {
		all.Go(func() { t.known(name) })
	}
	all.Wait()
	last := map[string]string{}
	var kept strings.Builder
	for _, name := range names {
		a := t.known(name)
		if len(a.all) == 0 {
			return nil,
				t.die("node %s: there is no address for the name %s, and corosync cannot start without one: "+
					"add it to /etc/hosts, or correct the name service or %s", of[name], name, t.file())
		}
		// corosync prefers IPv6: corosync.conf(5), ip_version.
		x := a.all[max(0,
			slices.IndexFunc(a.all,
				func(a netip.Addr) bool { return a.Unmap().Is6() && !a.IsLinkLocalUnicast() }))].Unmap()
		if a.last {
			last[name] = x.String()
			fmt.Fprintf(t.env.Stderr, "%s: warning: node %s: the name service does not know %s now; "+
				"using its last address, %v\n", t.name, of[name], name, x)
		}
		fmt.Fprintf(&kept, "%v %s\n", x, name)
	}
	if old, err := t.env.FS.ReadFile(addressPath); err != nil || string(old) != kept.String() {
		if err := t.write(addressPath, []byte(kept.String()), 0o644); err != nil {
			fmt.Fprintf(t.env.Stderr, "%s: warning: keep the nodes' addresses for a time without name service: %v\n",
				t.name, err)
		}
	}
	return last, nil
}
