//go:build linux

package configapply

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/lineage"
)

// machine returns a node that has had quorum with each step of a past, such as "ab/k ab/l/x". A step has the nodes,
// the key, and something that makes the file differ. Its version is its position.
func machine(t *testing.T, name string, progress JoinState, past string) (s PeerState) {
	t.Helper()
	var record lineage.Record
	for i, step := range strings.Fields(past) {
		parts := strings.Split(step+"/", "/")
		text := fmt.Appendf(nil, `<cluster name="c" alias=%q config_version="%d"><clusternodes>`, parts[2], i+1)
		for _, n := range parts[0] {
			text = fmt.Appendf(text, `<clusternode name="%c" nodeid="%d"/>`, n, n-'a'+1)
		}
		doc, err := config.Parse("", append(text, "</clusternodes></cluster>"...))
		if err != nil {
			t.Fatal(err)
		}
		conf := config.Decode(doc)
		keys := NewKeys([]byte(parts[1]), true, conf)
		if parts[1] == "public" {
			keys = NewKeys([]byte(corosyncconf.PublicKey("c")), false, conf)
		}
		noteQuorum(&record, conf, keys.recorded(), parts[1] != "damaged")
		s = describe(name, conf, keys, record)
	}
	s.Own.State = progress
	return s
}

// hear returns what a node knows when it has exchanged packets with other machines.
func hear(own PeerState, others ...PeerState) situation {
	s := (&Peers{state: func() PeerState { return own }}).survey(nil, map[string]netip.AddrPort{})
	for i, other := range others {
		from := netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 0, 2, byte(i)}), 1)
		if own.conf.Node(other.Own.Node) != nil {
			s.nodes[other.Own.Node] = from
		}
		for _, packet := range own.questions(1, true) {
			q, key, understood := other.open(packet)
			if m, _, ok := own.open(other.answer(q, key)); understood && ok {
				s.add(from, m)
			}
		}
	}
	heard := own.situation(Choice{})
	heard.replies = s.all()
	return heard
}

// TestJudge: node a starts. A refusal is lasting if it still holds when the others have gone.
func TestJudge(t *testing.T) {
	t.Parallel()
	b := func(progress JoinState, past string) []PeerState { return []PeerState{machine(t, "b", progress, past)} }
	outdated := b(Starting, "ab/k ab/k/y")
	outdated[0].Own.Outdated = true
	for _, tc := range []struct {
		name, own    string
		others       []PeerState
		choice, want string
		lasting      bool
	}{
		{"alone", "a/k", nil, "", "joins", false},
		{"from before a join", "a/k", b(Quorate, "a/k ab/k"), "", "takes b", false},
		{"the same, and b waits", "a/k", b(Waiting, "a/k ab/k"), "", "takes b", false},
		{"from before a join and a key", "a/k", b(Waiting, "a/k ab/k ab/l"), "", "replaced the key", true},
		{"removed", "ab/k", b(Quorate, "ab/k b/k"), "", "no longer in", true},
		{"removed, with a new key", "ab/k", b(Starting, "ab/k b/l"), "", "no longer in", true},
		{"no choice beats an answer", "ab/k", b(Quorate, "ab/k b/l"), "a", "no longer in", true},
		{"two are removed", "abc/k", append(b(Quorate, "abc/k"), machine(t, "c", Quorate, "abc/k c/l")), "",
			"no longer in", true},
		{"a removed node calls", "ab/k a/l", b(Waiting, "ab/k"), "", "joins", false},
		{"it has changed its file", "ab/k a/k", b(Waiting, "ab/k ab/k ab/k"), "", "joins", false},
		{"it has quorum", "ab/k a/k", b(Quorate, "ab/k"), "", "quorum and a different cluster.conf", false},
		{"b has lost its key file", "ab/k", b(Quorate, "ab/k ab/"+string(unknownKey())), "", "joins", false},
		{"b has a damaged keyfile", "ab/k", b(Starting, "ab/k ab/damaged"), "", "joins", false},
		{"a stranger has quorum", "a/k", b(Quorate, "ab/z"), "", "quorum and a different key", false},
		{"a majority ignores it", "ac/k", append(b(Quorate, "ab/z"), machine(t, "c", Starting, "ac/k")), "",
			"joins", false},
		{"a person overrules it", "a/k", b(Quorate, "ab/z"), "a", "joins", false},
		{"diverged", "ab/k ab/k/x", b(Quorate, "ab/k ab/k/y"), "", "changed independently", true},
		{"diverged further", "ab/k ab/k/x", b(Waiting, "ab/k ab/k/y ab/k"), "", "changed independently", true},
		{"a person chooses", "ab/k ab/k/x ab/k", b(Starting, "ab/k ab/k/y"), "b", "takes b", false},
		{"the other knows that it is out", "ab/k ab/k/x", outdated, "", "joins", false},
		{"a majority goes on", "abc/k abc/k/x",
			append(b(Waiting, "abc/k abc/k/y"), machine(t, "c", Starting, "abc/k abc/k/x")), "", "joins", false},
	} {
		s := hear(machine(t, "a", Starting, tc.own), tc.others...)
		s.choice = Choice{From: tc.choice, Overrule: tc.choice == "a"}
		v, got := s.decide(), "joins"
		if v.take != nil {
			got = "takes " + v.take.name
		} else if v.refusal != nil {
			got = v.refusal.Reason.Text
		}
		s.replies, s.evidence, s.choice = nil, v.refusal, Choice{}
		if lasting := s.decide().refusal != nil; !strings.Contains(got, tc.want) || lasting != tc.lasting {
			t.Errorf("%s: %s; lasting: %v", tc.name, got, lasting)
		}
		s.choice = Choice{From: "a", Overrule: true}
		if s.decide().refusal != nil {
			t.Errorf("%s: a person cannot let the node in", tc.name)
		}
	}
}

