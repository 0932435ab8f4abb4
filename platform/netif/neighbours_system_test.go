//go:build linux && system

package netif

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// eth0 returns the interface of a node of the lab. It must be called in the node's namespace.
func eth0(t *testing.T) (*Net, *platform.Link) {
	t.Helper()
	n, err := Open(false)
	must(t, err)
	t.Cleanup(n.Close)
	state, err := n.State()
	must(t, err)
	i := slices.IndexFunc(state.Links, func(l platform.Link) bool { return l.Name == "eth0" })
	return n, &state.Links[i]
}

// TestListen_OnlyItsAddress lets a neighbour announce many addresses, and ours last.
func TestListen_OnlyItsAddress(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"198.51.100.1", "2001:db8:1::1"} {
		ours, lab := netip.MustParseAddr(text), platformtest.NewNetLab(t, "n1", "n2")
		var socket *packet.Conn
		lab.In("n1", func() {
			_, link := eth0(t)
			var err error
			socket, err = listen(link, ours)
			must(t, err)
		})
		t.Cleanup(func() { _ = socket.Close() })
		lab.In("n2", func() {
			neighbour, link := eth0(t)
			other := ours
			for range 20 {
				other = other.Next()
				must(t, neighbour.Announce(link, other))
			}
			must(t, neighbour.Announce(link, ours))
		})
		must(t, socket.SetReadDeadline(time.Now().Add(time.Minute)))
		first := make([]byte, maxPacket)
		size, from, err := socket.ReadFrom(first)
		must(t, err)
		if claimant(first[:size], from, ours) == nil {
			t.Errorf("the first packet does not claim %v: % x", ours, first[:size])
		}
	}
}

func TestForgetNeighbour(t *testing.T) {
	t.Parallel()
	lab := platformtest.NewNetLab(t, "n1")
	states := map[string]int{
		"192.0.2.50": netlink.NUD_REACHABLE, "2001:db8::50": netlink.NUD_STALE,
		"192.0.2.51": netlink.NUD_PERMANENT, "192.0.2.52": netlink.NUD_REACHABLE,
	}
	lab.In("n1", func() {
		n, link := eth0(t)
		for a, state := range states {
			must(t, n.h.NeighSet(&netlink.Neigh{
				LinkIndex: link.Index, IP: net.ParseIP(a), HardwareAddr: []byte{2, 0, 0, 0, 0, 1}, State: state,
			}))
		}
		for _, a := range []string{"192.0.2.50", "2001:db8::50", "192.0.2.51", "192.0.2.99"} {
			must(t, ForgetNeighbour(netip.MustParseAddr(a)))
		}
		all, err := n.h.NeighList(0, netlink.FAMILY_ALL)
		must(t, err)
		var left []string
		for _, entry := range all {
			if states[entry.IP.String()] != 0 && entry.State != netlink.NUD_FAILED {
				left = append(left, entry.IP.String())
			}
		}
		slices.Sort(left)
		if want := []string{"192.0.2.51", "192.0.2.52"}; !slices.Equal(left, want) {
			t.Errorf("the kernel knows %v, want %v", left, want)
		}
	})
}
