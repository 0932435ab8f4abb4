// This file finds the z/VM systems that a node's fence devices talk to. A device reaches z/VM through its management
// server, SMAPI. An SSI cluster is a group of z/VM systems between which a guest can move, and each of them has its
// own SMAPI address.

package config

import (
	"cmp"
	"slices"
	"strings"
)

// defaultSMAPIPort is left out of addresses, so that a device that names it equals one that does not.
const defaultSMAPIPort = "44444"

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
	if port := c.FenceOptions(d).word("ipport"); port != "" && port != defaultSMAPIPort {
		for i, a := range all {
			if !strings.Contains(a, ":") {
				all[i] += ":" + port
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// DeclaresSystems reports whether a z/VM device says that it names all systems which can run the node.
func (o FenceOptions) DeclaresSystems() bool {
	return slices.Contains([]string{"1", "yes", "on", "true"}, o.word("all_systems"))
}

// SplitZVMDevices finds a node that has one fence device for each member of an SSI cluster, as section 5.5 of the HAO
// manual advises, instead of one device with all addresses. addresses are those of all the node's devices with this
// agent, and partial are the devices that lack some of them. A device with all_systems is never partial: it says that
// it reaches all systems, under other addresses.
func (c *Config) SplitZVMDevices(n Node, agent string) (partial []Device, addresses []string) {
	devices := c.devicesWith(n, agent)
	for _, d := range devices {
		addresses = append(addresses, c.smapiAddresses(d)...)
	}
	slices.Sort(addresses)
	addresses = slices.Compact(addresses)
	for _, d := range devices {
		if len(c.smapiAddresses(d)) < len(addresses) && !c.FenceOptions(d).DeclaresSystems() {
			partial = append(partial, d)
		}
	}
	return partial, addresses
}

// ssiIgnored warns once about each fence device that ignores the members of an SSI cluster which it cannot reach.
func (p *pitfallFinder) ssiIgnored(warn warnFunc) {
	warned := map[string]bool{}
	for _, d := range p.fenceUses {
		if p.FenceOptions(d).word("ssi_unreachable") == "ignore" && !warned[d.Name] {
			warned[d.Name] = true
			warn(d.Elem, "", `ssi_unreachable="ignore" of %s is dangerous: a running guest is treated as off when `+
				"its SMAPI server is unreachable; leave it out, and add a second method", clip(d.Name))
		}
	}
}
