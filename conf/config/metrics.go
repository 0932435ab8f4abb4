package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const (
	// DefaultMetricsPort is the TCP port on which the nodes serve metrics. Our choice.
	DefaultMetricsPort = 9611
	// MetricsPath is where Prometheus looks for metrics by default.
	MetricsPath = "/metrics"
)

// Metrics is the element metrics below logging. It makes every node serve its metrics over HTTP.
type Metrics struct {
	Port int
	// Allow has the networks whose machines may read the metrics. None means all.
	Allow []netip.Prefix
	// Firewall says that each node opens the port in its firewalld.
	Firewall bool
}

// Metrics returns nil if metrics are not enabled. It also does so for a faulty list of networks, because a mistake
// must not let everybody in.
func (c *Config) Metrics() *Metrics {
	e := c.Doc.Root.Child("logging").Child("metrics")
	if e == nil {
		return nil
	}
	allow, err := ParseNetworks(e.Get("allow"))
	if err != nil {
		return nil
	}
	r := reader{e}
	return &Metrics{Port: r.num("port", DefaultMetricsPort), Allow: allow, Firewall: r.flag("firewall", true)}
}

// Allows reports whether a client may read the metrics. The node's loopback addresses always may. m may be nil.
func (m *Metrics) Allows(client netip.Addr) bool {
	client = client.Unmap().WithZone("")
	unrestricted := m == nil || len(m.Allow) == 0
	if unrestricted || client.IsLoopback() {
		return true
	}
	return slices.ContainsFunc(m.Allow, func(p netip.Prefix) bool { return p.Contains(client) })
}

// ParseNetworks reads IP addresses and networks that are separated by commas or spaces.
func ParseNetworks(list string) (all []netip.Prefix, err error) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		p, err := netip.ParsePrefix(word)
		if a, addrErr := netip.ParseAddr(word); addrErr == nil { // A single address is a network of its own.
			p, err = a.Prefix(a.BitLen())
		}
		if err != nil {
			return nil, fmt.Errorf("%q is not an IP address or a network such as 192.0.2.0/24", clip(word))
		}
		all = append(all, p.Masked())
	}
	return all, nil
}

// metrics reports a faulty list of networks. A missing element is nil, and Child and Get accept that.
func (v *validator) metrics(c *Config) {
	e := c.Doc.Root.Child("logging").Child("metrics")
	if _, err := ParseNetworks(e.Get("allow")); err != nil {
		v.err(e, "allow", "%v", err)
	}
}
