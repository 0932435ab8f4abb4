// This file has the decisions: which addresses make a link, which link may be removed, and when a link counts as
// connected. It does no I/O.
//
// Link 0 uses the nodes' own addresses, and always exists. Link N uses the Nth <altname> of each node. The functions
// start from the configuration that is in force, in which validation has given all nodes the same number of these.

package link

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Addresses describe a link. They have the address of each node, by the node's name.
type Addresses map[string]netip.Addr

// ParseAddresses reads Addition.Addresses.
func ParseAddresses(given map[string]string) (Addresses, error) {
	all := Addresses{}
	for _, node := range slices.Sorted(maps.Keys(given)) {
		a, err := netip.ParseAddr(given[node])
		if err != nil {
			return nil, rpc.Errorf(rpc.Invalid, "%q is not an IP address; write it like %s=198.51.100.11",
				given[node], node)
		}
		if !a.IsGlobalUnicast() || a.Zone() != "" {
			return nil, rpc.Errorf(rpc.Invalid, "%v is a loopback, link-local or multicast address; "+
				"give %s an ordinary one", a, node)
		}
		all[node] = a.Unmap()
	}
	return all, nil
}

// AddTo adds the link to a cluster.conf, and returns its number. If doc has that link already, it stays as it is. live
// is the state of the cluster that runs with doc.
func (all Addresses) AddTo(doc *xmldoc.Document, live cluster.Status) (number int, err error) {
	conf := config.Decode(doc)
	if err := all.checkNodes(conf, live); err != nil {
		return 0, err
	}
	existing := linksOf(conf, live)
	same := slices.IndexFunc(existing, func(link Addresses) bool { return maps.Equal(link, all) })
	if same > 0 { // The addresses of link 0 are a mistake, which checkUnused reports.
		return same, nil
	}
	if len(existing) == corosyncconf.MaxLinks {
		return 0, fmt.Errorf("the cluster already has %d links, the most that corosync allows", len(existing))
	}
	if err := all.checkFamily(conf, existing[0]); err != nil {
		return 0, err
	}
	if err := all.checkUnused(conf, existing); err != nil {
		return 0, err
	}
	for _, n := range conf.Nodes {
		n.Elem.Append(xmldoc.NewElement("altname", "name", all[n.Name].String()))
	}
	return len(existing), nil
}

// linksOf returns the links of a cluster. Where cluster.conf has a name, they have the address that corosync uses.
func linksOf(conf *config.Config, live cluster.Status) []Addresses {
	links := make([]Addresses, len(corosyncconf.Ports(conf)))
	for number := range links {
		links[number] = Addresses{}
		for _, n := range conf.Nodes {
			a, err := netip.ParseAddr(n.Names()[number])
			isHostName := err != nil
			running, _ := live.Node(cluster.NodeID(n.ID)) // A node that corosync does not know has no addresses.
			if isHostName && number < len(running.Addresses) {
				a, _ = netip.ParseAddr(running.Addresses[number]) // The engine has formatted it.
			}
			links[number][n.Name] = a
		}
	}
	return links
}

// checkNodes fails unless exactly the nodes of the cluster have an address, and all of them are members.
func (all Addresses) checkNodes(conf *config.Config, live cluster.Status) error {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if _, err := clusterops.FindNode(conf, name); err != nil {
			return err
		}
	}
	for _, n := range conf.Nodes {
		if !all[n.Name].IsValid() {
			return fmt.Errorf("every node needs an address on the link: add %s=ADDRESS", n.Name)
		}
		if !slices.Contains(live.Members(), cluster.NodeID(n.ID)) {
			return fmt.Errorf(`%s is offline, so the link cannot be tested: run "haobox node start %[1]s" first`,
				n.Name)
		}
	}
	return nil
}

// checkFamily refuses a mix of IPv4 and IPv6. corosync refuses one within a link. It accepts one between links, but
// then reports wrong addresses, at which the nodes would call each other's node API when link 0 is down.
func (all Addresses) checkFamily(conf *config.Config, first Addresses) error {
	for _, n := range conf.Nodes {
		if all[n.Name].Is4() != first[n.Name].Is4() {
			return fmt.Errorf("%s has %v on link 0, so it cannot use %v: links must be all IPv4 or all IPv6",
				n.Name, first[n.Name], all[n.Name])
		}
	}
	return nil
}

// checkUnused refuses an address that is given twice, or that the cluster uses already.
func (all Addresses) checkUnused(conf *config.Config, existing []Addresses) error {
	users := map[netip.Addr]string{}
	for _, s := range conf.ServiceAddresses() {
		users[s.Addr] = s.Service
	}
	for number, link := range existing {
		for _, n := range conf.Nodes {
			users[link[n.Name]] = fmt.Sprintf("%s on link %d", n.Name, number)
		}
	}
	for _, n := range conf.Nodes {
		a := all[n.Name]
		if users[a] != "" {
			return fmt.Errorf("%v is already the address of %s: give %s another one", a, users[a], n.Name)
		}
		users[a] = n.Name
	}
	return nil
}

// RemoveFrom removes a link from a cluster.conf. A link that doc does not have is no error.
func RemoveFrom(doc *xmldoc.Document, number int) error {
	conf := config.Decode(doc)
	last := len(corosyncconf.Ports(conf)) - 1
	switch {
	case number < 1:
		return errors.New(`only additional links can be removed, and their numbers start at 1; ` +
			`"haobox node set" changes an address on link 0`)
	case number < last: // The later links would get other numbers, and corosync changes no link's addresses.
		return fmt.Errorf("only the last link can be removed: remove link %d first", last)
	case number > last:
		return nil
	}
	for _, n := range conf.Nodes {
		n.Elem.Remove(n.Elem.ChildrenNamed("altname")[number-1])
	}
	return nil
}

// Views has the view of each node, by its name.
type Views map[string]View

// Unconnected returns the pairs of nodes, such as "n1 and n2", of which at least one does not report that it reaches
// the other on a link.
func (v Views) Unconnected(conf *config.Config, number int) (pairs []string) {
	reaches := func(from, to config.Node) bool {
		return slices.Contains(v[from.Name].Connected[cluster.NodeID(to.ID)], number)
	}
	for i, a := range conf.Nodes {
		for _, b := range conf.Nodes[i+1:] {
			if !reaches(a, b) || !reaches(b, a) {
				pairs = append(pairs, a.Name+" and "+b.Name)
			}
		}
	}
	return pairs
}

// SharedInterfaces returns a warning for each node on which a link has the same network interface as an earlier one.
func (v Views) SharedInterfaces(conf *config.Config, live cluster.Status, number int) (warnings []string) {
	links := linksOf(conf, live)
	for _, n := range conf.Nodes {
		interfaceOf := func(link Addresses) string { return v[n.Name].Interfaces[link[n.Name].String()] }
		name := interfaceOf(links[number])
		other := slices.IndexFunc(links[:number], func(link Addresses) bool { return interfaceOf(link) == name })
		if name != "" && other >= 0 {
			warnings = append(warnings, fmt.Sprintf("warning: links %d and %d both use %s on %s, "+
				"so they will fail together", other, number, name, n.Name))
		}
	}
	return warnings
}
