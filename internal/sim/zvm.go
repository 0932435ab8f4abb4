package sim

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/sim/vmsim"
)

// zvmLayout is the z/VM behind the fence devices of a configuration. Addresses that the
// devices of one node name are taken as members of one SSI cluster.
type zvmLayout struct {
	clusters []vmsim.Cluster
	// guests are the user ids of the nodes that are simulated as guests, by node id.
	guests map[int]string
	// watched are the ids of the nodes whose failures z/VM reports: a device of theirs
	// names all members of their cluster.
	watched []int
}

// zvmInputs are what the z/VM agents of a node read.
func zvmInputs(c *config.Config, n config.Node) (all []vmsim.Input) {
	for _, m := range n.Methods {
		for _, d := range m.Devices {
			if _, in, simulated := zvmDevice(c, d); simulated {
				all = append(all, in)
			}
		}
	}
	return all
}

// These say whether the guests of an SSI cluster run on different members, or each on the first that its device names.
const spreadGuests, guestsOnFirst = true, false

// layoutZVM derives the z/VM systems and guests from the fence devices. spread is spreadGuests or guestsOnFirst. After
// an error the layout is empty, and the z/VM devices are simulated like any other device.
func layoutZVM(c *config.Config, spread bool) (zvmLayout, error) {
	l := zvmLayout{guests: map[int]string{}}
	for _, n := range c.Nodes {
		var addresses []string
		for _, in := range zvmInputs(c, n) {
			addresses = append(addresses, in.Members...)
		}
		l.join(addresses)
	}
	homes := map[string]*vmsim.Cluster{} // by guest
	for i, n := range c.Nodes {
		inputs := zvmInputs(c, n)
		if len(inputs) == 0 {
			continue
		}
		guest := vmsim.Guest{Name: inputs[0].Port, Address: inputs[0].Members[0]}
		if spread {
			guest.Address = inputs[0].Members[placeOf(c, i)%len(inputs[0].Members)]
		}
		home := &l.clusters[slices.IndexFunc(l.clusters, func(o vmsim.Cluster) bool {
			return slices.Contains(o.Addresses, guest.Address)
		})]
		if other := homes[guest.Name]; other == home {
			continue // Two nodes name the same guest. The run will show what that mistake does.
		} else if other != nil {
			return zvmLayout{}, fmt.Errorf("two z/VM systems have a guest %s", guest.Name)
		}
		homes[guest.Name], l.guests[n.ID] = home, guest.Name
		home.Guests = append(home.Guests, guest)
		usesEvents := c.FenceDaemon.Events && method.UntrustedAgent(c, &n, nil) == ""
		namesAllMembers := func(in vmsim.Input) bool { return len(in.Members) == len(home.Addresses) }
		if usesEvents && slices.ContainsFunc(inputs, namesAllMembers) {
			l.watched = append(l.watched, n.ID)
		}
	}
	if len(l.clusters) > 0 {
		if err := vmsim.Check(l.clusters); err != nil {
			return zvmLayout{}, err
		}
	}
	return l, nil
}

// placeOf returns a number for the node with an index. The nodes of a named site get the same one.
func placeOf(c *config.Config, node int) int {
	name := c.Nodes[node].NamedSite()
	if sites := c.Sites(); name != "" && len(sites) > 1 {
		return slices.IndexFunc(sites, func(s config.Site) bool { return s.Name == name })
	}
	return node
}

// join makes one cluster of some addresses and the clusters that they belong to.
func (l *zvmLayout) join(addresses []string) {
	var joined vmsim.Cluster
	l.clusters = slices.DeleteFunc(l.clusters, func(c vmsim.Cluster) bool {
		meets := slices.ContainsFunc(c.Addresses, func(a string) bool { return slices.Contains(addresses, a) })
		if meets {
			joined.Addresses = append(joined.Addresses, c.Addresses...)
		}
		return meets
	})
	for _, a := range addresses {
		if !slices.Contains(joined.Addresses, a) {
			joined.Addresses = append(joined.Addresses, a)
		}
	}
	if len(joined.Addresses) > 0 {
		l.clusters = append(l.clusters, joined)
	}
}
