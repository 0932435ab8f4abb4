package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// killsAllGuests completes a sentence about AgentLPAR and a z/VM guest.
const killsAllGuests = "would deactivate the partition of its z/VM system, with all guests"

// devicesWith returns the devices in a node's methods that run an agent.
func (c *Config) devicesWith(n Node, agent string) (all []Device) {
	for _, d := range n.Devices() {
		if c.Agent(d) == agent {
			all = append(all, d)
		}
	}
	return all
}

// partitions returns the names in a device's plug, without their CPCs. A part without both names gives "".
func (c *Config) partitions(d Device) (names []string) {
	options := c.FenceOptions(d)
	for plug := range strings.SplitSeq(options.Plug(), cmp.Or(options.word("plug_separator"), ",")) {
		cpc, name, _ := strings.Cut(strings.TrimSpace(plug), "/")
		if cpc == "" {
			name = ""
		}
		names = append(names, name)
	}
	return names
}

// fenceIBMZ checks the devices that speak to an HMC.
func (v *validator) fenceIBMZ(c *Config) {
	for _, n := range c.Nodes {
		power, host := c.devicesWith(n, AgentLPAR), c.devicesWith(n, AgentHostLPAR)
		for _, d := range slices.Concat(power, host) {
			switch agent, zvm := c.Agent(d), c.ZVMAddresses(n); {
			case agent == AgentLPAR && zvm != nil:
				v.err(d.Elem, "", "%s is a z/VM guest, and %s %s: use %s", clip(n.Name), agent, killsAllGuests,
					AgentHostLPAR)
			case agent == AgentHostLPAR && len(zvm) > 1:
				v.err(d.Elem, "", "%s can move in its SSI cluster, so %s could call it off while it runs on another "+
					"member: remove this device, or use %s", clip(n.Name), agent, AgentQdisk)
			case slices.Contains(c.partitions(d), ""):
				v.err(d.Elem, "", `%s needs port="CPC/PARTITION"; "%[1]s -o list" prints the names`, agent)
			}
		}
	}
}

// HostLPAR is the partition that the z/VM system of a guest runs in. The zero value is for a machine that is not a
// z/VM guest.
type HostLPAR struct {
	// Name has up to 8 capitals and digits. With DPM, the HMC calls it the short name.
	Name string
	// LongName is the name of a DPM partition. It is "" in classic mode, and if the machine does not tell it.
	LongName string
}

// mayBe reports whether the HMC may have that name for the partition.
func (l HostLPAR) mayBe(name string) bool {
	const maxShortName = 8
	if l.LongName != "" {
		return name == l.LongName
	}
	return name == l.Name || len(name) > maxShortName || name != strings.ToUpper(name)
}

// HostLPARFault says how the HMC devices of a node do not fit the place where it runs, or returns "". With the wrong
// partition, the others would call the node off while it runs. A guest cannot learn the name of its CPC.
func (c *Config) HostLPARFault(node string, l HostLPAR) (fault, remedy string) {
	n := c.Node(node)
	if n == nil || l.Name == "" {
		return "", ""
	}
	if power := c.devicesWith(*n, AgentLPAR); power != nil {
		return fmt.Sprintf("%s is a z/VM guest, and fence device %s %s", node, power[0].Name, killsAllGuests),
			"use the agent " + AgentHostLPAR
	}
	for _, d := range c.devicesWith(*n, AgentHostLPAR) {
		if !slices.ContainsFunc(c.partitions(d), l.mayBe) {
			return fmt.Sprintf("the z/VM system of %s runs in the partition %s, but fence device %s asks the HMC "+
					"about %s, so the node could count as off while it runs",
					node, cmp.Or(l.LongName, l.Name), d.Name, c.FenceOptions(d).Plug()),
				"correct the port of that device in cluster.conf"
		}
	}
	return "", ""
}
