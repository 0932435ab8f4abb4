package config

import (
	"net/netip"

	"github.com/haobox/haobox/internal/config/resource"
)

// ServiceAddress is an IP address that moves with a service.
type ServiceAddress struct {
	// Service is the full name: "service:web".
	Service string
	Addr    netip.Addr
}

// ServiceAddresses returns those of all ip resources, in the order of the file.
func (c *Config) ServiceAddresses() (all []ServiceAddress) {
	for _, top := range c.Set(resource.Builtin()).Tree {
		top.All(func(n *resource.Node) {
			if a, ok := parseAddr(n.Resource.Value("address")); ok && n.Resource.Rule.Type == "ip" {
				all = append(all, ServiceAddress{top.Resource.Rule.Type + ":" + top.Resource.Value("name"), a})
			}
		})
	}
	return all
}
