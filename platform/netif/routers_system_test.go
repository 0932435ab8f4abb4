//go:build linux && system

package netif_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/netif"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestRouters: the next hops of plain, multipath and IPv6 routes are found, and only those that exist answer.
func TestRouters(t *testing.T) {
	lab := platformtest.NewNetLab(t, "n1")
	lab.Address(platformtest.NetHub, "br0", "fe80::fe/64")
	lab.Address("n1", "eth0", "fe80::1/64")
	eth0, err := lab.Handle("n1").LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	index := eth0.Attrs().Index
	hop := func(a string) *netlink.NexthopInfo { return &netlink.NexthopInfo{LinkIndex: index, Gw: net.ParseIP(a)} }
	_, far, _ := net.ParseCIDR("198.51.100.0/24")
	for _, r := range []netlink.Route{
		{LinkIndex: index, Gw: net.ParseIP("192.0.2.254")},
		{LinkIndex: index, Gw: net.ParseIP("fe80::fe")},
		{Dst: far, MultiPath: []*netlink.NexthopInfo{hop("192.0.2.254"), hop("192.0.2.253")}},
	} {
		if err := lab.Handle("n1").RouteAdd(&r); err != nil {
			t.Fatalf("add the route %v: %v", r, err)
		}
	}
	lab.In("n1", func() {
		n, err := netif.Open(false)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		if others, err := n.Routers(&platform.Link{Index: 1, Name: "lo"}); len(others) > 0 || err != nil {
			t.Errorf("lo has the routers %v: %v", others, err)
		}
		routers, err := n.Routers(&platform.Link{Index: index, Name: "eth0"})
		if got := fmt.Sprint(routers); got != "[192.0.2.253 192.0.2.254 fe80::fe%eth0]" || err != nil {
			t.Fatalf("routers %s: %v", got, err)
		}
		silent := slices.DeleteFunc(routers, func(a netip.Addr) bool {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			err := netif.PingRouter(ctx, a, "")
			if platform.Unknown(err) {
				t.Errorf("the ping of %v says nothing: %v", a, err)
			}
			return err == nil
		})
		if fmt.Sprint(silent) != "[192.0.2.253]" {
			t.Errorf("silent routers: %v", silent)
		}
	})
}
