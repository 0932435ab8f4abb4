//go:build linux && system

package network

import (
	"encoding/binary"
	"fmt"
	stdnet "net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/netif"
	"github.com/haobox/haobox/platform/platformtest"
)

// node runs the ip agent in a node of a lab.
type node struct {
	t    *testing.T
	lab  *platformtest.NetLab
	name string
	env  *platformtest.Env
}

func newNode(t *testing.T, lab *platformtest.NetLab, name string) node {
	env := platformtest.NewEnv(t)
	// These tests call the repetition by hand. TestIP_RepeatsAfterItsEnd has the real child.
	env.Runner.Programs = map[string]platformtest.Program{"exe": {}}
	return node{t, lab, name, env}
}

// run runs an action; params are "name=value".
func (n node) run(action string, params ...string) int {
	n.t.Helper()
	code := -1
	n.lab.In(n.name, func() {
		net, err := netif.Open(false)
		if err != nil {
			n.t.Fatal(err)
		}
		defer net.Close()
		n.env.Env.Clock = platform.SystemClock{}
		clear(n.env.Vars)
		for _, p := range params {
			k, v, _ := strings.Cut(p, "=")
			if k == "depth" {
				n.env.Vars["OCF_CHECK_LEVEL"] = v
				continue
			}
			n.env.Vars["OCF_RESKEY_"+k] = v
		}
		code = IP(func() (agents.Net, error) { return net, nil }, func(int, int) error { return nil }).
			Main(n.t.Context(), n.env.Env, []string{"ip.sh", action})
	})
	return code
}

// want runs an action and demands its status.
func (n node) want(code int, action string, params ...string) {
	n.t.Helper()
	if got := n.run(action, params...); got != code {
		n.t.Errorf("%s: %s %v: %d, want %d\n%s", n.name, action, params, got, code, n.env.Stdout)
	}
}

// TestIP_Takeover moves an address from one node to the other and back while a
// third machine has it in its ARP cache: the cache follows.
func TestIP_Takeover(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, addr, text string }{
		{"IPv4 with a prefix length", "192.0.2.50/24", "192.0.2.50"},
		{"IPv4 without one", "192.0.2.51", "192.0.2.51"},
		{"IPv6", "2001:db8::50/64", "2001:db8::50"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			lab := platformtest.NewNetLab(t, "n1", "n2")
			one, two := newNode(t, lab, "n1"), newNode(t, lab, "n2")
			addr := "address=" + tc.addr
			one.want(agents.NotRunning, "status", addr)
			one.want(agents.OK, "start", addr)
			one.want(agents.OK, "start", addr)
			one.want(agents.OK, "status", addr)
			one.want(agents.OK, "status", addr, "depth=10")
			lab.Learn(tc.text, lab.HW("n1", "eth0"))

			// The second node does not take it while the first has it.
			two.want(agents.Generic, "start", addr)
			collision := "address collision " + tc.text + ": in use by " + lab.HW("n1", "eth0")
			if !strings.Contains(two.env.Stdout.String(), collision) {
				t.Errorf("no collision in:\n%s", two.env.Stdout)
			}
			two.want(agents.NotRunning, "status", addr)

			one.want(agents.OK, "stop", addr)
			one.want(agents.OK, "stop", addr)
			one.want(agents.NotRunning, "status", addr)
			two.want(agents.OK, "start", addr)
			agentstest.Eventually(t, "the neighbour's cache after the takeover", func() string {
				return lab.Neighbour(tc.text)
			},
				lab.HW("n2", "eth0"))

			// A frame from the old node that comes late is put right again by
			// the repetition.
			lab.Learn(tc.text, lab.HW("n1", "eth0"))
			two.want(agents.OK, "announce", addr)
			agentstest.Eventually(t, "the neighbour's cache after the repetition",
				func() string { return lab.Neighbour(tc.text) }, lab.HW("n2", "eth0"))
			// So does a check with arp_refresh.
			lab.Learn(tc.text, lab.HW("n1", "eth0"))
			two.want(agents.OK, "monitor", addr, "arp_refresh=1")
			agentstest.Eventually(t, "the neighbour's cache after a check", func() string {
				return lab.Neighbour(tc.text)
			},
				lab.HW("n2", "eth0"))
			if calls := two.env.Runner.Started(); len(calls) != 1 || strings.Join(calls[0], " ") != "ip.sh announce" {
				t.Errorf("started %v", calls)
			}
			two.want(agents.OK, "stop", addr)
		})
	}
}