// TestJudge_RolledBack: node a starts, and remembers that the quorum disk has known a newer configuration.
func TestJudge_RolledBack(t *testing.T) {
	t.Parallel()
	fromB := Choice{From: "b", Overrule: true}
	for _, tc := range []struct {
		name, own, disk string
		// others has the past of each node that answers.
		others map[string]string
		choice Choice
		joins  bool
	}{
		{"both are back", "ab/k", "ab/k ab/k", map[string]string{"b": "ab/k"}, Choice{}, true},
		{"b is silent", "ab/k", "ab/k ab/k", nil, Choice{}, false},
		{"c is silent", "abc/k", "abc/k abc/k", map[string]string{"b": "abc/k"}, Choice{}, false},
		{"b has another file", "ab/k", "ab/k ab/k", map[string]string{"b": "ab/k/x"}, Choice{}, false},
		{"c has joined since", "ab/k", "ab/k abc/k", map[string]string{"b": "ab/k"}, Choice{}, false},
		{"b was replaced since", "ab/k", "ab/k ab/l", map[string]string{"b": "ab/k"}, Choice{}, false},
		{"the only node", "a/k", "a/k a/k", nil, Choice{}, false},
		{"a person at b overrules", "ab/k", "ab/k abc/l", map[string]string{"b": "ab/k"}, fromB, true},
		{"but b is silent", "abc/k", "abc/k abc/l", map[string]string{"c": "abc/k"}, fromB, false},
		{"a person only chooses b", "ab/k", "ab/k abc/l", map[string]string{"b": "ab/k"}, Choice{From: "b"}, false},
		{"a person elsewhere chooses a", "ab/k", "ab/k abc/l", nil, Choice{From: "a"}, false},
	} {
		var others []PeerState
		for name, past := range tc.others {
			others = append(others, machine(t, name, Starting, past))
		}
		s, newer := hear(machine(t, "a", Starting, tc.own), others...), machine(t, "b", Quorate, tc.disk)
		mark := newer.Own.Mark
		mark.Nodes = lineage.NodesOf(newer.conf)
		mark, _ = lineage.Decode(mark.Encode())
		s.evidence, s.choice = s.superseded("the quorum disk", mark), tc.choice
		if v := s.decide(); (v.refusal == nil) != tc.joins || s.rolledBack(mark) != (tc.joins && !tc.choice.Overrule) {
			t.Errorf("%s: %+v; rolled back: %v", tc.name, v, s.rolledBack(mark))
		}
	}
}

// TestAccountsFor: a heartbeat on the quorum disk must come from a node that answers, and that has started.
func TestAccountsFor(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		b       JoinState
		writers []int
		want    bool
	}{{Starting, nil, true}, {Starting, []int{2}, false}, {Waiting, []int{2}, true}, {Waiting, []int{1, 2}, false}} {
		s := hear(machine(t, "a", Starting, "ab/k"), machine(t, "b", tc.b, "ab/k"))
		if got := s.accountsFor(tc.writers); got != tc.want {
			t.Errorf("%+v: %v", tc, got)
		}
	}
}

// TestJudge_RemovedMajority: removed nodes do not talk each other back in.
func TestJudge_RemovedMajority(t *testing.T) {
	t.Parallel()
	a := machine(t, "a", Starting, "abc/k")
	s := hear(a, machine(t, "b", Waiting, "abc/k"))
	s.evidence = hear(a, machine(t, "c", Quorate, "abc/k c/l")).decide().refusal
	if s.decide().refusal == nil {
		t.Error("two removed nodes form a cluster")
	}
}

// TestJudge_OutdatedPeer: a node that is out of date does not spare another one the look at the quorum disk.
func TestJudge_OutdatedPeer(t *testing.T) {
	t.Parallel()
	a, b := machine(t, "a", Starting, "ab/k"), machine(t, "b", Starting, "ab/k")
	for _, outdated := range []bool{false, true} {
		b.Own.Outdated = outdated
		if v := hear(a, b).decide(); v.unanimous == outdated {
			t.Errorf("outdated: %v; verdict: %+v", outdated, v)
		}
	}
}

