//go:build linux && system

package netif

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/vishvananda/netlink"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openIn connects in a new namespace, in which the kernel makes no changes of its own, and returns the index of an
// interface there.
func openIn(t *testing.T, promote string) (watching, asking *Net, index int) {
	t.Helper()
	platformtest.NewNetLab(t, "n1").In("n1", func() {
		var err error
		watching, err = Open(true)
		must(t, err)
		asking, err = Open(false)
		must(t, err)
		must(t, os.WriteFile("/proc/sys/net/ipv4/conf/all/promote_secondaries", []byte(promote), 0))
		must(t, os.WriteFile("/proc/sys/net/ipv4/conf/lo/promote_secondaries", []byte(promote), 0))
	})
	t.Cleanup(watching.Close)
	t.Cleanup(asking.Close)
	eth0, err := asking.h.LinkByName("eth0")
	must(t, err)
	must(t, asking.h.LinkDel(eth0))
	return watching, asking, 1
}

// addresses returns those of a state in a fixed order. The kernel clears Tentative in the background.
func addresses(t *testing.T, n *Net) (all []string) {
	t.Helper()
	state, err := n.State()
	must(t, err)
	for _, a := range state.Addrs {
		all = append(all, fmt.Sprint(a.Link, a.Prefix, a.Secondary))
	}
	slices.Sort(all)
	return all
}

// TestEvents_AgreeWithListing makes random changes, both through the connection that watches and behind its back.
func TestEvents_AgreeWithListing(t *testing.T) {
	t.Parallel()
	for _, promote := range []string{"0", "1"} {
		watching, asking, index := openIn(t, promote)
		random := rand.New(rand.NewPCG(1, 2))
		for step := range 600 {
			network, host := 1+random.IntN(2), 1+random.IntN(4)
			v4 := netip.MustParsePrefix(fmt.Sprintf("10.%d.0.%d/%d", network, host, 24+8*random.IntN(2)))
			v6 := netip.MustParsePrefix(fmt.Sprintf("2001:db8:%d::%d/64", network, host))
			p, behind := []netip.Prefix{v4, v6}[random.IntN(2)], &netlink.Addr{IPNet: ipnet(v4), LinkIndex: index}
			if random.IntN(8) == 0 {
				behind.Peer = &net.IPNet{IP: net.IPv4(10, 9, 0, byte(host)), Mask: net.CIDRMask(32, 32)}
			}
			before, _ := watching.State()
			kept := slices.Clone(before.Addrs)
			// Errors say that an address is there already, or is not.
			switch random.IntN(4) {
			case 0:
				_ = watching.Add(index, p)
			case 1:
				_ = watching.Remove(index, p)
			case 2:
				_ = asking.h.AddrAdd(nil, behind)
			default:
				_ = asking.h.AddrDel(nil, behind)
			}
			if diff := cmp.Diff(addresses(t, asking), addresses(t, watching)); diff != "" {
				t.Fatalf("safety rule: after step %d (-listing +events):\n%s", step, diff)
			}
			if !slices.Equal(before.Addrs, kept) {
				t.Fatalf("step %d has changed an earlier result", step)
			}
		}
	}
}

func nthAddress(i int) netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, byte(1 + i/250), byte(1 + i%250)}), 16)
}

// TestEvents_Lost overflows the queue of events.
func TestEvents_Lost(t *testing.T) {
	t.Parallel()
	watching, asking, index := openIn(t, "0")
	must(t, watching.events.SetReceiveBufferSize(1, false))
	addresses(t, watching)
	for i := range 100 {
		must(t, asking.Add(index, nthAddress(i)))
	}
	if diff := cmp.Diff(addresses(t, asking), addresses(t, watching)); diff != "" {
		t.Errorf("safety rule: (-listing +events):\n%s", diff)
	}
}

// TestRemove_ListsNothing counts allocations, of which a listing needs several for each address and route.
func TestRemove_ListsNothing(t *testing.T) {
	for _, family := range []func(int) netip.Prefix{nthAddress, func(i int) netip.Prefix {
		return netip.MustParsePrefix(fmt.Sprintf("2001:db8::%x/64", i+1))
	}} {
		n, _, index := openIn(t, "0")
		costAmong := func(count int) float64 {
			for i := range count {
				must(t, n.Add(index, family(i)))
			}
			var state *platform.Network
			p := family(count)
			return testing.AllocsPerRun(50, func() {
				must(t, n.Add(index, p))
				must(t, n.Remove(index, p))
				n.Refresh(p.Addr())
				state, _ = n.State()
				if state.Has(index, p) {
					t.Fatalf("%v is still there", p)
				}
			})
		}
		if few, many := costAmong(10), costAmong(1000); many > 2*few {
			t.Errorf("%v takes %v allocations among 10 addresses, and %v among 1,000", family(0), few, many)
		}
	}
}

// TestEvents_InterfaceChanges does to an interface what administrators and network managers do.
func TestEvents_InterfaceChanges(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	var watching, asking *Net
	lab.In("n1", func() {
		var err error
		watching, err = Open(true)
		must(t, err)
		asking, err = Open(false)
		must(t, err)
	})
	defer watching.Close()
	defer asking.Close()
	const (
		create = "ip link add v1 type veth peer name v2; ip link set v1 up; ip link set v2 up; "
		fill   = "for n in 1 2 3; do ip addr add 10.1.0.$n/24 dev v1; ip addr add 2001:db8::$n/64 dev v1; done; " +
			"ip addr add 2001:db8::9/64 dev v1 nodad"
		ipv6 = " >/proc/sys/net/ipv6/conf/v1/"
	)
	// The shell of BusyBox prefers its own ip, which cannot name the peer of a veth.
	ip, err := exec.LookPath("ip")
	must(t, err)
	useIproute2 := "ip() { " + ip + ` "$@"; }; `
	inOrder := cmpopts.SortSlices(func(a, b platform.LinkAddr) bool { return fmt.Sprint(a) < fmt.Sprint(b) })
	for _, script := range []string{
		create + fill, "ip addr flush dev v1", fill, "ip link set v2 down", "ip link set v2 up",
		"ip addr replace 10.1.0.2/24 dev v1 valid_lft 1 preferred_lft 1", "ip addr del 10.1.0.1/24 dev v1",
		"echo 1" + ipv6 + "keep_addr_on_down; ip link set v1 down", "ip link set v1 name v3",
		"ip link set v3 name v1 up", "echo 1" + ipv6 + "disable_ipv6", "echo 0" + ipv6 + "disable_ipv6",
		"ip link del v1; " + create + fill, "ip addr add 2001:db8::9/64 dev v2",
		"ip link set v1 address 02:00:00:00:00:09", "ip link set v1 mtu 1000",
		"ip link add br1 type bridge; ip link set v1 master br1", "ip link del br1", "ip link del v1",
	} {
		lab.In("n1", func() {
			out, err := exec.CommandContext(t.Context(), "sh", "-ec", useIproute2+script).CombinedOutput()
			if err != nil {
				t.Fatalf("%s: %v\n%s", script, err, out)
			}
		})
		platformtest.Eventually(t, script, func() error {
			got, err1 := watching.State()
			want, err2 := asking.State()
			must(t, errors.Join(err1, err2))
			if diff := cmp.Diff(want, got, inOrder, cmpopts.EquateComparable(netip.Prefix{})); diff != "" {
				return fmt.Errorf("(-listing +events):\n%s", diff)
			}
			return nil
		})
	}
}
