// This file has the configuration of fence_sbd (AgentSBD). Each node has a slot on some shared disks, which the daemon
// sbd on that node watches. The agent fences a node by writing a "poison pill" into its slot, upon which sbd resets
// the node. sbd also needs a watchdog, in case it hangs itself.

package config

import (
	"cmp"
	"strings"
)

// SBDSlot is where AgentSBD writes a node's poison pill.
type SBDSlot struct {
	// Devices is empty if cluster.conf leaves them to the settings of sbd.
	Devices []string
	// Name is that of the slot: the option plug, or else the name of the node.
	Name string
}

// SBDDevices splits a list of devices, as fence_sbd or sbd's own settings have it.
func SBDDevices(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(",; \t", r) })
}

// SBDSlots returns the slots that the methods of a node write to. n may be nil.
func (c *Config) SBDSlots(n *Node) (all []SBDSlot) {
	if n == nil {
		return nil
	}
	for _, d := range c.devicesWith(*n, AgentSBD) {
		options := c.FenceOptions(d)
		all = append(all, SBDSlot{Devices: SBDDevices(options.Get("devices")), Name: cmp.Or(options.Plug(), n.Name)})
	}
	return all
}

// fenceSBD checks the devices that run AgentSBD.
func (v *validator) fenceSBD(c *Config) {
	for _, n := range c.Nodes {
		for _, d := range c.devicesWith(n, AgentSBD) {
			if c.FenceOptions(d).Verify() { // With verify, fenced asks for the status after it has fenced the node.
				v.err(d.Elem, "verify",
					`fence_sbd never reports "off", so the method would always fail: remove verify`)
			}
		}
		// firstWatchdog is /dev/watchdog, the default of both daemons. Only one process can hold a watchdog.
		sharesWatchdog := c.Quorumd != nil && c.Quorumd.Watchdog == firstWatchdog
		if sharesWatchdog && c.SBDSlots(&n) != nil {
			v.warn(n.Elem, "", "qdiskd and sbd cannot share %s: give one of them another watchdog", firstWatchdog)
		}
	}
}
