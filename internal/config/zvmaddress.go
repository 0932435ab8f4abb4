package config

import (
	"cmp"
	"slices"
	"strings"
)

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
