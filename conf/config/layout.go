package config

import (
	"cmp"
	"path"
	"slices"
	"strconv"

	"github.com/haobox/haobox/conf/whatif"
)

// Layout returns the votes, sites and fence methods, as whatif.Ask needs them to predict what the loss of a node, a
// hypervisor or a site would do.
func (c *Config) Layout() whatif.Layout {
	l := whatif.Layout{Quorum: c.Quorum(c.NodeVotes() + c.DeviceVotes()), Arbiter: c.arbiter()}
	sites := map[string]Site{}
	for _, s := range c.Sites() {
		for _, n := range s.Nodes {
			sites[n.Name] = s
		}
	}
	for _, n := range c.Nodes {
		kind, hosts := c.Hosts(n)
		node := whatif.Node{Name: n.Name, ID: n.ID, Votes: n.Votes, Hypervisor: string(kind), Hosts: hosts,
			Site: sites[n.Name].Name, NamedSite: sites[n.Name].Named}
		for _, m := range n.Methods {
			method := whatif.Method{Name: m.Name, Needs: []whatif.Need{}}
			for _, d := range m.Devices {
				method.Agent = c.Agent(d) // A method is known by the agent of its last device.
				method.Needs = append(method.Needs, c.needOf(d))
			}
			node.Methods = append(node.Methods, method)
		}
		l.Nodes = append(l.Nodes, node)
	}
	return l
}

// arbiter describes the quorum disk or the quorum device, or is the zero value if there is neither.
func (c *Config) arbiter() whatif.Arbiter {
	if q := c.Quorumd; q != nil {
		return whatif.Arbiter{Disk: true, Votes: q.Votes, Site: q.Site, Heuristics: len(q.Heuristics) > 0}
	}
	q := c.Qdevice
	if q == nil {
		return whatif.Arbiter{}
	}
	a := whatif.Arbiter{Votes: q.Votes, Site: q.Site, NeedsHalf: q.Algorithm == QdeviceFFSplit}
	byID := slices.SortedFunc(slices.Values(c.Nodes), func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	for i, n := range byID {
		isLowest := q.TieBreaker == "lowest" && i == 0
		isHighest := q.TieBreaker == "highest" && i == len(byID)-1
		named := isLowest || isHighest || q.TieBreaker == strconv.Itoa(n.ID)
		if named {
			a.TieBreaker = n.Name
		}
	}
	return a
}

// needOf returns what must still work for a node's <device> to fence that node. The first case that fits counts, so a
// z/VM device that can turn to other members does not depend on the node's own hypervisor.
func (c *Config) needOf(d Device) whatif.Need {
	switch agent, facts := c.Agent(d), c.FenceAgent(d); {
	case facts.Hypervisor == ZVM && c.asksOtherMembers(d):
		return whatif.NeedsSSI
	case facts.HostOption != "": // It asks the hypervisor that runs the node.
		return whatif.NeedsHost
	case facts.AsksHost: // It only reads at the HMC whether that hypervisor is off.
		return whatif.NeedsHostOff
	case facts.Hypervisor == HMC: // It switches the node's own partition off.
		return whatif.NeedsHMC
	case path.Base(agent) == AgentQdisk:
		return whatif.NeedsQuorumDisk
	case path.Base(agent) == AgentSBD, facts.Reserves: // It works through shared disks.
		return whatif.NeedsStorage
	case agent == "", facts.AwaitsDump, facts.Manual: // It is undefined, or waits for a dump or an administrator.
		return whatif.NeedsHelp
	}
	return whatif.NeedsSite // Any other device is assumed to be at the node's site.
}

// asksOtherMembers reports whether a z/VM device can turn to the other members of an SSI cluster when one of them does
// not answer.
func (c *Config) asksOtherMembers(d Device) bool {
	return len(c.smapiAddresses(d)) > 1 && c.FenceOptions(d).word("ssi_unreachable") != "fail"
}