// TestIP_RepeatsAfterItsEnd: the command leaves a process that sends the other announcements.
func TestIP_RepeatsAfterItsEnd(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1", "n2")
	start := exec.Command(cmdtest.Build(t), "ip.sh", "start")
	start.Env = []string{"OCF_RESKEY_address=192.0.2.56/24", "HAOBOX_ROOT=" + t.TempDir()}

	var wire *os.File
	lab.In("n2", func() {
		arp := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, int(arp))
		if err != nil {
			t.Fatal(err)
		}
		wire = os.NewFile(uintptr(fd), "ARP on n2")
	})
	defer wire.Close()
	lab.In("n1", func() {
		if out, err := start.CombinedOutput(); err != nil {
			t.Errorf("start: %v\n%s", err, out)
		}
	})

	// RFC 826: the operation ends at byte 8, and the sender's address begins at byte 14.
	frame, replies := make([]byte, 64), 0
	_ = wire.SetReadDeadline(time.Now().Add(announceLimit))
	for replies < announceCount {
		if _, err := wire.Read(frame); err != nil {
			platformtest.TimedOut(t, "after %d of %d announcements: %v", replies, announceCount, err)
		}
		if frame[7] == 2 && netip.AddrFrom4([4]byte(frame[14:])).String() == "192.0.2.56" {
			replies++
		}
	}
}

// TestIP_LateCollision: who turns up as the owner after the start keeps the
// address.
func TestIP_LateCollision(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"192.0.2.55/24", "2001:db8::55/64"} {
		lab := platformtest.NewNetLab(t, "n1", "n2")
		one := newNode(t, lab, "n1")
		addr := "address=" + prefix
		one.want(agents.OK, "start", addr)
		lab.Address("n2", "eth0", prefix)
		one.want(agents.OK, "announce", addr, "check_duplicate=0")
		one.want(agents.OK, "status", addr)
		one.want(agents.OK, "announce", addr)
		if out := one.env.Stdout.String(); !strings.Contains(out,
			lab.HW("n2", "eth0")+"; removing it here") {
			t.Errorf("no late collision in:\n%s", out)
		}
		one.want(agents.NotRunning, "status", addr)
	}
}

func TestIP_Link(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	one := newNode(t, lab, "n1")
	addr := "address=192.0.2.60/24"
	one.want(agents.OK, "start", addr)
	lab.Down(platformtest.NetHub, "p1") // the other end of eth0
	one.want(agents.NotRunning, "status", addr)
	if out := one.env.Stdout.String(); !strings.Contains(out,
		"<warning> Link for eth0: Not detected\n<warning> No link on eth0...\n") {
		t.Errorf("output:\n%s", out)
	}
	one.want(agents.OK, "status", addr, "monitor_link=0")
	one.want(agents.OK, "status", addr, "monitor_link=off")
	lab.Up(platformtest.NetHub, "p1")
	agentstest.Eventually(t, "the check with the link back", func() string {
		return fmt.Sprint(one.run("status", addr))
	}, "0")
	lab.Down("n1", "eth0")
	one.want(agents.BadArguments, "status", addr)
	one.want(agents.OK, "stop", addr)
	one.want(agents.Generic, "start", addr)
	if out := one.env.Stdout.String(); !strings.Contains(out, "eth0: it is down") {
		t.Errorf("output:\n%s", out)
	}
}

