// Package enginetest has the tests that every cluster.Engine passes: agreed
// order, agreement on views, state transfer, nothing from a member after its
// departure, quorum. An engine's package gives a Factory and calls Run.
package enginetest

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster"
)

// Options say what cluster a test needs.
type Options struct {
	Nodes   int // with the ids 1, 2, ... and one vote each
	TwoNode bool
}

// Cluster is what a Factory makes: a cluster whose nodes are all up and in one
// ring. Faults that an engine cannot have are nil, and the tests that need them
// do not exist for it.
type Cluster struct {
	// Open returns an engine of a new process on a node.
	Open func(cluster.NodeID) (cluster.Engine, error)
	// Until lets time pass until done says so, and fails the test after a limit.
	Until func(what string, done func() bool)
	// End ends the process that holds an engine, without a word.
	End func(cluster.Engine)
	// Kill ends a node's engine without a word, Stop in order; Start brings it
	// back, and returns when it can be opened.
	Kill, Stop, Start func(cluster.NodeID)
	// Freeze pauses a node's engine for longer than the others wait for it.
	Freeze, Thaw func(cluster.NodeID)
	// Cut takes a node off the network for as long; Heal puts it back.
	Cut, Heal func(cluster.NodeID)
	// Messages is how many messages each node sends to compare the orders; 0
	// means 5,000, sent by all nodes at a time.
	Messages int
}

// Factory makes a cluster for one test, and takes it down at its end. With 0
// nodes it only says which faults there are.
type Factory func(t *testing.T, o Options) *Cluster

// Run runs all tests on an engine.
func Run(t *testing.T, parallel bool, f Factory) {
	can := f(t, Options{}) // This starts no node, and only shows which faults the engine supports.
	for _, tc := range []struct {
		name     string
		o        Options
		possible bool
		run      func(t *testing.T, c *Cluster)
	}{
		{"AgreedOrder", Options{Nodes: 3}, true, agreedOrder},
		{"BigMessages", Options{Nodes: 2}, true, bigMessages},
		{"JoinAndLeave", Options{Nodes: 3}, true, joinAndLeave},
		{"ProcessDies", Options{Nodes: 2}, true, processDies},
		{"Watch", Options{Nodes: 2}, true, watchOnly},
		{"Status", Options{Nodes: 3}, true, status},
		{"Errors", Options{Nodes: 1}, true, misuse},
		{"StateTransfer", Options{Nodes: 3}, true, stateTransfer},
		{"NodeFails", Options{Nodes: 3}, can.Kill != nil, nodeFails},
		{"NodeFailsUnderLoad", Options{Nodes: 3}, can.Kill != nil, failsUnderLoad},
		{"NodeStops", Options{Nodes: 3}, can.Stop != nil, nodeStops},
		{"QuorumLost", Options{Nodes: 3}, can.Kill != nil, quorumLost},
		{"TwoNode", Options{Nodes: 2, TwoNode: true}, can.Kill != nil, twoNode},
		{"Frozen", Options{Nodes: 3}, can.Freeze != nil, frozen},
		{"Partition", Options{Nodes: 3}, can.Cut != nil, partition},
	} {
		if !tc.possible {
			continue
		}
		t.Run(tc.name, func(t *testing.T) {
			if parallel {
				t.Parallel()
			}
			tc.run(t, f(t, tc.o))
		})
	}
}

// recorder writes down what a member of a group sees. Its methods are safe for
// concurrent use.
type recorder struct {
	t      *testing.T
	name   string
	engine cluster.Engine
	group  cluster.Group
	// hook gets each event while mu is held. It may be nil.
	hook func(cluster.Event)

	mu  sync.Mutex
	log []cluster.Event
	// received has the messages of log. Waits count them after each step of a simulation.
	received []cluster.Message
}

// engine opens the engine of a new process on a node, until the test ends.
func (c *Cluster) engine(t *testing.T, id cluster.NodeID) cluster.Engine {
	t.Helper()
	e, err := c.Open(id)
	if err != nil {
		t.Fatalf("open node %d: %v", id, err)
	}
	t.Cleanup(func() { e.Close() })
	return e
}

