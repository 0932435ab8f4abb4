package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A z/VM system that fails takes its SMAPI server with it, so its guests must be proven off in another way. This
// file says what cluster.conf provides for that (docs/adr/0100).

// ZVMSystem is a z/VM system or an SSI cluster, as the fence devices describe it.
type ZVMSystem struct {
	// Addresses are those of its SMAPI servers, sorted. More than one are the members of an SSI cluster.
	Addresses []string
	// Nodes are its guests. Those of an SSI cluster may run on any member.
	Nodes []Node
}

// Name returns the addresses, separated by commas.
func (s ZVMSystem) Name() string { return strings.Join(s.Addresses, ",") }

// SSI reports whether it is an SSI cluster.
func (s ZVMSystem) SSI() bool { return len(s.Addresses) > 1 }

// ZVMSystems returns the systems of the nodes that are fenced as z/VM guests, in the order of the nodes.
func (c *Config) ZVMSystems() (all []ZVMSystem) {
	for _, n := range c.Nodes {
		addresses := c.ZVMAddresses(n)
		if addresses == nil {
			continue
		}
		i := slices.IndexFunc(all, func(s ZVMSystem) bool { return slices.Equal(s.Addresses, addresses) })
		if i < 0 {
			i, all = len(all), append(all, ZVMSystem{Addresses: addresses})
		}
		all[i].Nodes = append(all[i].Nodes, n)
	}
	return all
}

// ZVMAddresses returns the sorted addresses that a node's first device with fence_zvmip names, or else those of one
// with fence_zvm. It is nil if the node is not fenced as a z/VM guest.
func (c *Config) ZVMAddresses(n Node) []string {
	for _, agent := range []string{AgentZVMIP, AgentZVMIUCV} {
		for _, d := range c.devicesWith(n, agent) {
			if addresses := c.smapiAddresses(d); len(addresses) > 0 {
				return addresses
			}
		}
	}
	return nil
}

