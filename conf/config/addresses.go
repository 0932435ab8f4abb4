package config

import (
	"net/netip"

	"github.com/haobox/haobox/conf/resource"
)

// ServiceAddress is an IP address that moves with a service.
type ServiceAddress struct {
	// Service is the full name: "service:web".
	Service string
	Addr    netip.Addr
}

// ServiceAddresses returns the addresses of all ip resources, in the order of the file.
func (c *Config) ServiceAddresses() (all []ServiceAddress) {
	for _, service := range c.Set(resource.Builtin()).Tree {
		service.All(func(n *resource.Node) {
			addr, ok := parseAddr(n.Resource.Value("address"))
			if ok && n.Resource.Rule.Type == "ip" {
				name := service.Resource.Rule.Type + ":" + service.Resource.Value("name")
				all = append(all, ServiceAddress{Service: name, Addr: addr})
			}
		})
	}
	return all
}