// joinThree joins a group on nodes 1 to 3 and waits until they see each other.
func (c *Cluster) joinThree(t *testing.T, group string) []*recorder {
	t.Helper()
	all := []*recorder{c.open(t, 1, group), c.open(t, 2, group), c.open(t, 3, group)}
	c.awaitMembers(3, all...)
	return all
}

// open joins a group on a node through a new process.
func (c *Cluster) open(t *testing.T, id cluster.NodeID, group string) *recorder {
	t.Helper()
	r := &recorder{}
	c.join(t, r, id, group)
	return r
}

// join fills a recorder, which may have a hook, and joins with it. Events can
// come before join returns.
func (c *Cluster) join(t *testing.T, r *recorder, id cluster.NodeID, group string) {
	t.Helper()
	e := c.engine(t, id)
	if got := e.Local().ID; got != id {
		t.Fatalf("local node %d, want %d", got, id)
	}
	r.t, r.name, r.engine = t, fmt.Sprintf("node %d", id), e
	r.mu.Lock() // group is set before the first event is looked at
	g, err := e.Join(group, r.deliver)
	r.group = g
	r.mu.Unlock()
	if err != nil {
		t.Fatalf("join on node %d: %v", id, err)
	}
}

func (r *recorder) deliver(ev cluster.Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := ev
	if m, is := ev.(cluster.Message); is && len(m.Payload) > maxKept {
		m.Payload = digest(m.Payload)
		kept = m
	}
	r.log = append(r.log, kept)
	if m, is := kept.(cluster.Message); is {
		r.received = append(r.received, m)
	}
	if r.hook != nil {
		r.hook(ev)
	}
}

// maxKept is the size of the largest payload that is recorded as it is.
const maxKept = 4096

// digest stands for a big payload: its length and its checksum.
func digest(payload []byte) []byte {
	return fmt.Appendf(nil, "%d bytes, CRC %x", len(payload), crc32.ChecksumIEEE(payload))
}

// events returns the events so far. The caller must not change them.
func (r *recorder) events() []cluster.Event {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.log)
}

// messages is like events, but returns only the messages.
func (r *recorder) messages() []cluster.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clip(r.received)
}

// view is the last one.
func (r *recorder) view() (last cluster.View) {
	for _, ev := range r.events() {
		if v, is := ev.(cluster.View); is {
			last = v
		}
	}
	return last
}

// lost reports whether the last event is Lost.
func (r *recorder) lost() bool {
	all := r.events()
	if len(all) == 0 {
		return false
	}
	_, is := all[len(all)-1].(cluster.Lost)
	return is
}

func (r *recorder) send(payload []byte) {
	r.t.Helper()
	if err := r.group.Send(payload); err != nil {
		r.t.Errorf("%s: send: %v", r.name, err)
	}
}

// awaitMembers waits until the view of all recorders has n members.
func (c *Cluster) awaitMembers(n int, all ...*recorder) {
	c.Until(fmt.Sprintf("a view of %d members", n), func() bool {
		for _, r := range all {
			if v := r.view(); len(v.Members) != n || v.Transitional {
				return false
			}
		}
		return true
	})
}

// awaitMessages waits until all have n messages.
func (c *Cluster) awaitMessages(n int, all ...*recorder) {
	c.Until(fmt.Sprintf("%d messages", n), func() bool {
		return !slices.ContainsFunc(all, func(r *recorder) bool { return len(r.messages()) < n })
	})
}

// segment is what came between a view and the next.
type segment struct {
	key, next string // These name the two views. next is "" for the last segment.
	messages  []string
}

// key names a view alike on all its members. It leaves out the changes Failed and Merged, because the sides of a merge
// see different ones for the same view.
func key(v cluster.View) string {
	k := fmt.Sprintf("%v %v", v.Ring, v.Members)
	for _, c := range slices.Concat(v.Joined, v.Left) {
		if slices.Contains([]cluster.Reason{cluster.Joined, cluster.Left, cluster.Died}, c.Reason) {
			k += fmt.Sprintf(" %v", c)
		}
	}
	return k
}

