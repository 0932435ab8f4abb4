//go:build linux

package qdiskdhost

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// TestClientLinks: the node has a heartbeat network on eth0, and networks for clients on eth1 and eth2.
func TestClientLinks(t *testing.T) {
	t.Parallel()
	const one, two = `<ip address="10.0.1.9/24"/>`, `<ip address="10.0.1.9"/><ip address="10.0.2.9"/>`
	for _, tc := range []struct {
		name, resources string
		// down has the interfaces that lose their link, and then their addresses.
		down, working string
		lost          bool
	}{
		{"no fault", two, "", "eth1 eth2", false},
		{"the heartbeat network is cut", one, "eth0", "eth1", false},
		{"the clients' network is cut", one, "eth1", "", true},
		{"one of two is cut", two, "eth2", "eth1", true},
		{"an address of another site", one + `<ip address="10.9.9.9"/>`, "", "eth1", false},
		{"the link is not monitored", one + `<ip address="10.0.2.9" monitor_link="0"/>`, "eth2", "eth1", false},
		{"a preferred interface", `<ip address="10.9.9.9/24" prefer_interface="eth2"/>`, "eth2", "", true},
		{"no address, and one link is left", "", "eth0 eth1", "eth2", false},
		{"no address, and no link is left", `<other address="10.0.1.9"/>`, "eth0 eth1 eth2", "", true},
	} {
		doc, err := config.Parse("c", []byte(`<cluster><rm><service>`+tc.resources+`</service></rm></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		clients := clientLinks{}
		for _, withAddresses := range []bool{true, false} {
			clients = clients.forAddresses(serviceAddresses(config.Decode(doc)))
			links, lost := clients.find(threeNetworks(tc.down, withAddresses))
			var names []string
			for _, l := range links {
				names = append(names, l.Name)
			}
			if got := strings.Join(names, " "); got != tc.working || lost != tc.lost {
				t.Errorf("%s, addresses %v: working %q, lost %v", tc.name, withAddresses, got, lost)
			}
		}
	}
}

// threeNetworks returns a machine on which some interfaces have no link, and may have lost their addresses too.
func threeNetworks(down string, withAddresses bool) *platform.Network {
	n := &platform.Network{
		Links: []platform.Link{{Index: 9, Name: "lo", Up: true, Carrier: true, Loopback: true}},
		Addrs: []platform.LinkAddr{{Link: 9, Prefix: netip.MustParsePrefix("192.0.2.1/32")}},
	}
	for i, name := range []string{"eth0", "eth1", "eth2"} {
		carrier := !strings.Contains(down, name)
		n.Links = append(n.Links, platform.Link{Index: i + 1, Name: name, Up: true, Carrier: carrier})
		if carrier || withAddresses {
			own := netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, byte(i), 1}), 24)
			n.Addrs = append(n.Addrs, platform.LinkAddr{Link: i + 1, Prefix: own})
		}
	}
	return n
}
