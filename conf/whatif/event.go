package whatif

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Kind is what happens to the nodes of an Event.
type Kind string

// These are the kinds of events.
const (
	// NodeLoss is the sudden failure of nodes, whose hypervisors and fence devices keep working.
	NodeLoss Kind = "node"
	// HostLoss is the failure of a z/VM system or another host, with all its guests.
	HostLoss Kind = "host"
	// SiteLoss is the failure of a site, with its hypervisors, its fence devices and the votes that lie there.
	SiteLoss Kind = "site"
	// LinkLoss cuts a site off from the other sites. Both sides keep running, and reach a third place.
	LinkLoss Kind = "link"
	// Split cuts nodes off from the other nodes. Both sides reach all fence devices, and the quorum disk or
	// quorum device.
	Split Kind = "split"
	// Leave is an orderly shutdown, which takes the votes of the nodes away.
	Leave Kind = "leave"
	// Standby moves the services away from nodes that stay members.
	Standby Kind = "standby"
)

func (k Kind) orderly() bool { return k == Leave || k == Standby }

// Event is something that happens to a set of nodes at once.
type Event struct {
	Kind Kind `json:"kind"`
	// Nodes are names. Those that are not members are ignored.
	Nodes []string `json:"nodes"`
	// Name is that of the site or host, for the kinds "host", "site" and "link".
	Name string `json:"name,omitempty"`
}

// SiteEvent returns an event for all nodes of a site. If cluster.conf names no site for a node, its host counts as its
// site. The SiteLoss of such a site is a HostLoss.
func (l Layout) SiteEvent(kind Kind, site string) (Event, error) {
	nodes := group(l.Nodes).where(func(n Node) bool { return n.Site == site && site != "" })
	if len(nodes) == 0 {
		known := cmp.Or(strings.Join(group(l.Nodes).sites(), ", "), "none")
		return Event{}, fmt.Errorf("there is no site %q; the cluster has %s", site, known)
	}
	onlyHost := !nodes[0].NamedSite && len(nodes[0].Hosts) == 1
	if kind == SiteLoss && onlyHost {
		kind = HostLoss
	}
	return Event{kind, nodes.names(), site}, nil
}

// sites returns the names of the sites that the nodes are in.
func (g group) sites() (all []string) {
	for _, e := range g.events(SiteLoss, func(n Node) string { return n.Site }) {
		all = append(all, e.Name)
	}
	return all
}

// events returns one event for each name that place gives a node, except for "".
func (g group) events(kind Kind, place func(Node) string) (all []Event) {
	for _, n := range g {
		name := place(n)
		switch i := slices.IndexFunc(all, func(e Event) bool { return e.Name == name }); {
		case i >= 0:
			all[i].Nodes = append(all[i].Nodes, n.Name)
		case name != "":
			all = append(all, Event{kind, []string{n.Name}, name})
		}
	}
	return all
}

// Disasters returns the events beyond the loss of a node that the layout suggests: the loss of each named site, of
// each host, and of the link to each site. Two sites have only one link. Places without a member are left out.
func (c Cluster) Disasters() []Event {
	members, site := c.members(), func(n Node) string { return n.Site }
	links := members.events(LinkLoss, site)
	if len(links) == 1 || c.oneLink() {
		links = links[:len(links)-1] // A single site has no link, and the two events of two sites are the same one.
	}
	named := members.where(func(n Node) bool { return n.NamedSite })
	return slices.Concat(named.events(SiteLoss, site), members.events(HostLoss, c.hostOf), links)
}

// oneLink reports whether each member is in one of two sites.
func (c Cluster) oneLink() bool {
	members := c.members()
	return len(members.sites()) == 2 && !slices.ContainsFunc(members, func(n Node) bool { return n.Site == "" })
}

// hostOf names the host of a node, or else all that may run it.
func (c Cluster) hostOf(n Node) string {
	return cmp.Or(c.States[n.Name].Host, strings.Join(n.Hosts, ","))
}

// roams reports whether any of several hosts may be running a node.
func (c Cluster) roams(n Node) bool { return len(n.Hosts) > 1 && c.States[n.Name].Host == "" }
