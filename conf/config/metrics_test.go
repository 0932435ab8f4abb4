package config

import (
	"net/netip"
	"testing"
)

func TestMetrics_Allows(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		allow, client string
		want          bool
	}{
		{"", "192.0.2.9", true},
		{"192.0.2.5", "192.0.2.9", false},
		{"192.0.2.5", "::ffff:192.0.2.5", true},
		{"192.0.2.5", "127.0.0.1", true},
		{"10.0.0.1,192.0.2.5/24", "192.0.2.9", true},
		{"10.0.0.1 fe80::/64", "fe80::1%eth0", true},
		{"prometheus", "192.0.2.9", false},
	} {
		doc, err := Parse("c", []byte(`<cluster><logging><metrics allow="`+c.allow+`"/></logging></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		m := Decode(doc).Metrics()
		if got := m != nil && m.Allows(netip.MustParseAddr(c.client)); got != c.want {
			t.Errorf("allow=%q lets %s in: %v", c.allow, c.client, got)
		}
	}
}
