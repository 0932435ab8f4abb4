package clustersim_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster"
)

// group has replicas without an engine: the test decides about each view, and about
// whose messages come next.
type group struct {
	t    *testing.T
	all  []*member // by node id, from 1
	ring cluster.RingID
}

type member struct {
	*list
	r     *cluster.Replica
	self  cluster.Member
	sees  []int    // the nodes of its view
	out   [][]byte // sent, and not yet delivered
	ended bool     // it has left in order
}

// machine is a list, or a machine that is built on one.
type machine interface {
	cluster.Machine
	state() *list
}

func (l *list) state() *list { return l }

func lists(n int) (all []machine) {
	for range n {
		all = append(all, &list{})
	}
	return all
}

// speakers returns a machine for each pair of an oldest and a newest version.
func speakers(versions ...uint8) (all []machine) {
	for v := range slices.Chunk(versions, 2) {
		all = append(all, &speaker{oldest: v[0], newest: v[1]})
	}
	return all
}

// newGroup has a node for each machine. Those that are named have agreed on a state.
func newGroup(t *testing.T, machines []machine, nodes ...int) *group {
	t.Helper()
	g := &group{t: t, all: []*member{nil}}
	for i, m := range machines {
		self := cluster.Member{Node: cluster.NodeID(i + 1), Instance: 300}
		g.all = append(g.all, &member{list: m.state(), r: cluster.NewReplica(m, self), self: self})
	}
	g.newRing(nodes...)
	g.settle()
	return g
}

func (g *group) step(id int, ev cluster.Event) {
	g.t.Helper()
	send, err := g.all[id].r.Step(ev)
	if err != nil {
		g.t.Fatalf("node %d: %v", id, err)
	}
	g.all[id].out = append(g.all[id].out, send...)
}

// newRing gives some nodes a view of each other in a new ring.
func (g *group) newRing(nodes ...int) {
	g.t.Helper()
	g.ring = cluster.RingID{Node: cluster.NodeID(nodes[0]), Seq: g.ring.Seq + 4}
	g.view(nodes...)
}

// view gives some nodes a view of each other in the last ring.
func (g *group) view(nodes ...int) {
	g.t.Helper()
	for _, id := range nodes {
		g.step(id, g.viewOf(id, nodes...))
	}
	for _, id := range nodes {
		g.all[id].sees = nodes
	}
}

func (g *group) viewOf(id int, nodes ...int) cluster.View {
	v, before := cluster.View{Ring: g.ring}, g.all[id].sees
	for i, m := range g.all {
		is, was := slices.Contains(nodes, i), slices.Contains(before, i)
		if is {
			v.Members = append(v.Members, m.self)
		}
		switch {
		case is && m.sees == nil:
			v.Joined = append(v.Joined, cluster.Change{Member: m.self, Reason: cluster.Joined})
		case is && !was && before != nil:
			v.Joined = append(v.Joined, cluster.Change{Member: m.self, Reason: cluster.Merged})
		case was && !is && m.ended:
			v.Left = append(v.Left, cluster.Change{Member: m.self, Reason: cluster.Left})
		case was && !is:
			v.Left = append(v.Left, cluster.Change{Member: m.self, Reason: cluster.Failed})
		}
	}
	return v
}

// leave takes a node out of its view in order.
func (g *group) leave(id int) {
	g.t.Helper()
	m := g.all[id]
	m.ended, m.out = true, nil
	g.view(slices.DeleteFunc(slices.Clone(m.sees), func(n int) bool { return n == id })...)
}

func (g *group) send(id int, b []byte) { g.all[id].out = append(g.all[id].out, b) }

func (g *group) say(id int, text string) { g.send(id, g.all[id].r.Command([]byte(text))) }

func (g *group) ask(id int) { g.send(id, g.all[id].r.Compare()) }

// next delivers one message of each of some nodes.
func (g *group) next(nodes ...int) {
	g.t.Helper()
	for _, id := range nodes {
		m := g.all[id]
		ev := cluster.Message{From: m.self, Payload: m.out[0]}
		m.out = m.out[1:]
		for _, to := range m.sees {
			g.step(to, ev)
		}
	}
}

// flush delivers what some nodes have sent so far, node by node.
func (g *group) flush(nodes ...int) {
	g.t.Helper()
	var order []int
	for _, id := range nodes {
		order = append(order, slices.Repeat([]int{id}, len(g.all[id].out))...)
	}
	g.next(order...)
}