// check fails the test if what was recorded breaks a promise of the engine: first for each member, then for each pair.
func check(t *testing.T, all ...*recorder) {
	t.Helper()
	segments := make([][]segment, len(all))
	for i, r := range all {
		segments[i] = checkEvents(t, r)
	}
	for i := range all {
		for j := range i {
			agree(t, all[i].name, all[j].name, segments[i], segments[j])
		}
	}
}

// checkEvents checks the events of one member, which must begin with a view. It returns them as segments.
func checkEvents(t *testing.T, r *recorder) (segments []segment) {
	t.Helper()
	var prev cluster.View
	lost := false
	for n, ev := range r.events() {
		if lost {
			t.Errorf("%s: event %d after Lost: %T", r.name, n, ev)
		}
		switch ev := ev.(type) {
		case cluster.Lost:
			lost = true
		case cluster.Message:
			if !prev.Has(ev.From) {
				t.Errorf("%s: message %q of %v, not a member of %v", r.name, ev.Payload, ev.From, prev.Members)
			}
			s := &segments[len(segments)-1]
			s.messages = append(s.messages, fmt.Sprintf("%v %x", ev.From, ev.Payload))
		case cluster.View:
			checkView(t, r, prev, ev)
			if len(segments) > 0 {
				segments[len(segments)-1].next = key(ev)
			}
			segments = append(segments, segment{key: key(ev)})
			prev = ev
		}
	}
	return segments
}

// checkView checks that a view follows from the previous one, which is the zero View if there was none.
func checkView(t *testing.T, r *recorder, prev, v cluster.View) {
	t.Helper()
	isFirst := prev.Group == ""
	want := slices.Clone(prev.Members)
	for _, c := range v.Left {
		at := slices.Index(want, c.Member)
		switch {
		case at >= 0:
			want = slices.Delete(want, at, at+1)
		case !isFirst:
			t.Errorf("%s: %v left without being there", r.name, c.Member)
		}
	}
	for _, c := range v.Joined {
		want = append(want, c.Member)
	}
	slices.SortFunc(want, cluster.Member.Compare)
	// The first view also has the members that were there before, without listing them as joined.
	if !isFirst && !slices.Equal(want, v.Members) {
		t.Errorf("%s: view %v after %v with joined %v, left %v", r.name, v.Members, prev.Members, v.Joined, v.Left)
	}
	if !slices.IsSortedFunc(v.Members, cluster.Member.Compare) {
		t.Errorf("%s: view not sorted: %v", r.name, v.Members)
	}
	isSelf := func(c cluster.Change) bool { return c.Member == r.group.Self() }
	if isFirst && !slices.ContainsFunc(v.Joined, isSelf) {
		t.Errorf("%s: first view without the own join: %+v", r.name, v)
	}
	if v.Ring.Seq < prev.Ring.Seq {
		t.Errorf("%s: ring %v after %v", r.name, v.Ring, prev.Ring)
	}
}

// agree compares what two members saw while they were members together.
func agree(t *testing.T, a, b string, sa, sb []segment) {
	t.Helper()
	for _, x := range sa {
		for _, y := range sb {
			if x.key != y.key {
				continue
			}
			if x.next == y.next && x.next != "" {
				if !slices.Equal(x.messages, y.messages) {
					t.Errorf("%s and %s went from view %s to %s with different messages:\n%s",
						a, b, x.key, x.next, cmp.Diff(x.messages, y.messages))
				}
				continue
			}
			// One went elsewhere (or the test ended): what both have is in the
			// same order.
			n := min(len(x.messages), len(y.messages))
			if !slices.Equal(x.messages[:n], y.messages[:n]) {
				t.Errorf("%s and %s saw different messages in view %s:\n%s",
					a, b, x.key, cmp.Diff(x.messages[:n], y.messages[:n]))
			}
		}
	}
}

