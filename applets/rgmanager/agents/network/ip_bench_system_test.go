//go:build linux && system

package network

import (
	"fmt"
	"log/slog"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform/netif"
	"github.com/haobox/haobox/platform/platformtest"
)

// BenchmarkIP_1000Checks is 1,000 status checks of 300 addresses as rgmanager
// makes them, in its own process. The limit of the project is 50 ms.
func BenchmarkIP_1000Checks(b *testing.B) {
	lab := platformtest.NewNetLab(b, "n1")
	const count, checks = 300, 1000
	lab.Address("n1", "eth0", "10.1.0.1/16")
	name := func(i int) string { return fmt.Sprintf("10.1.%d.%d/16", 1+i/200, 1+i%200) }
	for i := range count {
		lab.Address("n1", "eth0", name(i))
	}
	lab.In("n1", func() {
		net, err := netif.Open(true)
		if err != nil {
			b.Fatal(err)
		}
		defer net.Close()
		agent := IP(func() (agents.Net, error) { return net, nil }, func(int, int) error { return nil })
		env := platformtest.NewEnv(b)
		env.Env.Log = slog.New(slog.DiscardHandler)
		for b.Loop() {
			for i := range checks {
				c, err := agent.NewCallFor(env.Env, "status", 0, name(i%count),
					[]agents.Param{{Name: "address", Value: name(i % count)}, {Name: "monitor_link", Value: "1"}})
				if err != nil {
					b.Fatal(err)
				}
				if code := agent.Do(b.Context(), c); code != agents.OK {
					b.Fatalf("status of %s: %d", name(i%count), code)
				}
			}
		}
	})
}

// BenchmarkIP_1000Stops stops 1,000 addresses of one interface, as rgmanager does it.
func BenchmarkIP_1000Stops(b *testing.B) {
	for _, family := range []struct{ name, format string }{{"IPv4", "10.1.%d.%d/16"}, {"IPv6", "2001:db8::%d:%d/64"}} {
		b.Run(family.name, func(b *testing.B) {
			lab := platformtest.NewNetLab(b, "n1")
			lab.Address("n1", "eth0", fmt.Sprintf(family.format, 0, 99))
			var all []netip.Prefix
			for i := range 1000 {
				all = append(all, netip.MustParsePrefix(fmt.Sprintf(family.format, 1+i/200, 1+i%200)))
			}
			lab.In("n1", func() { stopAll(b, all) })
		})
	}
}

func stopAll(b *testing.B, all []netip.Prefix) {
	check := func(err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
	net, err := netif.Open(true)
	check(err)
	defer net.Close()
	eth0, err := netlink.LinkByName("eth0")
	check(err)
	agent := IP(func() (agents.Net, error) { return net, nil }, nil)
	env := platformtest.NewEnv(b)
	env.Env.Log = slog.New(slog.DiscardHandler)
	for b.Loop() {
		b.StopTimer()
		for _, p := range all {
			check(net.Add(eth0.Attrs().Index, p))
		}
		b.StartTimer()
		for _, p := range all {
			c, err := agent.NewCallFor(env.Env, "stop", 0, p.String(),
				[]agents.Param{{Name: "address", Value: p.String()}})
			check(err)
			if code := agent.Do(b.Context(), c); code != agents.OK {
				b.Fatalf("stop of %v: %d", p, code)
			}
		}
		if state, err := net.State(); err != nil || state.Find(all[0].Addr()) != nil {
			b.Fatalf("%v is left: %v", all[0], err)
		}
	}
}
