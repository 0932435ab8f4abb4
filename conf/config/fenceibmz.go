// This file validates the fence devices that speak to an HMC, the management console of IBM Z. They name a partition
// as CPC/PARTITION, where the CPC is the machine. AgentLPAR switches off the partition that a node runs in.
// AgentHostLPAR only reads whether the partition of a node's z/VM system is off.

package config

import (
	"cmp"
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

// partitions returns the partitions that a device's option plug (or port) lists, without their CPCs. An entry that is
// not of the form CPC/PARTITION gives "".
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
			// A z/VM guest has one address for each z/VM system that can run it. Other nodes have none.
			switch agent, zvm := c.Agent(d), c.ZVMAddresses(n); {
			case agent == AgentLPAR && zvm != nil:
				v.err(d.Elem, "", "%s is a z/VM guest, and %s %s: use %s", clip(n.Name), agent, killsAllGuests,
					AgentHostLPAR)
			case agent == AgentHostLPAR && len(zvm) > 1:
				v.err(d.Elem, "", "%s can move in its SSI cluster, so %s could report it as off while it is running "+
					"on another member: remove this device, or use %s", clip(n.Name), agent, AgentQdisk)
			case slices.Contains(c.partitions(d), ""):
				v.err(d.Elem, "", `%s needs port="CPC/PARTITION"; "%[1]s -o list" prints the names`, agent)
			}
		}
	}
}
