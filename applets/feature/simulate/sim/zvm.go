package sim

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/feature/simulate/vmsim"
	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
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

// zvmInputs returns what the z/VM agents of a node read. Each input names a guest (Port) and the address of at least
// one z/VM system (Members).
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
		first := inputs[0] // The node's first device decides which guest it is, and where that runs.
		guest := vmsim.Guest{Name: first.Port, Address: first.Members[0]}
		if spread {
			guest.Address = first.Members[spreadIndex(c, i)%len(first.Members)]
		}
		// The search succeeds, because the loop above has put every address into a cluster.
		home := &l.clusters[slices.IndexFunc(l.clusters, func(o vmsim.Cluster) bool {
			return slices.Contains(o.Addresses, guest.Address)
		})]
		earlierHome := homes[guest.Name]
		if earlierHome == home {
			continue // Two nodes name the same guest. The run will show what that mistake does.
		}
		if earlierHome != nil {
			return zvmLayout{}, fmt.Errorf("two z/VM systems have a guest %s", guest.Name)
		}
		homes[guest.Name], l.guests[n.ID] = home, guest.Name
		home.Guests = append(home.Guests, guest)
		// With a third-party agent, fenced cannot act on a report of z/VM, and waits for the token timeout.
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

// addFlags gives each guest its flag guest.
func (l *zvmLayout) addFlags() {
	for i := range l.clusters {
		c := &l.clusters[i]
		for _, g := range c.Guests {
			c.Guests = append(c.Guests, vmsim.Guest{Name: zvm.FlagOf(g.Name), Address: g.Address})
		}
	}
}

// spreadIndex returns the number that chooses the SSI member for c.Nodes[node]. If there are several sites, it is the
// index of the node's site, so that the guests of one site share a member. Otherwise it is that of the node.
func spreadIndex(c *config.Config, node int) int {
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