// TestIP_LowerLinks: what has no link below it has none, whatever it says.
func TestIP_LowerLinks(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		// build makes the interface "top" in n1 above the cable p2 of the hub.
		build func(l *platformtest.NetLab)
	}{
		{"bridge", func(l *platformtest.NetLab) {
			l.Add("n1", &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "top"}})
			enslave(l, "n1", "low", "top")
		}},
		{"VLAN", func(l *platformtest.NetLab) {
			l.Add("n1",
				&netlink.Vlan{
					LinkAttrs: netlink.LinkAttrs{Name: "top", ParentIndex: index(l, "n1", "low")}, VlanId: 7,
				})
		}},
		{"bond that does not watch its ports", func(l *platformtest.NetLab) {
			b := netlink.NewLinkBond(netlink.LinkAttrs{Name: "top"})
			b.Mode, b.Miimon = netlink.BOND_MODE_ACTIVE_BACKUP, 0
			l.Add("n1", b)
			l.Down("n1", "low")
			enslave(l, "n1", "low", "top")
			l.Up("n1", "low")
		}},
		{"macvlan", func(l *platformtest.NetLab) {
			l.Add("n1",
				&netlink.Macvlan{
					LinkAttrs: netlink.LinkAttrs{Name: "top", ParentIndex: index(l, "n1", "low")},
					Mode:      netlink.MACVLAN_MODE_BRIDGE,
				})
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			lab := platformtest.NewNetLab(t, "n1")
			lab.Cable("n1", "low", platformtest.NetHub, "q1")
			tc.build(lab)
			lab.Address("n1", "top", "198.51.100.1/24")
			one := newNode(t, lab, "n1")
			addr := "address=198.51.100.9/24"
			agentstest.Eventually(t, "the start", func() string { return fmt.Sprint(one.run("start", addr)) }, "0")
			if got := lab.Addresses("n1", "top"); got != "198.51.100.1/24 198.51.100.9/24" {
				t.Errorf("addresses %s", got)
			}
			one.want(agents.OK, "status", addr)
			lab.Down(platformtest.NetHub, "q1")
			agentstest.Eventually(t, "the check without a link", func() string {
				return fmt.Sprint(one.run("status", addr))
			},
				"7")
			lab.Up(platformtest.NetHub, "q1")
			agentstest.Eventually(t, "the check with the link back", func() string {
				return fmt.Sprint(one.run("status", addr))
			},
				"0")
			one.want(agents.OK, "stop", addr)
		})
	}
}

func index(l *platformtest.NetLab, node, name string) int {
	link, err := l.Handle(node).LinkByName(name)
	if err != nil {
		return 0
	}
	return link.Attrs().Index
}

func enslave(l *platformtest.NetLab, node, port, master string) {
	h := l.Handle(node)
	p, _ := h.LinkByName(port)
	m, _ := h.LinkByName(master)
	_ = h.LinkSetMaster(p, m)
}