func agreedOrder(t *testing.T, c *Cluster) {
	each := c.Messages
	if each == 0 {
		each = 5000
	}
	all := c.joinThree(t, "haobox:order")
	var wg sync.WaitGroup
	for i, r := range all {
		send := func() {
			for k := range each {
				msg := binary.BigEndian.AppendUint32(nil, uint32(k))
				r.send(append(msg, bytes.Repeat([]byte{byte(i)}, k%700)...)) // The filler only varies the size.
			}
		}
		if c.Messages != 0 {
			send() // one goroutine only, in virtual time
		} else {
			wg.Go(send)
		}
	}
	wg.Wait()
	c.awaitMessages(3*each, all...)
	next := map[cluster.NodeID]uint32{}
	for _, m := range all[0].messages() {
		if k := binary.BigEndian.Uint32(m.Payload); k != next[m.From.Node] {
			t.Fatalf("message %d of node %d, want %d", k, m.From.Node, next[m.From.Node])
		}
		next[m.From.Node]++
	}
	check(t, all...)
}

func bigMessages(t *testing.T, c *Cluster) {
	a, b := c.open(t, 1, "haobox:big"), c.open(t, 2, "haobox:big")
	c.awaitMembers(2, a, b)
	var want []string
	for i, size := range []int{0, 1, 1 << 20, 5_000_000, 1} {
		msg := bytes.Repeat([]byte{byte(i + 1)}, size)
		if size <= maxKept {
			want = append(want, string(msg))
		} else {
			want = append(want, string(digest(msg)))
		}
		a.send(msg)
	}
	c.awaitMessages(len(want), a, b)
	for _, r := range []*recorder{a, b} {
		var got []string
		for _, m := range r.messages() {
			got = append(got, string(m.Payload))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", r.name, diff)
		}
	}
	if err := a.group.Send(make([]byte, cluster.MaxMessage+1)); err == nil {
		t.Error("a message beyond the limit was taken")
	}
	check(t, a, b)
}

// reasons are why the members of a change are in it.
func reasons(all []cluster.Change) string {
	s := ""
	for _, c := range all {
		s += fmt.Sprintf("%d %v,", c.Node, c.Reason)
	}
	return s
}

func wantReasons(t *testing.T, all []cluster.Change, want string) {
	t.Helper()
	if got := reasons(all); got != want {
		t.Errorf("changes %q, want %q", got, want)
	}
}

func joinAndLeave(t *testing.T, c *Cluster) {
	a := c.open(t, 1, "haobox:come")
	c.awaitMembers(1, a)
	other := c.open(t, 2, "haobox:other")
	b := c.open(t, 2, "haobox:come")
	c.awaitMembers(2, a, b)
	d := c.open(t, 3, "haobox:come")
	c.awaitMembers(3, a, b, d)
	wantReasons(t, a.view().Joined, "3 joined,")
	b.send([]byte("last words"))
	if err := b.group.Leave(); err != nil {
		t.Fatal(err)
	}
	c.awaitMembers(2, a, d)
	wantReasons(t, a.view().Left, "2 left,")
	c.Until("the leaver's last view", func() bool { return len(b.view().Left) == 1 && !b.view().Has(b.group.Self()) })
	if err := b.group.Send([]byte("late")); err == nil {
		t.Error("a message after Leave was taken")
	}
	// A second join on the same engine must make a new member.
	again := &recorder{t: t, name: "node 2 again", engine: b.engine}
	g, err := b.engine.Join("haobox:come", again.deliver)
	if err != nil {
		t.Fatal(err)
	}
	again.mu.Lock()
	again.group = g
	again.mu.Unlock()
	c.awaitMembers(3, a, d, again)
	if g.Self() == b.group.Self() {
		t.Error("two lives with the same name")
	}
	d.engine.Close()
	c.awaitMembers(2, a, again)
	if got := reasons(a.view().Left); got != "3 left," && got != "3 died," {
		t.Errorf("closed engine: left %q", got)
	}
	if n := len(other.view().Members); n != 1 {
		t.Errorf("another group has %d members", n)
	}
	check(t, a, b, d, again)
}

func processDies(t *testing.T, c *Cluster) {
	a, b := c.open(t, 1, "haobox:die"), c.open(t, 2, "haobox:die")
	c.awaitMembers(2, a, b)
	c.End(b.engine)
	c.awaitMembers(1, a)
	wantReasons(t, a.view().Left, "2 died,")
	a.send([]byte("alone"))
	c.awaitMessages(1, a)
	check(t, a)
}

