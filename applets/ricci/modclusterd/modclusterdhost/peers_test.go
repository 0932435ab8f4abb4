//go:build linux

package modclusterdhost

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/ricci/modclusterd"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// node is the side of a daemon that faces the network.
type node struct {
	*monitor
	t      *testing.T
	name   string
	at     netip.Addr
	circle *peerGroup
}

var view = modclusterd.Cluster{Name: "c", Nodes: []modclusterd.Node{{Name: "n1"}, {Name: "n2"}}}

func seed(key string) peer.Key { return peer.DeriveKey(fmt.Appendf(nil, "%32s", key), view.Name) }

// pair returns two nodes with loopback addresses of their own.
func pair(t *testing.T) (n1, n2 *node) {
	at := map[string]netip.Addr{}
	add := func(name string) *node {
		env := platformtest.NewEnv(t).Env
		env.Clock, at[name] = platform.SystemClock{}, netip.MustParseAddr(nodetest.Address())
		n := &node{monitor: newMonitor(env), t: t, name: name, at: at[name]}
		n.port++ // beside a real one
		n.resolve = func(_ context.Context, name string) []netip.Addr { return []netip.Addr{at[name]} }
		t.Cleanup(func() { n.circle.close() })
		return n
	}
	return add("n1"), add("n2")
}

var ticks atomic.Int64

// tick is what the daemon does every five seconds.
func (n *node) tick(seed []byte) {
	b := &modclusterd.NodeInfo{View: view, Local: n.name, Seed: seed}
	b.View.Version = int(ticks.Add(1))
	n.circle = n.broadcast(n.t.Context(), n.circle, b)
}

// hears waits for news from another node.
func (n *node) hears(from *node, seed []byte) {
	n.t.Helper()
	since := int(ticks.Load())
	platformtest.Eventually(n.t, "news from "+from.name, func() error {
		n.tick(seed)
		from.tick(seed)
		if got := n.others()[from.name]; got == nil || got.Version <= since {
			return fmt.Errorf("%s knows %+v", n.name, got)
		}
		return nil
	})
}

func (n *node) dialFrom(a netip.Addr) (net.Conn, error) {
	d := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(a, 0))}
	return d.Dial("tcp", netip.AddrPortFrom(n.at, n.port).String())
}

func forged(from string) []byte {
	return (&modclusterd.Cluster{Name: "c", Alias: "forged"}).Message(from)
}

// believes sends a forged message, and reports whether the node has taken it.
func (n *node) believes(conn net.Conn, from string) bool {
	if answer := platformtest.Feed(n.t, conn, forged(from)); bytes.Contains(answer, []byte("cluster")) {
		n.t.Errorf("the answer is %q", answer)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.received[from]
	delete(n.received, from)
	return h.view != nil && h.view.Alias == "forged"
}

func TestPeers_OnlyWithTheKey(t *testing.T) {
	t.Parallel()
	n1, n2 := pair(t)
	n1.hears(n2, seed("old"))
	n1.hears(n2, seed("new"))
	n2.circle.close()
	n2.circle = nil
	with := func(key string, from netip.Addr) net.Conn {
		config := must(seed(key).TLS(""))
		config.VerifyConnection = nil // an intruder takes any server
		conn := tls.Client(must(n1.dialFrom(from)), config)
		if conn.Handshake() != nil {
			conn.Close()
		}
		return conn
	}
	for name, tc := range map[string]struct {
		conn func() net.Conn
		from string
		want bool
	}{
		"with the key":     {func() net.Conn { return with("new", n2.at) }, "n2", true},
		"without TLS":      {func() net.Conn { return must(n1.dialFrom(n2.at)) }, "n2", false},
		"with the old key": {func() net.Conn { return with("old", n2.at) }, "n2", false},
		"from another address": {func() net.Conn { return with("new", netip.MustParseAddr("127.0.0.1")) }, "n2",
			false},
		"passed on by a user": {func() net.Conn { return with("new", n2.at) }, "n1", false},
	} {
		if got := n1.believes(tc.conn(), tc.from); got != tc.want {
			t.Errorf("%s: believed: %t", name, got)
		}
	}
}

// TestPeers_TellNoStranger: a user of a node listens at the port where no daemon does.
func TestPeers_TellNoStranger(t *testing.T) {
	t.Parallel()
	n1, n2 := pair(t)
	config := must(seed("guess").TLS(""))
	config.VerifyConnection = nil
	l := must(tls.Listen("tcp", netip.AddrPortFrom(n2.at, n2.port).String(), config))
	defer l.Close()
	n1.tick(seed("key"))
	conn := must(l.Accept())
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(platformtest.Patience))
	if n, err := conn.Read(make([]byte, 100)); n > 0 || err == nil {
		t.Errorf("the stranger has read %d bytes", n)
	}
}

func TestPeers_NoKeyNoPort(t *testing.T) {
	t.Parallel()
	n1, n2 := pair(t)
	n1.tick(seed("key"))
	n1.tick(nil)
	if conn, err := n1.dialFrom(n2.at); err == nil || !strings.Contains(n1.lastStatus, "haobox security key") {
		t.Errorf("%v; it says %q", conn, n1.lastStatus)
	}
}

func TestPeerPort_Strangers(t *testing.T) {
	t.Parallel()
	n1, n2 := pair(t)
	key := seed("key")
	n1.hears(n2, key)
	platformtest.Strangers(t, func() (net.Conn, error) { return n1.dialFrom(n2.at) }, []string{"", "\x16\x03\x01\x3f"},
		func() {
			n2.circle.close() // the node has to connect again
			n2.circle = nil
			n1.hears(n2, key)
			if n := n1.circle.room.Len(); n > 3*4*modclusterd.MaxNodes {
				t.Errorf("%d connections are open", n)
			}
		})
}

// FuzzPeerPort sends anything from the address of a node, with the key and without.
func FuzzPeerPort(f *testing.F) {
	f.Add(forged("n2"), false)
	f.Add(forged("n2"), true)
	f.Add([]byte(`<clumond type="clusterupdate" from="n2"><cluster name="c" quorate="true"><node uptime="-1"/>`+
		`</cluster></clumond><`), true)
	f.Fuzz(func(t *testing.T, data []byte, member bool) {
		n1, n2 := pair(t)
		n1.tick(seed("key"))
		n1.circle.mu.Lock()
		n1.circle.addresses["n2"] = []netip.Addr{n2.at}
		n1.circle.mu.Unlock()
		conn := must(n1.dialFrom(n2.at))
		if member {
			secure := tls.Client(conn, n1.circle.tls)
			conn = must(secure, secure.Handshake())
		}
		platformtest.Feed(t, conn, data)
		modclusterd.Merge(&view, n1.others()).Element()
		if !member && len(n1.others()) > 0 {
			t.Error("a stranger was heard")
		}
	})
}

// FuzzClientSocket sends anything to the socket for clients. ricci's worker is not running.
func FuzzClientSocket(f *testing.F) {
	f.Add([]byte("GET\nGET"))
	f.Add([]byte("\n\nPUT"))
	f.Fuzz(func(t *testing.T, data []byte) {
		n, _ := pair(t)
		n.env.FS = host.NewFS(platformtest.ShortDir(t))
		path := n.env.FS.Path(api.ModclusterdSocket)
		go n.accept(t.Context(), must(localListener(t.Context(), n.env)), n.client)
		platformtest.Private(t, path)
		if answer := platformtest.Feed(t, platformtest.Dial(t, "unix", path), data); len(answer) > 0 {
			t.Errorf("it knows nothing, and answers %q", answer)
		}
	})
}
