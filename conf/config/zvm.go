package config

import (
	"slices"
	"strings"
)

// SplitGuests returns the names of the fence devices that fence a node as the same z/VM guest, but at different
// addresses, or nil. That is a mistake in an SSI cluster, where a guest can move between z/VM systems: each device
// would report the guest as off while it runs on another system. One device must have all the addresses.
func (c *Config) SplitGuests(n Node) []string {
	type device struct{ name, guest, address string }
	var all []device
	for _, d := range n.Devices() {
		if options := c.FenceOptions(d); IsZVM(c.Agent(d)) {
			all = append(all, device{d.Name, strings.ToUpper(options.Plug()), options.Get("ip")})
		}
	}
	var names []string
	for _, a := range all {
		sameGuestElsewhere := func(b device) bool { return a.guest == b.guest && a.address != b.address }
		if slices.ContainsFunc(all, sameGuestElsewhere) && !slices.Contains(names, a.name) {
			names = append(names, a.name)
		}
	}
	return names
}
