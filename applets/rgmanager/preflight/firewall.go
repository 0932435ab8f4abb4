// This file brings firewalld into line with the open_ports of the services, and finds out whether clients would reach
// them on this node.
//
// The owner of a service is the node that runs it. A link is an address of the service in one network of this node.
// Access is tested for two kinds of client: those in that network (Nearby), and all others (Anywhere). A
// firewalld.Conn keeps its first error, which firewall.With returns, so the single calls here return none.

package preflight

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/firewall"
	"github.com/haobox/haobox/platform/firewalld"
	"github.com/haobox/haobox/platform/host"
)

// firewallMemory is what a Watch remembers of firewalld.
type firewallMemory struct {
	// pruned says that the last removal of unwanted rules has succeeded. kept are the rules that were wanted then.
	pruned bool
	kept   []firewalld.Rule
	// onOwner is how open each port was on its service's owner at the last report. It still counts after that owner
	// has failed.
	onOwner map[servicePort]api.PortAccess
}

type servicePort struct {
	service string
	port    uint16
}

// KeepFirewall opens the open_ports of the services that this node may run, closes those that it has opened for
// other services, and reports how open the given ports are. names are this node's names in all networks of corosync.
// logf gets each change.
func (w *Watch) KeepFirewall(
	ctx context.Context, ports []executor.ServicePort, names []string, logf func(string, ...any),
) (report api.Firewall) {
	ctx, cancel := context.WithTimeout(ctx, checkLimit)
	defer cancel()
	err := firewall.With(ctx, w.node.Env, func(c *firewalld.Conn) {
		v := firewallView{Conn: c, networks: host.Networks(),
			own: sync.OnceValue(func() []firewall.Link { return firewall.Resolve(ctx, w.node.Env, names...).Own })}
		w.syncRules(v, logf)
		report.Running = true
		for _, p := range ports {
			if top := w.tops[p.Service]; top != nil { // tops has the resource tree of each service.
				report.Ports = append(report.Ports, v.examine(top, p.Port))
			}
		}
	})
	if err != nil { // firewall.With succeeds if firewalld is absent, so after an error it may well be running.
		return api.Firewall{Running: true, Fault: err.Error()}
	}
	return report
}

// syncRules adds the rules that are wanted on this node, and removes all others that have ServicePriority.
func (w *Watch) syncRules(v firewallView, logf func(string, ...any)) {
	wanted := v.metricsRules(w.node.Metrics)
	for _, top := range w.node.Current.Tree {
		if w.node.Current.Allows(top, w.node.Name) {
			wanted = append(wanted, v.rules(top)...)
		}
	}
	for _, r := range v.Add(wanted...) {
		logf("Added to zone %s of firewalld: %v", r.Zone, r)
	}
	// Prune reads all zones, which is slow. So it runs only if the wanted rules have changed since its last success.
	memory := &w.firewall
	if !memory.pruned || !slices.Equal(memory.kept, wanted) {
		for _, r := range v.Prune(firewall.ServicePriority, wanted) {
			logf("Removed from zone %s of firewalld: %v", r.Zone, r)
		}
		memory.pruned, memory.kept = v.Err() == nil, wanted
	}
}

// Blocked records what the owners have reported of their ports, and returns those that fewer clients would reach on
// this node. A port that is closed on the owner too may be so on purpose, and a move loses nothing. If an owner
// reports nothing now, as after its failure, its report from an earlier call counts. Ports that are not in the list
// are forgotten, so each call must get all of them.
func (w *Watch) Blocked(ports []executor.ServicePort, here api.Firewall) (found []api.Shortfall) {
	last := w.firewall.onOwner
	w.firewall.onOwner = map[servicePort]api.PortAccess{}
	for _, p := range ports {
		key := servicePort{p.Service, p.Port}
		w.firewall.onOwner[key] = cmp.Or(p.OnOwner, last[key])
		if x := here.Port(p.Service, p.Port); x.Access.Below(w.firewall.onOwner[key]) {
			found = append(found, x.Shortfall())
		}
	}
	return found
}

// firewallView is one look at firewalld and at the networks of this node.
type firewallView struct {
	*firewalld.Conn
	networks []host.Network
	// own returns this node's addresses in the cluster.
	own func() []firewall.Link
}

// links returns where clients reach a service. Without an address, or with one outside this node's networks, they are
// expected on the interfaces of the cluster.
func (v firewallView) links(top *resource.Node) (all []firewall.Link) {
	addresses := top.Addresses()
	if addresses == nil {
		return v.own()
	}
	for _, a := range addresses {
		links := firewall.LinksTo(v.networks, a)
		if links == nil {
			for _, l := range v.own() {
				l.To = a
				l.Prefix = l.Anywhere("").From // No client is near such an address, so Nearby stands for all senders.
				links = append(links, l)
			}
		}
		all = append(all, links...)
	}
	return all
}

// rules returns the rules for the open_ports of a service. They are confined to its addresses, if it has any. Nearby
// and other clients may arrive in different zones, so each gets a rule, unless the administrator has banned those
// clients with the zone drop or block.
func (v firewallView) rules(top *resource.Node) (all []firewalld.Rule) {
	for _, ports := range top.OpenPorts() {
		for _, l := range v.links(top) {
			for _, t := range []firewalld.Traffic{l.Anywhere(ports.String()), l.Nearby(ports.String())} {
				r := firewalld.Rule{Zone: v.ZoneOf(t), Priority: firewall.ServicePriority, Port: t.Port}
				if top.Addresses() != nil {
					r.To = l.To
				}
				if !v.Bans(t) && !slices.Contains(all, r) {
					all = append(all, r)
				}
			}
		}
	}
	return all
}

// metricsRules returns the rules for the port of the metrics. rgmanager itself refuses the clients that are not
// allowed.
func (v firewallView) metricsRules(m *config.Metrics) (all []firewalld.Rule) {
	if m == nil || !m.Firewall {
		return nil
	}
	for _, t := range firewall.MetricsTraffic(m, v.own()) {
		r := firewalld.Rule{Zone: v.ZoneOf(t), Priority: firewall.ServicePriority, Port: t.Port}
		if !v.Bans(t) && !slices.Contains(all, r) {
			all = append(all, r)
		}
	}
	return all
}

// examine reports on a port at the address of the service where it is most open. A service need not offer each port
// in all of its networks.
func (v firewallView) examine(top *resource.Node, port uint16) api.FirewallPort {
	p := api.FirewallPort{Service: top.ID(), Port: port, Declared: top.OpensPort(port)}
	for _, l := range v.links(top) {
		zone, now := v.access(firewalld.Runtime, l, port)
		if p.Access == api.PortUnknown || p.Access.Below(now) {
			_, later := v.access(firewalld.Permanent, l, port)
			p.Zone, p.Access, p.Temporary = zone, now, later.Below(now)
		}
	}
	return p
}

// access returns how open a port is on a link, and the zone that admits the fewest clients. Admits returns a verdict
// that sorts from Closed up to Open.
func (v firewallView) access(scope firewalld.Scope, l firewall.Link, port uint16) (zone string, a api.PortAccess) {
	name := fmt.Sprintf("%d/tcp", port)
	zone, far := v.Admits(scope, l.Anywhere(name))
	nearZone, near := v.Admits(scope, l.Nearby(name))
	if near < far {
		zone = nearZone
	}
	switch {
	case max(near, far) == firewalld.Closed:
		return zone, api.PortClosed
	case min(near, far) == firewalld.Open:
		return zone, api.PortOpen
	}
	return zone, api.PortLimited
}