// watcher writes down membership and quorum.
type watcher struct {
	mu   sync.Mutex
	log  []cluster.Event
	stop func()
}

func (c *Cluster) watch(t *testing.T, e cluster.Engine) *watcher {
	t.Helper()
	w := &watcher{}
	stop, err := e.Watch(func(ev cluster.Event) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.log = append(w.log, ev)
	})
	if err != nil {
		t.Fatal(err)
	}
	w.stop = stop
	return w
}

// state is the last membership and quorum, valid when their rings agree.
func (w *watcher) state() (m cluster.Membership, q cluster.Quorum, lost bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, ev := range w.log {
		switch ev := ev.(type) {
		case cluster.Membership:
			m = ev
		case cluster.Quorum:
			q = ev
		case cluster.Lost:
			lost = true
		}
	}
	return m, q, lost
}

// awaitQuorum waits for a membership of n with quorum as of the same ring.
func (c *Cluster) awaitQuorum(n int, quorate bool, all ...*watcher) {
	c.Until(fmt.Sprintf("%d members, quorate %v", n, quorate), func() bool {
		for _, w := range all {
			m, q, _ := w.state()
			if len(m.Members) != n || q != (cluster.Quorum{Ring: m.Ring, Quorate: quorate}) {
				return false
			}
		}
		return true
	})
}

// votes is the part of a cluster.Status that is about quorum.
type votes struct {
	Total, Expected, Needed int
	Quorate, TwoNode        bool
}

func wantVotes(t *testing.T, st cluster.Status, want votes) {
	t.Helper()
	got := votes{Total: st.Total, Expected: st.Expected, Needed: st.Needed, Quorate: st.Quorate, TwoNode: st.TwoNode}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("votes (-want +got):\n%s", diff)
	}
}

// checkNode checks the node with an id in a status of a ring.
func checkNode(t *testing.T, n cluster.NodeStatus, id cluster.NodeID, ring cluster.RingID, member bool) {
	t.Helper()
	asConfigured := n.ID == id && n.Name != "" && n.Votes == 1
	if !asConfigured || member != (n.State == cluster.NodeMember) {
		t.Errorf("node %+v", n)
	}
	onlyMembersJoined := member != n.JoinedAt.IsZero() && member == (n.Incarnation != 0)
	if !onlyMembersJoined || n.Incarnation > ring.Seq {
		t.Errorf("ring %v: node %d joined with %d at %v", ring, n.ID, n.Incarnation, n.JoinedAt)
	}
}

func watchOnly(t *testing.T, c *Cluster) {
	e := c.engine(t, 1)
	w := c.watch(t, e)
	c.awaitQuorum(2, true, w)
	st, err := e.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	m, _, _ := w.state()
	wantVotes(t, st, votes{Total: 2, Expected: 2, Needed: 2, Quorate: true})
	if st.Local != 1 || st.Ring != m.Ring {
		t.Errorf("status %+v, ring %v", st, m.Ring)
	}
	if diff := cmp.Diff([]cluster.NodeID{1, 2}, st.Members()); diff != "" {
		t.Errorf("members (-want +got):\n%s", diff)
	}
	w.stop()
	if err := e.Close(); err != nil {
		t.Error(err)
	}
	if _, _, lost := w.state(); lost {
		t.Error("Lost after stop and Close")
	}
}