// TestJudge_OnlyTheKeyIsCopied: a node from before a join does not start alone once it has the new key.
func TestJudge_OnlyTheKeyIsCopied(t *testing.T) {
	t.Parallel()
	s := hear(machine(t, "a", Starting, "a/l"))
	s.evidence = hear(machine(t, "a", Starting, "a/k"), machine(t, "b", Quorate, "a/k ab/l")).decide().refusal
	if s.decide().refusal == nil {
		t.Error("it forms a cluster of one")
	}
}

// TestDiskSupersedes_WithoutHistory: the disk keeps out a node that has lost its record, but no new cluster.
func TestDiskSupersedes_WithoutHistory(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, own, disk string
		want            bool
	}{
		{"up to date", "ab/k ab/l", "ab/k ab/l", false},
		{"an old file", "ab/k", "ab/k ab/k", true},
		{"another file", "ab/k ab/k/x", "ab/k ab/k/y", true},
		{"removed", "ab/k", "ab/k b/l", true},
		{"an old file without a key", "ab/public", "ab/public ab/public", true},
		{"a new cluster", "ab/z", "ab/k ab/k", false},
		{"a new cluster without a key", "ab/public/x", "ab/public ab/k", false},
	} {
		a, disk := machine(t, "a", Starting, tc.own), machine(t, "b", Quorate, tc.disk).Own.Mark
		a = describe("a", a.conf, a.Keys, lineage.Record{})
		if got := DiskSupersedes(a.conf, disk, a.Own.Mark); got != tc.want {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
}

// TestHeeds: when node a, which has quorum alone, gives that up.
func TestHeeds(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, own, other string
		met, want        bool
	}{
		{"restored from before a join", "a/k", "a/k ab/k", false, true},
		{"removed", "ab/k", "ab/k b/l", false, true},
		{"split during a change of the key", "ab/k", "ab/k ab/l", true, false},
		{"the other can join", "ab/k", "ab/k ab/k", false, false},
		{"the other was removed", "ab/k a/l", "ab/k ab/k ab/m", false, false},
		{"a stranger", "ab/k", "ab/z b/y", false, false},
	} {
		a := machine(t, "a", Quorate, tc.own)
		r := hear(a, machine(t, "b", Quorate, tc.other)).replies[0]
		if got := a.heeds(r, map[cluster.NodeID]bool{2: tc.met}, 0); got != tc.want {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
}

// TestAnswer_RemovedNode: it gets no file, whether or not the key has changed, and the cluster notices it.
func TestAnswer_RemovedNode(t *testing.T) {
	t.Parallel()
	a := machine(t, "a", Starting, "ab/k")
	for past, removed := range map[string]bool{"ab/k b/k": true, "ab/k b/l": true, "ab/k ab/k": false} {
		b := machine(t, "b", Quorate, past)
		q, key, _ := b.open(a.Keys.Seal(a.Keys.Ask(a.Own, 0, 0)))
		m, ok := a.Keys.Open(b.answer(q, key))
		if _, noticed := b.outsider(q); !ok || (m.Data == nil) != removed || noticed != removed {
			t.Errorf("%s: the answer is %+v, %v; noticed: %v", past, m, ok, noticed)
		}
	}
}

// TestJudge_Versions: without histories, the versions decide.
func TestJudge_Versions(t *testing.T) {
	t.Parallel()
	m := func(node string, version int, s JoinState) Packet {
		mark := lineage.Mark{File: lineage.File{Version: uint32(version)}}
		return Packet{Node: node, Version: version, State: s, Mark: mark}
	}
	for _, tc := range []struct {
		name    string
		own     int
		answers []Packet
		from    string
		final   bool
	}{
		{"nobody yet", 1, nil, "", false},
		{"all agree", 1, []Packet{m("a", 1, Starting), m("b", 1, Waiting)}, "", true},
		{"one is missing", 1, []Packet{m("a", 1, Waiting)}, "", false},
		{"the cluster has a newer one", 1, []Packet{m("a", 3, Quorate)}, "a", true},
		{"the cluster has an older one", 4, []Packet{m("a", 3, Quorate)}, "a", true},
		{"the cluster has the same", 3, []Packet{m("a", 3, Quorate)}, "", true},
		{"the cluster counts, not who starts", 1, []Packet{m("a", 9, Starting), m("b", 2, Quorate)}, "b", true},
		{"the highest of those that start", 1, []Packet{m("a", 2, Starting), m("b", 3, Waiting)}, "b", false},
		{"others have an older one", 3, []Packet{m("a", 2, Starting), m("b", 3, Waiting)}, "", false},
	} {
		s := situation{own: m("own", tc.own, Starting), peers: 2}
		for _, a := range tc.answers {
			s.replies = append(s.replies, reply{Packet: a, name: a.Node, listed: true, trusted: true})
		}
		var best reply
		v := s.decide()
		if v.take != nil {
			best, s.own.Mark = *v.take, v.take.Mark
			v = s.decide()
		}
		final := v.final || v.unanimous
		if best.Node != tc.from || final != tc.final {
			t.Errorf("%s: from %q, final %v; want %q, %v", tc.name, best.Node, final, tc.from, tc.final)
		}
	}
}