// TestIP_KeepsWhatIsNotIts removes an address that is the first of its network:
// the others of the network and the routes stay.
func TestIP_KeepsWhatIsNotIts(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	one := newNode(t, lab, "n1")
	h := lab.Handle("n1")
	eth0, err := h.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	vip := "address=203.0.113.9/24"
	lab.Address("n1", "eth0", "203.0.113.9/24", "203.0.113.1/24", "203.0.113.2/24")
	for _, r := range []string{"198.51.100.0/24 via 203.0.113.254", "10.9.0.0/16 via 203.0.113.254 src 203.0.113.9"} {
		f := strings.Fields(r)
		dst, err := netlink.ParseIPNet(f[0])
		if err != nil {
			t.Fatal(err)
		}
		route := &netlink.Route{LinkIndex: eth0.Attrs().Index, Dst: dst, Gw: ip4(f[2])}
		if len(f) > 4 {
			route.Src = ip4(f[4])
		}
		if err := h.RouteAdd(route); err != nil {
			t.Fatal(err)
		}
	}
	one.want(agents.OK, "status", vip)
	one.want(agents.OK, "stop", vip)
	if got, want := lab.Addresses("n1", "eth0"),
		"192.0.2.1/24 203.0.113.1/24 203.0.113.2/24 2001:db8::1/64"; got != want {
		t.Errorf("addresses %s, want %s", got, want)
	}
	routes, err := h.RouteList(eth0, netlink.FAMILY_V4)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, r := range routes {
		got = append(got, fmt.Sprintf("%v via %v src %v", r.Dst, r.Gw, r.Src))
	}
	slices.Sort(got)
	want := []string{
		"10.9.0.0/16 via 203.0.113.254 src <nil>", "192.0.2.0/24 via <nil> src 192.0.2.1",
		"198.51.100.0/24 via 203.0.113.254 src <nil>", "203.0.113.0/24 via <nil> src 203.0.113.1",
	}
	if !slices.Equal(got, want) {
		t.Errorf("routes:\n%s\nwant:\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func ip4(s string) []byte {
	a, _ := netlink.ParseAddr(s + "/32")
	return a.IP.To4()
}

// TestIP_UpdateSource: what the node sends comes from the service's address
// while it is there.
func TestIP_UpdateSource(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	one := newNode(t, lab, "n1")
	source := func() string {
		routes, err := lab.Handle("n1").RouteGet(ip4("192.0.2.254"))
		if err != nil || len(routes) == 0 {
			t.Fatalf("no route: %v", err)
		}
		return routes[0].Src.String()
	}
	one.want(agents.OK, "start", "address=192.0.2.70/24", "update_source=1")
	if got := source(); got != "192.0.2.70" {
		t.Errorf("source %s while the address is there", got)
	}
	one.want(agents.OK, "stop", "address=192.0.2.70/24", "update_source=1")
	if got := source(); got != "192.0.2.1" {
		t.Errorf("source %s after it went", got)
	}
}

// TestIP_SourceAfterFaults: the node's own routes outlive every fault of an address with update_source, and a stop
// leaves them as they were. Each action runs in a new agent, as after a restart of rgmanager.
func TestIP_SourceAfterFaults(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ family, net, bits, far, other string }{
		{"-4", "192.0.2.", "/24", "198.51.100.9", "203.0.113.0/24"},
		{"-6", "2001:db8::", "/64", "2001:db8:1::9", "2001:db8:2::/64"},
	} {
		t.Run(tc.family, func(t *testing.T) {
			t.Parallel()
			lab := platformtest.NewNetLab(t, "n1")
			one := newNode(t, lab, "n1")
			ip := func(line string) (out string) {
				t.Helper()
				lab.In("n1", func() { out = agentstest.Run(t, "ip", strings.Fields(tc.family+" "+line)...) })
				return out
			}
			do := func(code int, action, host string) {
				t.Helper()
				one.want(code, action, "address="+tc.net+host+tc.bits, "update_source=1")
			}
			lose := func(host string) { ip("address del " + tc.net + host + tc.bits + " dev eth0") }
			sendsFrom := func(when, host string) {
				t.Helper()
				for _, to := range []string{tc.net + "254", tc.far} {
					if got := ip("route get " + to); !strings.Contains(got, " src "+tc.net+host+" ") {
						t.Fatalf("%s: %s\n%s%s", when, got, ip("route"), one.env.Stdout)
					}
				}
			}
			ip("route add default via " + tc.net + "254 src " + tc.net + "1 mtu 1400")
			before := ip("route")

			do(agents.OK, "start", "70")
			do(agents.OK, "start", "71")
			do(agents.OK, "status", "70")
			do(agents.OK, "status", "71")
			sendsFrom("the last one wins", "71")
			if out := one.env.Stdout.String(); strings.Contains(out, "routes of") || strings.Contains(out, "<warn") {
				t.Errorf("checks have changed something:\n%s", out)
			}
			lose("70")
			do(agents.OK, "recover", "70")
			sendsFrom("after a repair of the other one", "71")
			lose("70")
			lose("71")
			sendsFrom("before any agent has run", "1")
			do(agents.OK, "recover", "71")
			do(agents.OK, "recover", "70")
			sendsFrom("after a repair of both", "71")

			ip("route add " + tc.other + " via " + tc.net + "253")
			do(agents.OK, "status", "71")
			if got := ip("route show " + tc.other); !strings.Contains(got, " src "+tc.net+"71 ") {
				t.Errorf("a new route: %s", got)
			}
			ip("route del " + tc.other + " proto boot")
			do(agents.OK, "status", "71")
			if got := ip("route show " + tc.other); got != "" {
				t.Errorf("a deleted route: %s", got)
			}

			do(agents.OK, "stop", "71")
			sendsFrom("after a stop of the last one", "70")
			lose("70")
			do(agents.OK, "stop", "70")
			if d := cmp.Diff(before, ip("route")); d != "" {
				t.Errorf("routes after the stop of a lost address (-want +got):\n%s", d)
			}
		})
	}
}

// TestIP_RepairFindsAnotherHolder: a lost address is not added beside a machine that has taken it.
func TestIP_RepairFindsAnotherHolder(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1", "n2")
	one, two := newNode(t, lab, "n1"), newNode(t, lab, "n2")
	for _, addr := range []string{"192.0.2.50/24", "2001:db8::50/64"} {
		one.want(agents.OK, "start", "address="+addr)
		lab.In("n1", func() { agentstest.Run(t, "ip", "address", "del", addr, "dev", "eth0") })
		two.want(agents.OK, "start", "address="+addr)
		one.want(agents.Generic, "recover", "address="+addr)
		one.want(agents.NotRunning, "status", "address="+addr)
	}
}

// TestIP_SetUpAnew: another program takes the interface's own address away and
// brings it back. A start waits for that, and afterwards the node does not send
// from the virtual addresses.
func TestIP_SetUpAnew(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	h := lab.Handle("n1")
	eth0, err := h.LinkByName("eth0")
	if err != nil {
		t.Fatal(err)
	}
	own, err := netlink.ParseAddr("192.0.2.1/24")
	if err != nil {
		t.Fatal(err)
	}
	env := platformtest.NewEnv(t)
	e := env.Env
	e.Clock = platform.SystemClock{}
	lab.In("n1", func() {
		// As systemd sets it; else the kernel removes the others with the first one.
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/eth0/promote_secondaries", []byte("1"), 0o644); err != nil {
			t.Fatal(err)
		}
		net, err := netif.Open(true)
		if err != nil {
			t.Fatal(err)
		}
		defer net.Close()
		ip := IP(func() (agents.Net, error) { return net, nil }, nil)
		run := func(action, addr string) {
			t.Helper()
			c, err := ip.NewCallFor(e, action, 0, addr,
				[]agents.Param{{Name: "address", Value: addr}, {Name: "check_duplicate", Value: "0"}})
			if err != nil {
				t.Fatal(err)
			}
			if got := ip.Do(t.Context(), c); got != agents.OK {
				t.Errorf("%s %s: %d\n%s", action, addr, got, env.Stdout)
			}
		}
		source := func(to string) string {
			routes, err := h.RouteGet(stdnet.ParseIP(to))
			if err != nil || len(routes) == 0 {
				t.Fatalf("no route to %s: %v", to, err)
			}
			return routes[0].Src.String()
		}
		vips := []string{"192.0.2.70", "192.0.2.71", "2001:db8::70"}
		if err := h.AddrDel(eth0, own); err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(200*time.Millisecond, func() { _ = h.AddrAdd(eth0, own) })
		for _, a := range vips {
			run("start", a)
		}
		if err := h.AddrDel(eth0, own); err != nil {
			t.Fatal(err)
		}
		if err := h.AddrAdd(eth0, own); err != nil {
			t.Fatal(err)
		}
		if got := source("192.0.2.254"); got != "192.0.2.70" {
			t.Errorf("the kernel sends from %s by itself", got)
		}
		for _, a := range vips {
			run("status", a)
		}
		if got := source("192.0.2.254"); got != "192.0.2.1" {
			t.Errorf("the node sends from %s", got)
		}
		if got := source("2001:db8::99"); got != "2001:db8::1" {
			t.Errorf("the node sends from %s", got)
		}
		for _, a := range vips {
			run("status", a)
			run("stop", a)
		}
	})
}

