package config

import (
	"path"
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
	for _, m := range n.Methods {
		for _, d := range m.Devices {
			fd := c.FenceDevice(d.Name)
			if fd == nil {
				continue
			}
			if agent := path.Base(fd.Agent); agent != "fence_zvm" && agent != "fence_zvmip" {
				continue
			}
			x := device{name: d.Name}
			// Agents take the last value, and those of the fence device come last.
			for _, a := range slices.Concat(d.Args, fd.Args) {
				switch a.Name {
				case "port", "plug", "target":
					x.guest = strings.ToUpper(a.Value)
				case "ip", "ipaddr", "members":
					x.address = a.Value
				}
			}
			all = append(all, x)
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
