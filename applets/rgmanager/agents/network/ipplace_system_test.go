//go:build linux && system

package network

import (
	"os"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestIP_OtherInterfaces: the address goes where its clients are, past a wider network, and
// the copy that a load balancer needs on lo stays.
func TestIP_OtherInterfaces(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	lab.Address("n1", "eth0", "10.0.0.5/8")
	lab.Cable("n1", "eth1", platformtest.NetHub, "q1")
	lab.Address("n1", "eth1", "10.1.2.5/24")
	lab.Address("n1", "lo", "10.1.2.9/32")
	one, addr := newNode(t, lab, "n1"), "address=10.1.2.9"
	one.want(agents.NotRunning, "status", addr)
	one.want(agents.OK, "start", addr)
	if got := lab.Addresses("n1", "eth1"); got != "10.1.2.5/24 10.1.2.9/24" {
		t.Errorf("eth1 has %s", got)
	}
	one.want(agents.OK, "status", addr, "depth=10")
	lab.Down("n1", "eth1")
	one.want(agents.OK, "stop", addr)
	if got := lab.Addresses("n1", "eth1") + " " +
		lab.Addresses("n1", "lo"); got != "10.1.2.5/24 127.0.0.1/8 10.1.2.9/32 ::1/128" {
		t.Errorf("after the stop eth1 and lo have %s", got)
	}
}

// TestIP_VRF: an address on an interface of a VRF is announced, checked and removed.
func TestIP_VRF(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	lab.Add("n1", &netlink.Vrf{LinkAttrs: netlink.LinkAttrs{Name: "red"}, Table: 10})
	lab.In("n1", func() { // joining a VRF takes the interface down for a moment
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/eth0/keep_addr_on_down", []byte("1"), 0o644); err != nil {
			t.Fatal(err)
		}
	})
	enslave(lab, "n1", "eth0", "red")
	one, before := newNode(t, lab, "n1"), lab.Addresses("n1", "eth0")
	for _, text := range []string{"192.0.2.50", "2001:db8::50"} {
		addr := "address=" + text
		lab.Learn(text, "02:00:00:00:00:09")
		one.want(agents.OK, "start", addr)
		agentstest.Eventually(t, "the neighbour's cache", func() string {
			one.want(agents.OK, "status", addr, "arp_refresh=1")
			return lab.Neighbour(text)
		},
			lab.HW("n1", "eth0"))
		one.want(agents.OK, "status", addr, "depth=10")
		one.want(agents.OK, "stop", addr)
		one.want(agents.NotRunning, "status", addr)
	}
	if got := lab.Addresses("n1", "eth0"); got != before {
		t.Errorf("eth0 has %s, want %s", got, before)
	}
}
