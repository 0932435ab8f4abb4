//go:build linux

package configapply

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// port opens the UDP port of a node. ask is a question of another node, and looks counts the calls of known.
func port(t *testing.T) (address string, ask func(), looks *atomic.Int64) {
	open := func(k func() PeerState) *Peers {
		p, err := OpenPeers(0, k, nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		return p
	}
	a, b, looks := known(t, "a", 1), known(t, "b", 0), new(atomic.Int64)
	p, other := open(func() PeerState { looks.Add(1); return a }), open(func() PeerState { return b })
	address = fmt.Sprint("127.0.0.1:", p.conn.LocalAddr().(*net.UDPAddr).Port)
	return address, func() {
		nodes := map[string]netip.AddrPort{"a": netip.MustParseAddrPort(address)}
		if other.QueryVersions(t.Context(), platform.SystemClock{}, platformtest.Patience, nodes)["a"].Version != 1 {
			t.Error("a node gets no answer")
		}
	}, looks
}

func TestPeers_Strangers(t *testing.T) {
	t.Parallel()
	address, ask, looks := port(t)
	dial := func() (net.Conn, error) { return net.Dial("udp", address) }
	platformtest.Strangers(t, dial, []string{"x", strings.Repeat("x", PacketSize)}, ask)
	if n := looks.Load(); n > platformtest.Crowd/5 { // that many would take 100 s
		t.Errorf("strangers have made the daemon look at its files %d times", n)
	}
}

// FuzzPeersPort sends any packet.
func FuzzPeersPort(f *testing.F) {
	f.Add([]byte{})
	f.Add(make([]byte, PacketSize))
	f.Fuzz(func(t *testing.T, data []byte) {
		address, ask, _ := port(t)
		conn := platformtest.Dial(t, "udp", address)
		defer conn.Close()
		_, _ = conn.Write(data) // it may be too long for a packet
		ask()
	})
}