// senders are the nodes with messages under way.
func (g *group) senders() (nodes []int) {
	for i, m := range g.all[1:] {
		if len(m.out) > 0 {
			nodes = append(nodes, i+1)
		}
	}
	return nodes
}

func (g *group) settle() {
	g.t.Helper()
	for len(g.senders()) > 0 {
		g.flush(g.senders()...)
	}
}

// want checks that some nodes are current in the end, and have these commands.
func (g *group) want(commands string, nodes ...int) {
	g.t.Helper()
	g.settle()
	for _, id := range nodes {
		if m := g.all[id]; !m.current || !m.r.Current() || strings.Join(m.all, " ") != commands {
			g.t.Errorf("node %d has %q, current %v; want %q", id, m.all, m.current, commands)
		}
	}
}

// each returns a figure of each node.
func (g *group) each(figure func(*member) int) string {
	var all []int
	for _, m := range g.all[1:] {
		all = append(all, figure(m))
	}
	return strings.Trim(fmt.Sprint(all), "[]")
}

func snapshots(m *member) int { return m.snapshots }
func drops(m *member) int     { return len(m.dropped) }
func voids(m *member) int     { return m.voids }

// After a partition, the history counts that was last known to be quorate, then that of more members, then that of
// the lowest one. The others are told that theirs is void.
func TestReplica_WhichHistoryCounts(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name        string
		a, b        []int // the parts; the ring of b is newer
		quorate     []int // the nodes that hear of quorum in their part
		early       []int // those that hear of quorum in the common ring before its view
		want, voids string
	}{
		{"the lowest member", []int{1, 4}, []int{2, 3}, nil, nil, "1:a", "0 1 1 0"},
		{"more members", []int{1}, []int{2, 3, 4}, nil, nil, "2:b", "1 0 0 0"},
		{"quorum", []int{4}, []int{1, 2, 3}, []int{4}, nil, "4:a", "1 1 1 0"},
		{"the later quorum", []int{1, 2, 3}, []int{4}, []int{1, 2, 3, 4}, nil, "4:b", "1 1 1 0"},
		{"quorum that one member knows of", []int{1, 2}, []int{3, 4}, []int{4}, nil, "3:b", "1 1 0 0"},
		{"the common ring proves nothing", []int{1, 2, 3}, []int{4}, []int{4}, []int{1}, "4:b", "1 1 1 0"},
		{"and hides nothing", []int{1, 2, 3}, []int{4}, []int{4}, []int{4}, "4:b", "1 1 1 0"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			all := []int{1, 2, 3, 4}
			g := newGroup(t, lists(4), all...)
			for _, id := range all {
				g.step(id, cluster.Quorum{Ring: g.ring, Quorate: true})
			}
			for i, part := range [][]int{tc.a, tc.b} {
				g.newRing(part...)
				for _, id := range part {
					g.step(id, cluster.Quorum{Ring: g.ring, Quorate: slices.Contains(tc.quorate, id)})
				}
				g.say(part[0], "ab"[i:i+1])
				g.settle()
			}
			for _, id := range slices.Repeat(tc.early, 40) { // however often
				g.step(id, cluster.Quorum{Ring: cluster.RingID{Node: 1, Seq: g.ring.Seq + 4}, Quorate: true})
			}
			g.newRing(all...)
			g.flush(all...)
			if fmt.Sprint(g.senders()) != "["+tc.want[:1]+"]" {
				t.Errorf("%v send the state, want the lowest member that has it", g.senders())
			}
			g.want(tc.want, all...)
			if g.each(voids) != tc.voids {
				t.Errorf("states became void: %s, want %s", g.each(voids), tc.voids)
			}
		})
	}
}

// A partition is one also if a process leaves in order in the same view.
func TestReplica_FailureBesideALeave(t *testing.T) {
	t.Parallel()
	g := newGroup(t, lists(3), 1, 2, 3)
	g.all[3].ended = true
	g.newRing(1)
	g.newRing(2)
	g.say(1, "a")
	g.settle()
	g.newRing(1, 2)
	g.want("1:a", 1, 2)
}

