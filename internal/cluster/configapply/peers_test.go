//go:build linux

package configapply

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/platform"
)

// node is a node of TestAgree.
type node struct {
	mu sync.Mutex
	k  PeerState
	p  *Peers
}

func (n *node) known() PeerState { n.mu.Lock(); defer n.mu.Unlock(); return n.k }

// TestAgree: nodes that start at once end with the newest file, a quorate member
// has the last word, and a node of another byte order is refused.
func TestAgree(t *testing.T) {
	t.Parallel()
	const starting, waiting, quorate = Starting, Waiting, Quorate
	for _, tc := range []struct {
		name     string
		versions []int // of the nodes a, b, ...
		states   []JoinState
		want     []int // 0: not asked
		foreign  int   // index of a node with another byte order
		err      string
	}{
		{"all start, one is old", []int{1, 2, 2}, []JoinState{starting, starting, starting},
			[]int{2, 2, 2}, -1, ""},
		{"the cluster has a newer one", []int{1, 3}, []JoinState{starting, quorate}, []int{3, 0}, -1, ""},
		{"the cluster has an older one", []int{4, 3}, []JoinState{starting, quorate}, []int{3, 0}, -1, ""},
		{"a different byte order", []int{1, 1}, []JoinState{starting, waiting}, []int{1, 0}, 1,
			"node b has a different byte order"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			var nodes []*node
			at := map[string]netip.AddrPort{}
			for i, v := range tc.versions {
				n := &node{k: known(t, fmt.Sprintf("%c", 'a'+i), v)}
				n.k.Own.State, n.k.Own.BigEndian = tc.states[i], i == tc.foreign
				p, err := OpenPeers(0, n.known, nil)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(p.Close)
				n.p = p
				at[n.k.Own.Node] = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"),
					uint16(p.conn.LocalAddr().(*net.UDPAddr).Port))
				nodes = append(nodes, n)
			}
			var all sync.WaitGroup
			for i, n := range nodes {
				if tc.want[i] == 0 {
					continue
				}
				all.Go(func() {
					others := map[string]netip.AddrPort{}
					for name, a := range at {
						if name != n.k.Own.Node {
							others[name] = a
						}
					}
					s := n.p.survey(platform.SystemClock{}, others)
					judge := func() verdict {
						return situation{own: n.known().Own, peers: len(others), replies: s.all()}.decide()
					}
					_, err := s.awaitVerdict(t.Context(), 0, time.Minute, judge,
						func(file []byte, from reply) error {
							n.mu.Lock()
							defer n.mu.Unlock()
							n.k.Own.Version, n.k.Own.Mark, n.k.File = from.Version, from.Mark, file
							return nil
						})
					if (err == nil) != (tc.err == "") || err != nil && !strings.Contains(err.Error(), tc.err) {
						t.Errorf("node %s: %v, want %q", n.k.Own.Node, err, tc.err)
					}
				})
			}
			all.Wait()
			for i, n := range nodes {
				if k := n.known(); tc.want[i] != 0 &&
					(k.Own.Version != tc.want[i] ||
						!strings.Contains(string(k.File), fmt.Sprintf(`config_version="%d"`, tc.want[i]))) {
					t.Errorf("node %s has version %d, want %d:\n%s", k.Own.Node, k.Own.Version, tc.want[i], k.File)
				}
			}
		})
	}
}

// A node that answers only on its second link counts as the listed node.
func TestSurvey_OtherLink(t *testing.T) {
	t.Parallel()
	open := func(state PeerState) *Peers {
		p, err := OpenPeers(anyPort, func() PeerState { return state }, nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		return p
	}
	a, b := open(known(t, "a", 1)), open(known(t, "b", 2))
	loopback := netip.MustParseAddr("127.0.0.1")
	const discardPort = 9
	s := a.survey(platform.SystemClock{}, map[string]netip.AddrPort{"b": netip.AddrPortFrom(loopback, discardPort)})
	second := netip.AddrPortFrom(loopback, uint16(b.conn.LocalAddr().(*net.UDPAddr).Port))
	s.otherLinks = map[netip.AddrPort]string{second: "b"}
	s.run(t.Context(), time.Minute, nil, s.complete)
	if r := s.replies["b"]; !r.isPeer() || r.from != second || r.Version != 2 {
		t.Errorf("got %+v, want version 2 from %v", s.replies, second)
	}
}

func known(t *testing.T, name string, version int) PeerState {
	t.Helper()
	text := fmt.Sprintf(`<cluster name="c" config_version="%d">%s</cluster>`, version,
		strings.Repeat("<!-- long -->", 100))
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	cfg := config.Decode(doc)
	return describe(name, cfg, NewKeys([]byte("key"), true, cfg), lineage.Record{})
}
