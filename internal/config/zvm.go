package config

import (
	"slices"
	"strings"
)

// SplitGuests returns the fence devices that fence a node as the same z/VM
// guest at different addresses. In an SSI cluster each of them knows only the
// guests on its own system: one device with all addresses is right. It is nil
// if there are fewer than two.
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
		if slices.ContainsFunc(all, func(b device) bool { return a.guest == b.guest && a.address != b.address }) &&
			!slices.Contains(names, a.name) {
			names = append(names, a.name)
		}
	}
	return names
}