// status checks that what commands show is complete for members, and for a failed node.
func status(t *testing.T, c *Cluster) {
	e := c.engine(t, 2)
	w := c.watch(t, e)
	c.awaitQuorum(3, true, w)
	look := func(members int) (st cluster.Status) {
		t.Helper()
		c.Until(fmt.Sprintf("a status with %d members", members), func() bool {
			var err error
			if st, err = e.Status(t.Context()); err != nil {
				t.Fatal(err)
			}
			return len(st.Members()) == members && st.Total == members
		})
		m, q, _ := w.state()
		wantVotes(t, st, votes{Total: members, Expected: 3, Needed: 2, Quorate: q.Quorate})
		identified := st.Engine != "" && st.Cluster != "" && st.Local == 2
		hasDevice := st.DeviceName != "" || st.DeviceVotes != 0
		if !identified || hasDevice {
			t.Errorf("status %+v", st)
		}
		if st.Ring != m.Ring {
			t.Errorf("ring %v, the watch says %v", st.Ring, m.Ring)
		}
		if len(st.Nodes) != 3 {
			t.Fatalf("nodes %+v", st.Nodes)
		}
		for i, n := range st.Nodes {
			checkNode(t, n, cluster.NodeID(i+1), st.Ring, slices.Contains(m.Members, n.ID))
		}
		return st
	}
	before := look(3)
	if c.Kill == nil {
		return
	}
	c.Kill(3)
	c.awaitQuorum(2, true, w)
	if st := look(2); st.Nodes[0].Incarnation != before.Nodes[0].Incarnation || st.Nodes[2].State != cluster.NodeDead {
		t.Errorf("after a failure: %+v", st.Nodes)
	}
	c.Start(3)
	c.awaitQuorum(3, true, w)
	if st := look(3); st.Nodes[2].Incarnation <= before.Ring.Seq ||
		st.Nodes[0].Incarnation != before.Nodes[0].Incarnation {
		t.Errorf("after it came back: %+v, before %+v", st.Nodes, before.Nodes)
	}
}

func misuse(t *testing.T, c *Cluster) {
	if _, err := c.Open(77); err == nil {
		t.Error("a node that does not exist was opened")
	}
	a := c.open(t, 1, "haobox:misuse")
	c.awaitMembers(1, a)
	if _, err := a.engine.Join("haobox:misuse", func(cluster.Event) {}); err == nil {
		t.Error("joined a group twice")
	}
	if err := a.group.Leave(); err != nil {
		t.Error(err)
	}
	if err := a.group.Leave(); err == nil {
		t.Error("left twice")
	}
	if err := a.engine.Close(); err != nil {
		t.Error(err)
	}
	if err := a.engine.Close(); err != nil {
		t.Errorf("second Close: %v", err)
	}
	if _, err := a.engine.Join("haobox:after", func(cluster.Event) {}); err == nil {
		t.Error("joined on a closed engine")
	}
	if _, err := a.engine.Watch(func(cluster.Event) {}); err == nil {
		t.Error("watched on a closed engine")
	}
}

func nodeFails(t *testing.T, c *Cluster) {
	all := c.joinThree(t, "haobox:fail")
	w := c.watch(t, all[0].engine)
	c.awaitQuorum(3, true, w)
	c.Kill(3)
	c.Until("Lost on the failed node", all[2].lost)
	c.awaitMembers(2, all[0], all[1])
	wantReasons(t, all[0].view().Left, "3 failed,")
	if err := all[2].group.Send([]byte("x")); err == nil {
		t.Error("a message without an engine was taken")
	}
	c.awaitQuorum(2, true, w)
	if m, _, _ := w.state(); !cmp.Equal(m.Left, []cluster.NodeID{3}) || m.Ring != all[0].view().Ring {
		t.Errorf("membership %+v, view of ring %v", m, all[0].view().Ring)
	}
	c.Start(3)
	c.awaitQuorum(3, true, w)
	back := c.open(t, 3, "haobox:fail")
	c.awaitMembers(3, all[0], all[1], back)
	wantReasons(t, all[0].view().Joined, "3 joined,")
	check(t, append(all, back)...)
}

func failsUnderLoad(t *testing.T, c *Cluster) {
	all := c.joinThree(t, "haobox:load")
	const batch = 200
	for k := range batch {
		for _, r := range all {
			r.send(fmt.Appendf(nil, "%s %d", r.name, k))
		}
	}
	c.awaitMessages(batch/4, all[0])
	c.Kill(3)
	for k := range batch {
		for _, r := range all[:2] {
			r.send(fmt.Appendf(nil, "%s late %d", r.name, k))
		}
	}
	c.awaitMembers(2, all[0], all[1])
	count := func(r *recorder) int {
		n := 0
		for _, m := range r.messages() {
			if m.From.Node != 3 {
				n++
			}
		}
		return n
	}
	c.Until("all messages of the survivors", func() bool {
		// Each of the two survivors has sent two batches.
		return count(all[0]) == 4*batch && count(all[1]) == 4*batch
	})
	check(t, all...)
}