// smapiAddresses returns the sorted addresses of a z/VM device, each with its port if the device names one.
func (c *Config) smapiAddresses(d Device) []string {
	text := c.FenceOptions(d).word("ip")
	if c.Agent(d) == AgentZVMIUCV {
		text = strings.ToUpper(cmp.Or(text, "VSMREQIU")) // the SMAPI server for IUCV in z/VM's default set-up
	}
	all := strings.Fields(strings.ReplaceAll(text, ",", " "))
	if port := c.FenceOptions(d).word("ipport"); port != "" && port != "44444" {
		for i, a := range all {
			if !strings.Contains(a, ":") {
				all[i] += ":" + port
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// HostProof is a fence method that can succeed when the node's z/VM system is gone.
type HostProof struct {
	// Method is its name in cluster.conf.
	Method string
	// Agent is the agent that needs the most of the failure, or else the method's last one.
	Agent string
	// Condition completes "it succeeds if". It is "" if the way in which the system has failed does not matter.
	Condition string
}

// The conditions of the proofs that do not cover every failure (docs/lost-hypervisor.md).
const (
	ifSeenDown    = "the other members of the SSI cluster see it go down"
	ifDeactivated = "the HMC shows its LPAR as deactivated"
)

// HostProofs returns the methods of a node that do not need its z/VM system: first those without a condition, and
// otherwise in the order of cluster.conf.
func (c *Config) HostProofs(n Node) (all []HostProof) {
	for _, m := range n.Methods {
		if p, works := c.hostProof(m); works {
			all = append(all, p)
		}
	}
	slices.SortStableFunc(all, func(a, b HostProof) int { return min(len(a.Condition), 1) - min(len(b.Condition), 1) })
	return all
}

func (c *Config) hostProof(m Method) (p HostProof, works bool) {
	p.Method = m.Name
	for _, d := range m.Devices {
		switch agent, facts := c.Agent(d), c.FenceAgent(d); {
		case facts.Hypervisor == ZVM:
			if len(c.smapiAddresses(d)) < 2 || c.FenceOptions(d).word("ssi_unreachable") == "fail" {
				return p, false
			}
			p.Agent, p.Condition = agent, ifSeenDown
		case facts.AsksHost:
			p.Agent, p.Condition = agent, ifDeactivated
		case agent == "", facts.HostOption != "", facts.AwaitsDump, facts.Manual:
			return p, false
		default:
			if p.Condition == "" {
				p.Agent = agent
			}
		}
	}
	return p, len(m.Devices) > 0
}

// ZVMLoss says whether the cluster goes on without a person when a z/VM system fails for good. If not, why gives the
// reason. For an SSI cluster it is about one member, and assumes that no two nodes run on the same one.
func (c *Config) ZVMLoss(s ZVMSystem) (survives bool, why string) {
	why = cmp.Or(c.quorumWithout(s), c.withoutHostProof(s))
	return why == "", why
}

// holdsAll reports whether no node is known to run on another system. One without a fence device can be anywhere.
func (c *Config) holdsAll(s ZVMSystem) bool {
	known := 0
	for _, n := range c.Nodes {
		if slices.ContainsFunc(n.Methods, func(m Method) bool {
			return slices.ContainsFunc(m.Devices, func(d Device) bool { return c.Agent(d) != "" })
		}) {
			known++
		}
	}
	return len(s.Nodes) == known && (!s.SSI() || known == 1)
}

// quorumWithout says why the nodes that outlive a system have no quorum, or returns "".
func (c *Config) quorumWithout(s ZVMSystem) string {
	if c.holdsAll(s) {
		return "all nodes run on it"
	}
	lost := 0
	for _, n := range s.Nodes {
		if s.SSI() {
			lost = max(lost, n.Votes)
		} else {
			lost += n.Votes
		}
	}
	total := c.NodeVotes() + c.DeviceVotes()
	if needed := c.Quorum(total); total-lost < needed {
		return fmt.Sprintf("the other nodes have only %d of the %d votes for quorum", total-lost, needed)
	}
	return ""
}

// withoutHostProof names the guests of a system that nothing can prove off when it is gone, or returns "".
func (c *Config) withoutHostProof(s ZVMSystem) string {
	var names []string
	for _, n := range s.Nodes {
		if len(c.HostProofs(n)) == 0 {
			names = append(names, n.Name)
		}
	}
	if names == nil {
		return ""
	}
	return "only that system can prove that " + strings.Join(names, " or ") + " is off"
}

// ZVMLossText says in one sentence, without a full stop, what the loss of a system means.
func (c *Config) ZVMLossText(s ZVMSystem) string {
	what := "the z/VM system " + s.Name()
	if s.SSI() {
		what = "a member of the SSI cluster " + s.Name()
	}
	if survives, why := c.ZVMLoss(s); !survives {
		return "the cluster does not survive the loss of " + what + ": " + why
	}
	var conditions []string
	if s.SSI() {
		conditions = append(conditions, "its nodes run on different members")
	}
	for _, n := range s.Nodes {
		if x := c.HostProofs(n)[0].Condition; x != "" && !slices.Contains(conditions, x) {
			conditions = append(conditions, x)
		}
	}
	return strings.TrimSuffix(
		"the cluster survives the loss of "+what+", if "+strings.Join(conditions, " and "), ", if ")
}

// zvmLost warns where somebody has spread the nodes over z/VM systems, and gains nothing by it.
func (p *pitfallFinder) zvmLost(warn warnFunc) {
	for _, s := range p.ZVMSystems() {
		if p.holdsAll(s) {
			continue
		}
		// Too few votes in an SSI cluster are a matter of any node's loss, not of its system's.
		if why := p.quorumWithout(s); why != "" && len(s.Nodes) > 1 && !s.SSI() {
			warn(s.Nodes[0].Elem, "", "if the z/VM system %s fails, all services stop: %s; "+
				"add a quorum disk, or a node on another system", clip(s.Name()), why)
		}
		if why := p.withoutHostProof(s); why != "" {
			warn(s.Nodes[0].Methods[0].Elem, "", "if the z/VM system %s fails, services wait for a person: %s; "+
				"add a second method with fence_qdisk, fence_ibmz_host or fence_scsi", clip(s.Name()), why)
		}
	}
}

func (p *pitfallFinder) ssiIgnored(warn warnFunc) {
	warned := map[string]bool{}
	for _, d := range p.fenceUses {
		if p.FenceOptions(d).word("ssi_unreachable") == "ignore" && !warned[d.Name] {
			warned[d.Name] = true
			warn(d.Elem, "", "ssi_unreachable=\"ignore\" of %s is dangerous: a running guest counts as off when its "+
				"SMAPI server is out of reach; leave it out, and add a second method", clip(d.Name))
		}
	}
}