// TestIP_Hundreds: several hundred addresses on one interface.
func TestIP_Hundreds(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	one := newNode(t, lab, "n1")
	lab.Address("n1", "eth0", "10.1.0.1/16")
	const count = 300
	addr := func(i int) string { return fmt.Sprintf("address=10.1.%d.%d/16", 1+i/200, 1+i%200) }
	for i := range count {
		one.want(agents.OK, "start", addr(i), "check_duplicate=0")
	}
	for i := range count {
		one.want(agents.OK, "status", addr(i))
	}
	for i := range count {
		one.want(agents.OK, "stop", addr(i))
	}
	if got, want := lab.Addresses("n1", "eth0"), "192.0.2.1/24 10.1.0.1/16 2001:db8::1/64"; got != want {
		t.Errorf("addresses %s, want %s", got, want)
	}
}

// TestNetif_Watch: with events, a listing is reused until something changes.
func TestNetif_Watch(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	lab.In("n1", func() {
		net, err := netif.Open(true)
		if err != nil {
			t.Fatal(err)
		}
		defer net.Close()
		state := func() *platform.Network {
			s, err := net.State()
			if err != nil {
				t.Fatal(err)
			}
			return s
		}
		// The kernel still makes changes of its own to a new interface.
		agentstest.Eventually(t, "the same listing twice",
			func() string { first := state(); return fmt.Sprint(state() == first) }, "true")
		lab.Address("n1", "eth0", "192.0.2.80/24")
		if state().Find(netip.MustParseAddr("192.0.2.80")) == nil {
			t.Error("a new address is not seen")
		}
		lab.Down(platformtest.NetHub, "p1")
		agentstest.Eventually(t, "the link",
			func() string { s := state(); return fmt.Sprint(s.HasLink(index(lab, "n1", "eth0"))) }, "false")
	})
}