func nodeStops(t *testing.T, c *Cluster) {
	all := c.joinThree(t, "haobox:stop")
	c.Stop(2)
	c.awaitMembers(2, all[0], all[2])
	wantReasons(t, all[0].view().Left, "2 died,")
	c.Until("Lost on the stopped node", all[1].lost)
	check(t, all...)
}

func quorumLost(t *testing.T, c *Cluster) {
	a := c.open(t, 1, "haobox:quorum")
	w := c.watch(t, a.engine)
	c.awaitQuorum(3, true, w)
	c.Kill(2)
	c.awaitQuorum(2, true, w)
	c.Kill(3)
	c.awaitQuorum(1, false, w)
	c.Start(2)
	c.awaitQuorum(2, true, w)
	rings := map[cluster.RingID]bool{}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, ev := range w.log {
		if m, is := ev.(cluster.Membership); is {
			if rings[m.Ring] {
				t.Errorf("ring %v twice", m.Ring)
			}
			rings[m.Ring] = true
		}
	}
}

func twoNode(t *testing.T, c *Cluster) {
	e := c.engine(t, 1)
	w := c.watch(t, e)
	c.awaitQuorum(2, true, w)
	c.Kill(2)
	c.awaitQuorum(1, true, w)
	st, err := e.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	oneIsEnough := st.TwoNode && st.Needed == 1 && st.Total == 1
	if !oneIsEnough {
		t.Errorf("status %+v", st)
	}
}

// frozen checks that a node that was declared failed comes back, and is told so.
func frozen(t *testing.T, c *Cluster) {
	all := c.joinThree(t, "haobox:frozen")
	c.Freeze(1)
	c.awaitMembers(2, all[1], all[2])
	all[1].send([]byte("while you were away"))
	c.awaitMessages(1, all[1], all[2])
	c.Thaw(1)
	c.awaitMembers(3, all[1], all[2])
	// The frozen node's last view had three members too, so only the ring shows that it has caught up.
	c.Until("the frozen node has the view of the others", func() bool {
		return all[0].view().Ring == all[1].view().Ring && !all[0].view().Transitional
	})
	wantReasons(t, all[1].view().Joined, "1 merged,")
	left := ""
	for _, ev := range all[0].events() {
		if v, is := ev.(cluster.View); is {
			left += reasons(v.Left)
		}
	}
	if left != "2 failed,3 failed," {
		t.Errorf("the frozen node saw %q leave", left)
	}
	all[0].send([]byte("back"))
	c.awaitMessages(1, all[0])
	check(t, all...)
}

// machine is a replicated list: a hash of all commands in their order, and
// their number.
type machine struct {
	replica *cluster.Replica
	sum     [32]byte
	count   int
	// restored counts the snapshots that it has got, and voided those of them that replaced a state of its own.
	restored, voided int
	// current says that its state is that of the group.
	current bool
}

func (m *machine) Apply(from cluster.Member, command []byte) {
	m.sum = sha256.Sum256(slices.Concat(m.sum[:], binary.BigEndian.AppendUint32(nil, uint32(from.Node)), command))
	m.count++
}

func (m *machine) Snapshot() []byte {
	// Large enough to need several messages of corosync.
	return append(binary.BigEndian.AppendUint64(m.sum[:], uint64(m.count)), make([]byte, 3<<20)...)
}

func (m *machine) Restore(b []byte, replaced bool) {
	m.sum, m.count = [32]byte(b), int(binary.BigEndian.Uint64(b[32:]))
	m.restored++
	if replaced {
		m.voided++
	}
}

func (m *machine) Changed(_ cluster.View, current bool) { m.current = current }
func (m *machine) Dropped([]byte)                       {}

// replicated is a process that keeps a machine.
type replicated struct {
	*recorder
	m *machine
}

