// Package firewall opens the ports of a cluster in this node's firewalld, and closes them again.
package firewall

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/firewalld"
	"github.com/haobox/haobox/platform/host"
)

// The priority of a rich rule shows that it is ours, and what it is for. The numbers are our choice. They are on the
// disks of the nodes, and must not change.
const (
	ClusterPriority = 5405
	ServicePriority = 5406
)

// These are the default port of corosync, and the ports of ricci and of the lock manager (DLM).
const (
	corosyncPort = 5405
	ricciPort    = "11111/tcp"
	dlmPort      = "21064/tcp"
)

// With calls do if firewalld is running. The methods of the connection return no errors: they do nothing after the
// first one, and With returns it. A node of the demo or of a test, whose files are in a folder, has no firewall of its
// own.
func With(ctx context.Context, env platform.Env, do func(*firewalld.Conn)) error {
	if env.InFolder() {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c, err := firewalld.Connect(ctx)
	if errors.Is(err, firewalld.ErrNotRunning) {
		return nil
	}
	if err != nil {
		return err
	}
	do(c)
	return c.Err()
}

// Link is a way into this machine: one of its networks, and the destination address in it.
type Link struct {
	host.Network
	To netip.Addr
}

// LinksTo returns a link for each network that holds an address, whether this machine has that address now or not.
func LinksTo(networks []host.Network, a netip.Addr) (links []Link) {
	for _, n := range networks {
		n.Prefix = n.Prefix.Masked()
		if n.Prefix.Contains(a) && !slices.Contains(links, Link{n, a}) {
			links = append(links, Link{n, a})
		}
	}
	return links
}

// Nearby returns the traffic to a port from the link's own network.
func (l Link) Nearby(port string) firewalld.Traffic {
	return firewalld.Traffic{Interface: l.Interface, From: l.Prefix, To: l.To, Port: port}
}

// Anywhere returns the traffic to a port from all senders.
func (l Link) Anywhere(port string) firewalld.Traffic {
	t := l.Nearby(port)
	t.From = netip.PrefixFrom(l.To, 0) // With 0 bits, it has all addresses of that family.
	return t
}

// MetricsTraffic returns the traffic of the clients that may read the metrics. own are the links on which the other
// nodes reach this one. Clients outside this node's networks are expected on those too.
func MetricsTraffic(m *config.Metrics, own []Link) (all []firewalld.Traffic) {
	port := fmt.Sprintf("%d/tcp", m.Port)
	if len(m.Allow) == 0 { // Everybody may read them. firewalld may put the own network into another zone.
		for _, l := range own {
			all = append(all, l.Anywhere(port), l.Nearby(port))
		}
	}
	networks := host.Networks()
	for _, from := range m.Allow {
		var links []Link
		for _, n := range networks {
			if n.Prefix.Overlaps(from) && !n.Prefix.Addr().IsLoopback() {
				links = append(links, Link{n, n.Prefix.Addr()})
			}
		}
		if links == nil {
			links = own
		}
		for _, l := range links {
			all = append(all, firewalld.Traffic{Interface: l.Interface, From: from, To: l.To, Port: port})
		}
	}
	return all
}

// Nodes says how the other nodes reach this one.
type Nodes struct {
	// Own has this node's addresses in the cluster, and Peers those of the other nodes.
	Own   []Link
	Peers []netip.Addr
}

// Resolve looks up the names or addresses of nodes, and sorts them into this machine's own and those of its peers. It
// ignores a name that has no address.
func Resolve(ctx context.Context, env platform.Env, names ...string) (n Nodes) {
	networks := host.Networks()
	for _, name := range names {
		all, _ := host.Addresses(ctx, env.Runner, name) // No answer is the same as no address.
		for _, a := range all {
			a = a.Unmap()
			i := slices.IndexFunc(networks, func(x host.Network) bool { return x.Prefix.Addr() == a })
			if i >= 0 {
				n.Own = append(n.Own, Link{networks[i], a})
			} else if !a.IsLoopback() {
				n.Peers = append(n.Peers, a)
			}
		}
	}
	return n
}

// Hosts returns the names or addresses of all nodes on all rings.
func Hosts(conf *config.Config) (names []string) {
	for _, n := range conf.Nodes {
		names = append(names, n.Names()...)
	}
	return names
}

// Ports returns those on which the nodes of a cluster listen, as in packaging/haobox.xml: for cluster.conf, corosync,
// ricci, invitations and the lock manager. With nil, it returns the defaults.
func Ports(conf *config.Config) (ports []string) {
	rings := []int{corosyncPort}
	if conf != nil {
		rings = corosyncconf.Ports(conf)
	}
	// There is always a first ring. On the port below it, the nodes ask each other for cluster.conf.
	for _, p := range append([]int{rings[0] - 1}, rings...) {
		ports = append(ports, fmt.Sprintf("%d/udp", p))
	}
	return append(ports, ricciPort, dlmPort)
}

// Missing returns the rules without which other nodes cannot reach some ports, now or after a boot. Without known
// peers, it expects them in this node's networks.
func (n Nodes) Missing(c *firewalld.Conn, ports []string) (rules []firewalld.Rule) {
	for _, port := range ports {
		for _, t := range n.traffic(port) {
			zone, now := c.Admits(firewalld.Runtime, t)
			_, later := c.Admits(firewalld.Permanent, t)
			r := firewalld.Rule{Zone: zone, Priority: ClusterPriority, Port: port}
			closed := now == firewalld.Closed || later == firewalld.Closed
			needsRule := closed && !c.Bans(t) // A ban is the administrator's decision.
			if needsRule && !slices.Contains(rules, r) {
				rules = append(rules, r)
			}
		}
	}
	return rules
}

// traffic returns what the peers send to a port of this node. A link gets the traffic of the peers in its network. If
// it has none there, any peer of its address family may reach it through a router.
func (n Nodes) traffic(port string) (all []firewalld.Traffic) {
	for _, l := range n.Own {
		t := l.Nearby(port)
		if len(n.Peers) == 0 {
			all = append(all, t)
		}
		routed := !slices.ContainsFunc(n.Peers, l.Prefix.Contains)
		for _, peer := range n.Peers {
			mayComeByRouter := routed && peer.Is4() == l.To.Is4()
			if l.Prefix.Contains(peer) || mayComeByRouter {
				t.From = netip.PrefixFrom(peer, peer.BitLen())
				all = append(all, t)
			}
		}
	}
	return all
}

// Describe returns a text such as "5404/udp, 5405/udp in zone public".
func Describe(rules []firewalld.Rule) string {
	var ports, zones []string
	for _, r := range rules {
		if !slices.Contains(ports, r.Port) {
			ports = append(ports, r.Port)
		}
		if !slices.Contains(zones, r.Zone) {
			zones = append(zones, r.Zone)
		}
	}
	return strings.Join(ports, ", ") + " in zone " + strings.Join(zones, " and ")
}

// Check returns the rules that are missing for the other nodes to reach some ports of this one. names are as for
// Resolve.
func Check(ctx context.Context, env platform.Env, names, ports []string) (missing []firewalld.Rule, err error) {
	err = With(ctx, env, func(c *firewalld.Conn) { missing = Resolve(ctx, env, names...).Missing(c, ports) })
	if err != nil {
		return nil, fmt.Errorf("check the firewall: %w", err)
	}
	return missing, nil
}

// Open opens those of some ports that are closed to the nodes of a cluster. It fails if they stay so.
func Open(ctx context.Context, env platform.Env, conf *config.Config, ports []string) error {
	var left []firewalld.Rule
	err := With(ctx, env, func(c *firewalld.Conn) {
		nodes := Resolve(ctx, env, Hosts(conf)...)
		c.Add(nodes.Missing(c, ports)...)
		left = nodes.Missing(c, ports)
	})
	if err == nil && left != nil {
		err = fmt.Errorf(`another rule refuses %s; see "firewall-cmd --list-all-zones"`, Describe(left))
	}
	if err != nil {
		return fmt.Errorf("open the cluster's ports in the firewall: %w", err)
	}
	return nil
}

// ClosePort removes the rules that Open has added for a port.
func ClosePort(ctx context.Context, env platform.Env, port string) error {
	err := With(ctx, env, func(c *firewalld.Conn) {
		c.Remove(ClusterPriority, func(r firewalld.Rule) bool { return r.Port == port })
	})
	if err != nil {
		return fmt.Errorf("close port %s in the firewall: %w", port, err)
	}
	return nil
}

// Close removes all rules that the cluster has added on this node, for itself and for its services.
func Close(ctx context.Context, env platform.Env) error {
	err := With(ctx, env, func(c *firewalld.Conn) {
		c.Prune(ServicePriority, nil) // nil keeps none of the rules.
		c.Prune(ClusterPriority, nil)
	})
	if err != nil {
		return fmt.Errorf("close the cluster's ports: %w; remove the rich rules with the priorities %d and %d",
			err, ClusterPriority, ServicePriority)
	}
	return nil
}