// TestNetif_HardwareAddresses: what the announcements of an address carry is the
// interface's own hardware address, with many interfaces and addresses, whose
// listings take several reads.
func TestNetif_HardwareAddresses(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1", "n2", "n3", "n4")
	for i := range 100 {
		lab.Address(platformtest.NetHub, "br0", fmt.Sprintf("10.2.%d.1/24", i))
	}
	lab.In(platformtest.NetHub, func() {
		n, err := netif.Open(false)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		state, err := n.State()
		if err != nil {
			t.Fatal(err)
		}
		all, err := stdnet.Interfaces()
		if err != nil {
			t.Fatal(err)
		}
		got, want := map[string]string{}, map[string]string{}
		for _, l := range state.Links {
			if !l.Loopback {
				got[l.Name] = stdnet.HardwareAddr(l.HW).String()
			}
		}
		for _, l := range all {
			if l.Flags&stdnet.FlagLoopback == 0 {
				want[l.Name] = l.HardwareAddr.String()
			}
		}
		if diff := cmp.Diff(want, got); diff != "" || len(want) < 5 {
			t.Errorf("hardware addresses (-want +got):\n%s", diff)
		}
	})
}

// TestIP_Loopback: an address beside 127.0.0.1, for a service of this node alone.
func TestIP_Loopback(t *testing.T) {
	t.Parallel()
	n := newNode(t, platformtest.NewNetLab(t, "n1"), "n1")
	n.want(agents.OK, "start", "address=127.0.0.5")
	n.want(agents.OK, "status", "address=127.0.0.5", "depth=10")
	n.want(agents.OK, "stop", "address=127.0.0.5")
	n.want(agents.NotRunning, "status", "address=127.0.0.5")
}

// TestIP_StopBeforeEvent stops an address that another process has only just added. The kernel sends its event in the
// background, so the stop sometimes comes first.
func TestIP_StopBeforeEvent(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	lab.In("n1", func() {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		down := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "down"}, PeerName: "peer"}
		check(netlink.LinkAdd(down))
		eth0, err := netlink.LinkByName("eth0")
		check(err)
		check(netlink.LinkDel(eth0)) // Its events would lead to a new listing.
		watching, err := netif.Open(true)
		check(err)
		defer watching.Close()
		other, err := netif.Open(false)
		check(err)
		defer other.Close()

		p, env := netip.MustParsePrefix("2001:db8:7::1/64"), platformtest.NewEnv(t).Env
		ip := IP(func() (agents.Net, error) { return watching, nil }, nil)
		for range 2000 {
			c, err := ip.NewCallFor(env, "stop", 0, p.String(),
				[]agents.Param{{Name: "address", Value: p.String()}, {Name: "prefer_interface", Value: "down"}})
			check(err)
			check(other.Add(down.Index, p))
			code := ip.Do(t.Context(), c)
			state, err := other.State()
			check(err)
			if code != agents.OK || state.Has(down.Index, p) {
				t.Fatalf("safety rule: the stop ends with %d, and leaves %v", code, state.Addrs)
			}
		}
	})
}

// TestIP_RemoveTogether: a removal puts back what the kernel took along. It must not
// put back an address that was removed on purpose at the same time.
func TestIP_RemoveTogether(t *testing.T) {
	t.Parallel()
	var net *netif.Net
	var err error
	platformtest.NewNetLab(t, "n1").In("n1", func() { net, err = netif.Open(true) })
	if err != nil {
		t.Fatal(err)
	}
	defer net.Close()
	const loopback = 1 // its index in every namespace
	for range 5 {
		var all []netip.Prefix
		for i := range byte(20) {
			all = append(all, netip.PrefixFrom(netip.AddrFrom4([4]byte{198, 51, 100, 1 + i}), 24))
			if err := net.Add(loopback, all[i]); err != nil {
				t.Fatal(err)
			}
		}
		var wg sync.WaitGroup
		for _, p := range all {
			wg.Go(func() {
				if err := net.Remove(loopback, p); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		state, err := net.State()
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range all {
			if state.Find(p.Addr()) != nil {
				t.Fatalf("%v is back after its removal", p)
			}
		}
	}
}