func (c *Cluster) replica(t *testing.T, id cluster.NodeID) *replicated {
	t.Helper()
	p := &replicated{recorder: &recorder{}, m: &machine{}}
	p.hook = p.step
	c.join(t, p.recorder, id, "haobox:state")
	// The replica also needs the events about quorum, which only a watch delivers. The lock keeps them from running
	// Step at the same time as the events of the group.
	if _, err := p.engine.Watch(func(ev cluster.Event) {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.step(ev)
	}); err != nil {
		t.Fatal(err)
	}
	return p
}

// step is called with the recorder's lock held.
func (p *replicated) step(ev cluster.Event) {
	if p.m.replica == nil {
		p.m.replica = cluster.NewReplica(p.m, p.group.Self())
	}
	send, err := p.m.replica.Step(ev)
	if err != nil {
		p.t.Errorf("%s: %v", p.name, err)
	}
	for _, b := range send {
		p.send(b)
	}
}

// command replicates a command.
func (p *replicated) command(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.m.replica == nil {
		p.t.Errorf("%s: no view yet", p.name)
		return
	}
	p.send(p.m.replica.Command([]byte(text)))
}

// state is the machine's state and whether it is current.
func (p *replicated) state() (machine, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return *p.m, p.m.current
}

// awaitSameState waits until all have the same current state with n commands.
func (c *Cluster) awaitSameState(n int, all ...*replicated) {
	c.Until(fmt.Sprintf("the same state of %d commands", n), func() bool {
		first, _ := all[0].state()
		for _, p := range all {
			m, current := p.state()
			same := m.sum == first.sum && m.count == n
			if !current || !same {
				return false
			}
		}
		return true
	})
}

func stateTransfer(t *testing.T, c *Cluster) {
	a := c.replica(t, 1)
	c.awaitSameState(0, a)
	for i := range 50 {
		a.command(fmt.Sprint("early ", i))
	}
	c.awaitSameState(50, a)
	// Commands go on while others join.
	b := c.replica(t, 2)
	for i := range 50 {
		a.command(fmt.Sprint("during ", i))
	}
	c.awaitSameState(100, a, b)
	d := c.replica(t, 3)
	for i := range 50 {
		b.command(fmt.Sprint("more ", i))
		a.command(fmt.Sprint("and ", i))
	}
	c.awaitSameState(200, a, b, d)
	if m, _ := d.state(); m.restored != 1 || m.voided != 0 {
		t.Errorf("restored %d times, voided %d", m.restored, m.voided)
	}
	// The one that had it first leaves; the state stays.
	if err := a.group.Leave(); err != nil {
		t.Error(err)
	}
	c.awaitMembers(2, b.recorder, d.recorder)
	d.command("after")
	c.awaitSameState(201, b, d)
	if m, _ := b.state(); m.restored != 1 {
		t.Errorf("restored %d times", m.restored)
	}
}

// partition checks that the side with quorum is right, and the other takes its state.
func partition(t *testing.T, c *Cluster) {
	a, b, d := c.replica(t, 1), c.replica(t, 2), c.replica(t, 3)
	c.awaitSameState(0, a, b, d)
	a.command("together")
	c.awaitSameState(1, a, b, d)
	w := c.watch(t, b.engine)
	c.Cut(1)
	c.awaitMembers(1, a.recorder)
	c.awaitMembers(2, b.recorder, d.recorder)
	c.awaitQuorum(2, true, w)
	a.command("stale one")
	a.command("stale two")
	b.command("right")
	c.awaitSameState(2, b, d)
	c.Until("the stale side's own commands", func() bool { m, _ := a.state(); return m.count == 3 })
	c.Heal(1)
	c.awaitMembers(3, a.recorder, b.recorder, d.recorder)
	c.awaitSameState(2, a, b, d)
	if m, _ := a.state(); m.voided != 1 {
		t.Errorf("the stale side was told %d times", m.voided)
	}
	if m, _ := b.state(); m.restored > 1 {
		t.Errorf("the right side was restored %d times", m.restored)
	}
	a.command("again together")
	c.awaitSameState(3, a, b, d)
}