// No command of a node that was cut off gets into the state that counts, whenever it arrives.
func TestReplica_CommandOfAVoidState(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		merge func(g *group, old []byte) // old is from before the partition
		drops string
	}{
		// Node 3 still has its own state then, and applies the command to that.
		{"before the agreement", func(g *group, old []byte) { g.send(3, old); g.newRing(1, 2, 3) }, "0 0 0"},
		{"after it", func(g *group, old []byte) { g.newRing(1, 2, 3); g.send(3, old) }, "0 0 1"},
		{"from the time alone", func(g *group, _ []byte) { g.newRing(1, 2, 3); g.say(3, "x") }, "0 0 1"},
		{"in a second agreement", func(g *group, _ []byte) {
			g.newRing(1, 2, 3)
			g.flush(1, 2, 3)
			g.say(3, "x")
			g.leave(2)
		}, "0 0 1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, lists(3), 1, 2, 3)
			old := g.all[3].r.Command([]byte("x"))
			g.newRing(1, 2)
			g.newRing(3)
			tc.merge(g, old)
			g.want("", 1, 3)
			if g.each(drops) != tc.drops {
				t.Errorf("commands came back: %s, want %s", g.each(drops), tc.drops)
			}
		})
	}
}

// The members go on while another one joins: none of their commands is lost. Only the
// lowest one sends the state, and only if somebody needs it.
func TestReplica_Join(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 100)
	g := newGroup(t, lists(4), 1)
	g.view(1, 2)
	g.settle()
	g.view(1, 2, 3)
	g.say(2, long)
	g.say(2, "")
	g.flush(1, 3, 2)
	g.want("2:"+long+" 2:", 1, 2, 3)
	g.view(1, 2, 3, 4)
	g.leave(4)
	g.want("2:"+long+" 2:", 1, 2, 3)
	if g.each(snapshots) != "2 0 0 0" {
		t.Errorf("snapshots: %s", g.each(snapshots))
	}
	g = newGroup(t, lists(3), 1, 2, 3)
	if g.each(snapshots) != "1 0 0" {
		t.Errorf("snapshots of members that start together: %s", g.each(snapshots))
	}
}

// A view in the middle of an agreement or of a transfer starts it again.
func TestReplica_Interrupted(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(g *group){
		"the donor leaves before its hello":    func(g *group) { g.flush(2, 3); g.leave(1) },
		"the donor leaves before its snapshot": func(g *group) { g.flush(1, 2, 3); g.leave(1) },
		"a process comes and goes":             func(g *group) { g.view(1, 2, 3, 4); g.leave(4) },
		"hellos of the view before are late": func(g *group) {
			g.leave(1)
			g.next(2, 3)
			if g.all[2].snapshots > 0 {
				g.t.Error("they were counted")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, lists(4), 1, 2)
			g.say(1, "a")
			g.settle()
			g.view(1, 2, 3)
			interrupt(g)
			g.want("1:a", 2, 3)
		})
	}
}

// A command that has waited for a snapshot which never came is part of the next snapshot, and is not applied again.
func TestReplica_InterruptedWithAHeldCommand(t *testing.T) {
	t.Parallel()
	g := newGroup(t, lists(3), 1, 2)
	g.view(1, 2, 3)
	g.flush(1, 2, 3)
	g.say(2, "a")
	g.flush(2)
	g.leave(1)
	g.want("2:a", 2, 3)
}

// A member whose history has lost is not current until it has the other one, even if the engine has reported the
// winner as a new member, and not as the other side of a split.
func TestReplica_LosesToAJoiner(t *testing.T) {
	t.Parallel()
	g := newGroup(t, lists(2), 1)
	g.say(1, "a")
	g.newRing(2)
	g.settle()
	g.all[1].sees = nil // This makes it a new member.
	g.newRing(1, 2)
	g.flush(1, 2)
	if g.all[2].r.Current() {
		t.Error("node 2 is current before the snapshot")
	}
	g.want("1:a", 1, 2)
}

// A member that leaves decides nothing more. The others go on without a word, even if
// their state is fresh.
func TestReplica_Leave(t *testing.T) {
	t.Parallel()
	for _, machines := range [][]machine{{&fresh{}, &fresh{}}, speakers(1, 2, 1, 2)} {
		g := newGroup(t, machines, 1, 2)
		g.leave(2)
		g.step(2, g.viewOf(2, 1))
		if m := g.all[2]; m.current || m.r.Current() || len(g.senders()) > 0 {
			t.Errorf("%T: the one that left is current: %v; %v send", machines[0], m.current, g.senders())
		}
		g.want("", 1)
	}
}

// Nothing is decided on a transitional view, not even the version.
func TestReplica_Transitional(t *testing.T) {
	t.Parallel()
	machines := speakers(1, 2, 1, 1)
	g := newGroup(t, machines, 1, 2)
	v := g.viewOf(1, 1)
	v.Transitional = true
	g.step(1, v)
	if m := machines[0].(*speaker); m.current || m.agreed.Version != 1 {
		t.Errorf("current %v, %+v", m.current, m.agreed)
	}
}

// Replicas keep only the end of a long history. Old and new members can use it.
func TestReplica_LongHistory(t *testing.T) {
	t.Parallel()
	const n = 70
	g := newGroup(t, lists(n), 1)
	g.view(1, 2)
	g.settle()
	var want []string
	for id := 3; id <= n; id++ {
		g.view(1, 2, id)
		g.settle()
		g.say(2, "a")
		g.say(id, "b")
		want = append(want, "2:a", fmt.Sprint(id, ":b"))
		g.want(strings.Join(want, " "), 1, 2, id)
		g.leave(id)
	}
}

// Several releases work together, so each must make the same sums of views
// and histories. These bytes must not change.
func TestReplica_Wire(t *testing.T) {
	t.Parallel()
	g := newGroup(t, lists(4), 1, 2, 3)
	g.leave(3)
	g.step(1, cluster.Quorum{Ring: g.ring, Quorate: true})
	g.newRing(1)
	g.view(1, 4)
	hello := g.all[1].out[0]
	g.flush(1, 4)
	got := fmt.Sprintf("%x\n%x\n%x", hello, g.all[1].out[0], g.all[1].r.Command([]byte("a")))
	const want = "687e0790420003014502000000000000000400000000000000081b5ad3699e01fad2\n" +
		"73000000000000000000000003" + "00000000000000046fa6946e1b2e2b07" + "00000000000000081b5ad3699e01fad2" +
		"0000000000000008db7240ae241dcfef" + "00000002" + "000000010000012c0000000000000000" +
		"000000040000012c0000000000000002" +
		"6e756c6c\n" +
		"630000000000000008db7240ae241dcfef61"
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("hello, snapshot and command (-want +got):\n%s", diff)
	}
}

// A snapshot that is damaged, or does not come from the donor, is not taken.
func TestReplica_BadSnapshots(t *testing.T) {
	t.Parallel()
	try := func(from int, change func(b []byte) []byte) (taken bool, err error) {
		g := newGroup(t, lists(2), 1)
		g.view(1, 2)
		g.flush(1, 2)
		b := g.all[1].out[0]
		_, err = g.all[2].r.Step(cluster.Message{From: g.all[from].self, Payload: change(b[:len(b)-len("null")])})
		return g.all[2].current, err
	}
	// The state of the machine is cut off. Two eras and two members are left.
	const size = 1 + 8 + 4 + 2*16 + 4 + 2*16
	for n := 1; n <= size; n++ {
		taken, err := try(1, func(b []byte) []byte { return b[:n:n] })
		if taken != (n == size) || errors.Is(err, cluster.ErrBadFrame) == taken {
			t.Errorf("%d bytes: taken %v, %v", n, taken, err)
		}
	}
	for _, eras := range []uint32{0, 33} {
		taken, err := try(1, func(b []byte) []byte {
			return append(binary.BigEndian.AppendUint32(b[:9], eras), make([]byte, 600)...)
		})
		if taken || !errors.Is(err, cluster.ErrBadFrame) {
			t.Errorf("%d eras: taken %v, %v", eras, taken, err)
		}
	}
	if taken, err := try(2, slices.Clip); taken || err != nil {
		t.Errorf("of another member: taken %v, %v", taken, err)
	}
}

// committer is a list whose commands cannot be taken back.
type committer struct {
	list
	ago time.Duration
}

func (c *committer) Committed(cluster.View) (time.Duration, bool) { return c.ago, len(c.all) > 0 }

// A part that has acted counts before one that was quorate later.
func TestReplica_Committed(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []machine{&committer{}, &committer{}}, 1, 2)
	g.newRing(2)
	g.settle()
	g.say(2, "a")
	g.settle()
	g.newRing(1)
	g.step(1, cluster.Quorum{Ring: g.ring, Quorate: true})
	g.settle()
	g.newRing(1, 2)
	g.want("2:a", 1, 2)
}

// Of two parts that have acted, the one that did so later counts.
func TestReplica_BothCommitted(t *testing.T) {
	t.Parallel()
	g := newGroup(t, []machine{&committer{ago: time.Minute}, &committer{ago: time.Second}}, 1, 2)
	for id := 1; id <= 2; id++ {
		g.newRing(id)
		g.say(id, "a")
		g.settle()
	}
	g.newRing(1, 2)
	g.want("2:a", 1, 2)
}
