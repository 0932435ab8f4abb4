package fencing_test

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// solo is one core, driven by hand; what it sends comes back to it alone.
type solo struct {
	t    *testing.T
	core *fencing.Core
	self cluster.Member
	now  time.Time
	log  []string
	acts []fencing.Action
}

func newSolo(t *testing.T, cfg fencing.Config) *solo {
	s := &solo{t: t, self: cluster.Member{Node: 1, Instance: 1}, now: epoch}
	s.core = fencing.New(cfg, s.self)
	return s
}

func (s *solo) feed(events ...fencing.Event) {
	for len(events) > 0 {
		ev := events[0]
		events = events[1:]
		for _, a := range s.core.Step(s.now, ev) {
			switch a := a.(type) {
			case fencing.Log:
				s.log = append(s.log, a.Text)
			case fencing.Send:
				events = append(events,
					fencing.Cluster{Event: cluster.Message{Group: fencing.Group, From: s.self, Payload: a.Payload}})
			case fencing.NodeEvent:
			default:
				s.acts = append(s.acts, a)
			}
		}
	}
}

func (s *solo) engine(events ...cluster.Event) {
	for _, ev := range events {
		s.feed(fencing.Cluster{Event: ev})
	}
}

// tick lets the core run for d.
func (s *solo) tick(d time.Duration) {
	end := s.now.Add(d)
	for at := s.core.Next(); !at.IsZero() && !at.After(end); at = s.core.Next() {
		if at.After(s.now) {
			s.now = at
		}
		s.feed(fencing.Tick{})
	}
	s.now = end
}

func (s *solo) fences() (out []fencing.Fence) {
	for _, a := range s.acts {
		if f, is := a.(fencing.Fence); is {
			out = append(out, f)
		}
	}
	return out
}

func ring(seq uint64) cluster.RingID { return cluster.RingID{Node: 1, Seq: seq} }

// manual is the cluster of the manual's figure 20, seen by node 1.
func manual() fencing.Config {
	return fencing.Config{
		TwoNode: true, PostJoinDelay: 6 * time.Second,
		Nodes: []fencing.Node{{ID: 1, Name: "CNODE2", HasMethods: true}, {ID: 2, Name: "CNODE1", HasMethods: true}},
	}
}

// together brings node 1 into a domain with node 2, in ring 4. Node 2's core is
// simulated by one of its own.
func together(s *solo, cfg fencing.Config) {
	s.t.Helper()
	two := cluster.Member{Node: 2, Instance: 2}
	other := fencing.New(cfg, two)
	type msg struct {
		from cluster.Member
		b    []byte
	}
	var order []msg
	run := func(c *fencing.Core, from cluster.Member, ev fencing.Event) {
		for _, a := range c.Step(s.now, ev) {
			switch a := a.(type) {
			case fencing.Send:
				order = append(order, msg{from: from, b: a.Payload})
			case fencing.Log:
				if from == s.self {
					s.log = append(s.log, a.Text)
				}
			case fencing.Fence:
				s.t.Fatalf("node %d fences %s while all is well", from.Node, a.Name)
			}
		}
	}
	both := func(ev fencing.Event) { run(s.core, s.self, ev); run(other, two, ev) }
	both(fencing.Join{})
	both(fencing.Cluster{Event: cluster.Membership{Ring: ring(4), Members: []cluster.NodeID{1, 2}}})
	both(fencing.Cluster{Event: cluster.Quorum{Ring: ring(4), Quorate: true}})
	view := cluster.View{Group: fencing.Group, Ring: ring(4), Members: []cluster.Member{s.self, two},
		Joined: []cluster.Change{{Member: s.self, Reason: cluster.Joined}, {Member: two, Reason: cluster.Joined}}}
	both(fencing.Cluster{Event: view})
	for len(order) > 0 {
		m := order[0]
		order = order[1:]
		both(fencing.Cluster{Event: cluster.Message{Group: fencing.Group, From: m.from, Payload: m.b}})
	}
	// Quorum is old news.
	both(fencing.Cluster{Event: cluster.Quorum{Ring: ring(4), Quorate: true}})
	if in := s.core.Info(); !in.Established || len(in.Members) != 2 || in.Master != 1 {
		s.t.Fatalf("the domain does not come together: %+v\n%s", in, strings.Join(s.log, "\n"))
	}
}

// splitOff is node 2 failing as the engine tells it, in ring 8.
func splitOff() (cluster.Membership, cluster.Quorum, cluster.View) {
	one, two := cluster.Member{Node: 1, Instance: 1}, cluster.Member{Node: 2, Instance: 2}
	return cluster.Membership{Ring: ring(8), Members: []cluster.NodeID{1}, Left: []cluster.NodeID{2}},
		cluster.Quorum{Ring: ring(8), Quorate: true},
		cluster.View{
			Group: fencing.Group, Ring: ring(8), Members: []cluster.Member{one},
			Left: []cluster.Change{{Member: two, Reason: cluster.Failed}},
		}
}

func ok(at time.Time) fencing.Result {
	return fencing.Result{
		OK: true, Entries: []fencing.DeviceResult{{Agent: "fence_zvmip", Code: api.CodeSuccess, Start: at, End: at}},
	}
}

// TestCore_LogOfAFailure is the sequence of fenced(8) at debug level, in words
// and order.
func TestCore_LogOfAFailure(t *testing.T) {
	t.Parallel()
	s := newSolo(t, manual())
	together(s, manual())
	s.log = nil
	s.now = s.now.Add(time.Minute)
	mb, q, v := splitOff()
	s.engine(mb, v, q)
	f := s.fences()
	if len(f) != 1 || f[0].Name != "CNODE1" || f[0].Attempt != 1 {
		t.Fatalf("%+v", s.acts)
	}
	s.now = s.now.Add(time.Second)
	s.feed(fencing.FenceEnded{Run: f[0].Run, Result: ok(s.now)})
	// The number of the change differs from run to run of the original; what is
	// behind it in send_start is for developers.
	want := []string{
		"cluster node 2 removed seq 8",
		"fenced:default conf 1 0 1 memb 1 join left 2",
		"add_change cg 3 remove nodeid 2 reason 3",
		"add_change cg 3 m 1 j 0 r 1 f 1",
		"add_victims node 2",
		"check_ringid cluster 8 cpg 1:4",
		"fenced:default ring 1:8 1 memb 1",
		"check_ringid done cluster 8 cpg 1:8",
		"check_quorum done",
		"send_start 1:3 flags 2 started 2 m 1 j 0 r 1 f 1",
		"receive_start 1:3 len 43",
		"match_change 1:3 matches cg 3",
		"wait_messages cg 3 got all 1",
		"set_master from 1 to complete node 1",
		"delay post_fail_delay 0 quorate_from_last_update 0",
		"CNODE1 not a cluster member after 0 sec post_fail_delay",
		"fencing node CNODE1",
		"fence CNODE1 dev 0.0 agent fence_zvmip result: success",
		"fence CNODE1 success",
		"send_victim_done cg 3 flags 2 victim nodeid 2",
		"send_complete 1:3 flags 2 started 2 m 1 j 0 r 1 f 1",
		"receive_victim_done 1:3 flags 2 len 126",
		"receive_victim_done 1:3 remove victim 2 time 1388500764 how 1",
		"receive_complete 1:3 len 43",
	}
	if diff := cmp.Diff(want, s.log); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	hist := s.core.History()
	if len(hist) != 1 || !hist[0].OK || hist[0].How != api.HowAgent || hist[0].Master != 1 ||
		hist[0].Agent != "fence_zvmip" || hist[0].End.Sub(hist[0].Start) != time.Second {
		t.Errorf("history %+v", hist)
	}
}

// TestCore_RingAndQuorum: the group's view and the engine's members come in any
// order; nothing is done before both are about one ring, and that is quorate.
func TestCore_RingAndQuorum(t *testing.T) {
	t.Parallel()
	mb, q, v := splitOff()
	lost := q
	lost.Quorate = false
	for _, tc := range []struct {
		name   string
		events []cluster.Event
		fenced bool
		ring   uint64
	}{
		{"the view alone: quorum is that of the old ring", []cluster.Event{v}, false, 4},
		{"the members alone: who failed is not known", []cluster.Event{mb, q}, false, 4},
		{"view and quorum, but not the members", []cluster.Event{v, q}, false, 4},
		{"view and members, but not quorum", []cluster.Event{v, mb}, false, 8},
		{"no quorum", []cluster.Event{v, mb, lost}, false, 8},
		{"quorum comes back", []cluster.Event{v, mb, lost, q}, true, 8},
		{"view first", []cluster.Event{v, mb, q}, true, 8},
		{"view last", []cluster.Event{mb, q, v}, true, 8},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			cfg := manual()
			cfg.PostJoinDelay = 0
			s := newSolo(t, cfg)
			together(s, cfg)
			s.now = s.now.Add(time.Minute)
			s.engine(tc.events...)
			if got := len(s.fences()) > 0; got != tc.fenced {
				t.Errorf("fenced %v, want %v\n%s", got, tc.fenced, strings.Join(s.log, "\n"))
			}
			if got := s.core.Nodes()[0].Ring; got != tc.ring {
				t.Errorf("ring %d, want %d", got, tc.ring)
			}
		})
	}
}

func (s *solo) fail() {
	f := s.fences()
	at := s.now
	s.feed(fencing.FenceEnded{
		Run: f[len(f)-1].Run,
		Result: fencing.Result{
			Entries: []fencing.DeviceResult{
				{Agent: "fence_zvmip", Code: api.CodeAgent, Start: at, End: at, Detail: "Connection timed out"},
			},
		},
	})
}

// TestCore_Retries: forever, with pauses that grow up to a limit, and a log
// that does not fill the disk.
func TestCore_Retries(t *testing.T) {
	t.Parallel()
	s := newSolo(t, manual())
	together(s, manual())
	s.now = s.now.Add(time.Minute)
	mb, q, v := splitOff()
	s.log = nil
	s.engine(mb, v, q)
	var pauses []time.Duration
	for n := 1; n <= 150; n++ {
		if f := s.fences(); len(f) != n || f[n-1].Attempt != n {
			t.Fatalf("%d attempts, want %d", len(f), n)
		}
		s.fail()
		if in := s.core.Info(); in.VictimNow != 2 {
			t.Fatalf("between attempts: victim now %d", in.VictimNow)
		}
		failed := s.now
		for ticks := 0; len(s.fences()) == n; ticks++ {
			if ticks > 100 || s.core.Next().IsZero() {
				t.Fatalf("no attempt after %d", n)
			}
			s.tick(s.core.Next().Sub(s.now))
		}
		pauses = append(pauses, s.now.Sub(failed))
	}
	// Settled and alone, it would win the race; its turns are every other one.
	if !slices.IsSortedFunc(pauses[:4], func(a, b time.Duration) int { return int(a - b) }) ||
		pauses[0] != 3*time.Second || slices.Max(pauses) > time.Minute {
		t.Errorf("pauses %v", pauses)
	}
	count := func(text string) (n int) {
		for _, l := range s.log {
			if l == text {
				n++
			}
		}
		return n
	}
	if n := count("fencing node CNODE1"); n != 4 {
		t.Errorf("%d times fencing node", n)
	}
	if n := count("fence CNODE1 failed"); n != 4 {
		t.Errorf("%d times failed", n)
	}
	if n := count("fencing node CNODE1 still retrying"); n == 0 || n > 5 {
		t.Errorf("%d times still retrying in %v", n, s.now.Sub(epoch))
	}
	hist := s.core.History()
	if len(hist) != 1 || hist[0].Attempts != 150 || hist[0].OK || hist[0].Detail != "Connection timed out" {
		t.Errorf("history %+v", hist)
	}
	// A result that differs is logged in full again.
	f := s.fences()
	s.feed(fencing.FenceEnded{
		Run: f[len(f)-1].Run, Result: fencing.Result{Entries: []fencing.DeviceResult{{Code: api.CodeNoMethod}}},
	})
	if n := count("fence CNODE1 dev 0.0 agent none result: error no method"); n != 1 {
		t.Errorf("a new result is not in the log:\n%s", strings.Join(s.log, "\n"))
	}
	if s.core.Nodes()[1].State != api.NodeVictim {
		t.Errorf("node 2 is %s", s.core.Nodes()[1].State)
	}
}

// TestCore_Paused: a node that was paused while there were victims hears what
// the cluster made of that before it fences. With a quorum disk that takes a
// cycle of it, without one a token.
func TestCore_Paused(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name           string
		unheard, pause time.Duration
		lost           bool // quorum, during the pause
		wait           time.Duration
	}{
		{"longer than a token", 0, 30 * time.Second, false, 10 * time.Second},
		{"longer than a token, with a disk", time.Second, 30 * time.Second, false, 10 * time.Second},
		{"shorter than a token", 0, 7 * time.Second, false, 0},
		{"shorter than a token, with a disk", time.Second, 7 * time.Second, false, time.Second},
		{"shorter than a token, and the disk's votes ran out", time.Second, 7 * time.Second, true, 0},
		{"shorter than a cycle of the disk", time.Second, 900 * time.Millisecond, false, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			cfg := manual()
			cfg.PostFailDelay, cfg.PauseLimit = 20*time.Second, tc.unheard
			s := newSolo(t, cfg)
			together(s, cfg)
			s.now = s.now.Add(time.Minute)
			mb, q, v := splitOff()
			s.engine(mb, v, q)
			s.tick(20*time.Second - tc.pause/2)
			s.now = s.now.Add(tc.pause)
			s.feed(fencing.Tick{})
			if tc.lost {
				// The engine's word comes a moment after the pause.
				s.now = s.now.Add(time.Millisecond)
				q.Quorate = false
				s.engine(q)
				s.tick(time.Minute)
				if len(s.fences()) > 0 {
					t.Errorf("fenced without quorum:\n%s", strings.Join(s.log, "\n"))
				}
				return
			}
			if tc.wait > 0 {
				s.tick(tc.wait - time.Millisecond)
				if len(s.fences()) > 0 {
					t.Errorf("fenced before there could be news:\n%s", strings.Join(s.log, "\n"))
				}
				s.tick(2 * time.Millisecond)
			}
			if len(s.fences()) != 1 {
				t.Errorf("not fenced:\n%s", strings.Join(s.log, "\n"))
			}
		})
	}
}

// TestCore_DaemonFailed: a node whose fence daemon ends has 15 s to come back with
// a new one, and none if it goes itself: it is fenced at once then, as one that
// went with its daemon is.
func TestCore_DaemonFailed(t *testing.T) {
	t.Parallel()
	died := cluster.View{Group: fencing.Group, Ring: ring(4), Members: []cluster.Member{{Node: 1, Instance: 1}},
		Left: []cluster.Change{{Member: cluster.Member{Node: 2, Instance: 2}, Reason: cluster.Died}}}
	for _, tc := range []struct {
		name  string
		gone  time.Duration // the node, after its daemon; 0 if it stays
		delay time.Duration // of the node, in its fence element
		want  time.Duration
	}{
		{"the daemon alone", 0, 0, 15 * time.Second},
		{"the daemon alone, of a node with a delay", 0, 2 * time.Second, 17 * time.Second},
		{"the node a moment later", 300 * time.Millisecond, 0, 300 * time.Millisecond},
		{"the node a moment later, with a delay", 300 * time.Millisecond, 2 * time.Second, 2 * time.Second},
		{"the node much later", 14 * time.Second, 0, 14 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			cfg := manual()
			cfg.Nodes[1].Delay = tc.delay
			s := newSolo(t, cfg)
			together(s, cfg)
			s.now = s.now.Add(time.Minute)
			began := s.now
			s.engine(died)
			if tc.gone > 0 {
				s.tick(tc.gone - time.Millisecond)
				if len(s.fences()) > 0 {
					t.Fatalf("fenced too early:\n%s", strings.Join(s.log, "\n"))
				}
				s.now = s.now.Add(time.Millisecond)
				mb, q, v := splitOff()
				v.Left = nil
				s.engine(mb, v, q)
			}
			for len(s.fences()) == 0 && s.now.Before(began.Add(time.Minute)) {
				s.tick(time.Millisecond)
			}
			if got := s.now.Sub(began); len(s.fences()) != 1 || got != tc.want {
				t.Errorf("%d times fenced, after %s; want once after %s:\n%s",
					len(s.fences()), got, tc.want, strings.Join(s.log, "\n"))
			}
		})
	}
}

// TestCore_OffIsOfTheLifeBefore: a node that was fenced and is in the cluster
// again, without its daemon, is not off as of a ring that it is in. Whoever relies
// on that would take over what runs there now.
func TestCore_OffIsOfTheLifeBefore(t *testing.T) {
	t.Parallel()
	s := newSolo(t, manual())
	together(s, manual())
	s.now = s.now.Add(time.Minute)
	mb, q, v := splitOff()
	s.engine(mb, v, q)
	s.feed(fencing.FenceEnded{Run: s.fences()[0].Run, Result: ok(s.now)})
	is := func(what string, state api.FenceState, ring uint64) {
		t.Helper()
		if n := s.core.Nodes()[1]; n.State != state || n.Ring != ring {
			t.Errorf("%s: %s as of ring %d, want %s as of %d", what, n.State, n.Ring, state, ring)
		}
	}
	is("fenced", api.NodeOff, 8)
	one := cluster.Member{Node: 1, Instance: 1}
	next := func(seq uint64, members, joined, left []cluster.NodeID) {
		s.engine(cluster.Membership{Ring: ring(seq), Members: members, Joined: joined, Left: left},
			cluster.View{Group: fencing.Group, Ring: ring(seq), Members: []cluster.Member{one}},
			cluster.Quorum{Ring: ring(seq), Quorate: true})
	}
	next(12, []cluster.NodeID{1, 3}, []cluster.NodeID{3}, nil)
	is("while another node comes", api.NodeOff, 12)
	next(16, []cluster.NodeID{1, 2, 3}, []cluster.NodeID{2}, nil)
	is("back in the cluster", api.NodeOff, 15)
	next(20, []cluster.NodeID{1, 2}, nil, []cluster.NodeID{3})
	is("still there", api.NodeOff, 15)
	next(24, []cluster.NodeID{1, 2}, []cluster.NodeID{2}, []cluster.NodeID{2})
	is("gone and back at once", api.NodeOff, 23)
	next(28, []cluster.NodeID{1}, nil, []cluster.NodeID{2})
	is("gone again, and not fenced", api.NodeOff, 23)
}

func TestCore_Lost(t *testing.T) {
	t.Parallel()
	s := newSolo(t, manual())
	together(s, manual())
	mb, q, v := splitOff()
	s.now = s.now.Add(time.Minute)
	s.engine(mb, v, q)
	run := s.fences()[0].Run
	s.log, s.acts = nil, nil
	s.engine(cluster.Lost{Err: cluster.ErrLost})
	if diff := cmp.Diff([]string{"cluster is down, exiting", "domain abandoned"}, s.log); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	if !slices.Contains(s.acts, fencing.Action(fencing.Cancel{Run: run})) ||
		!slices.Contains(s.acts, fencing.Action(fencing.Exit{Err: cluster.ErrLost})) {
		t.Errorf("%+v", s.acts)
	}
	s.acts = nil
	s.feed(fencing.FenceEnded{Run: run, Result: ok(s.now)}, fencing.Tick{}, fencing.Join{})
	if len(s.acts) > 0 || s.core.Nodes()[1].State != api.NodeUnknown {
		t.Errorf("after the end: %+v, %+v", s.acts, s.core.Nodes())
	}
}

// TestCore_Stopped: a daemon that leaves the group ends its attempts; the next
// master has begun its own.
func TestCore_Stopped(t *testing.T) {
	t.Parallel()
	s := newSolo(t, manual())
	together(s, manual())
	mb, q, v := splitOff()
	s.now = s.now.Add(time.Minute)
	s.engine(mb, v, q)
	run := s.fences()[0].Run
	s.acts = nil
	s.engine(cluster.View{
		Group: fencing.Group, Ring: ring(8), Left: []cluster.Change{{Member: s.self, Reason: cluster.Left}},
	})
	if !slices.Contains(s.acts, fencing.Action(fencing.Cancel{Run: run})) ||
		!slices.Contains(s.acts, fencing.Action(fencing.Exit{})) {
		t.Errorf("%+v", s.acts)
	}
}

func TestCore_BadMessages(t *testing.T) {
	t.Parallel()
	s := newSolo(t, manual())
	together(s, manual())
	s.log = nil
	for _, b := range [][]byte{nil, {'c'}, {'x', 1}} {
		s.engine(cluster.Message{From: s.self, Payload: b})
	}
	if len(s.log) != 3 || !strings.Contains(s.log[0], "message ignored") {
		t.Errorf("%q", s.log)
	}
	if !s.core.Info().Established {
		t.Error("a bad message ended the membership")
	}
}

func TestCore_Unfence(t *testing.T) {
	t.Parallel()
	for _, works := range []bool{true, false} {
		cfg := manual()
		cfg.Unfence = true
		s := newSolo(t, cfg)
		s.feed(fencing.Join{})
		s.engine(cluster.Membership{Ring: ring(4), Members: []cluster.NodeID{1, 2}},
			cluster.Quorum{Ring: ring(4), Quorate: true},
			cluster.View{
				Group: fencing.Group, Ring: ring(4), Members: []cluster.Member{s.self},
				Joined: []cluster.Change{{Member: s.self, Reason: cluster.Joined}},
			})
		if !slices.Contains(s.acts, fencing.Action(fencing.Unfence{})) || s.core.Info().Joined {
			t.Fatalf("joined without unfencing: %+v", s.acts)
		}
		r := ok(s.now)
		r.OK = works
		if !works {
			r.Entries[0].Code = api.CodeAgent
		}
		s.feed(fencing.Unfenced{Result: r})
		if got := s.core.Info().Joined; got != works {
			t.Errorf("unfencing works %v, joined %v\n%s", works, got, strings.Join(s.log, "\n"))
		}
		if !works {
			unfenceLate(t, s, r)
		}
	}
}

// unfenceLate follows a failed unfencing: the node says why it waits, logs that once, and tries until it can join.
func unfenceLate(t *testing.T, s *solo, failure fencing.Result) {
	t.Helper()
	tries := func() bool { return slices.Contains(s.acts, fencing.Action(fencing.Unfence{})) }
	for range 100 {
		s.acts = nil
		s.tick(time.Second)
		if tries() || s.core.Next().IsZero() || s.core.Unfencing() == "" {
			t.Fatalf("after a second: %+v, next tick at %v, waits for %q", s.acts, s.core.Next(), s.core.Unfencing())
		}
		s.tick(4 * time.Second)
		if !tries() {
			t.Fatal("no further try")
		}
		s.feed(fencing.Unfenced{Result: failure})
	}
	if n := strings.Count(strings.Join(s.log, "\n"), "trying again"); n != 1 {
		t.Errorf("the log has the fault %d times", n)
	}
	s.acts = nil
	s.feed(fencing.Join{})
	if !tries() {
		t.Fatal("asked again, it does not try at once")
	}
	s.feed(fencing.Unfenced{Result: ok(s.now)})
	if !s.core.Info().Joined || s.core.Unfencing() != "" {
		t.Errorf("joined %v, waits for %q", s.core.Info().Joined, s.core.Unfencing())
	}
}

// TestCore_Check: fencing waits for a fence_check that runs, but not forever.
func TestCore_Check(t *testing.T) {
	t.Parallel()
	s := newSolo(t, manual())
	together(s, manual())
	s.now = s.now.Add(time.Minute)
	s.feed(fencing.CheckRunning{PID: 77})
	mb, q, v := splitOff()
	s.engine(mb, v, q)
	s.tick(4 * time.Second)
	if len(s.fences()) > 0 {
		t.Error("did not wait for fence_check")
	}
	s.tick(2 * time.Second)
	if len(s.fences()) != 1 || !slices.Contains(s.acts, fencing.Action(fencing.StopCheck{PID: 77})) {
		t.Errorf("%+v", s.acts)
	}
}

// TestCore_Feeds: nothing is asked for again and again that decides nothing.
func TestCore_Feeds(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		race fencing.Race
		want fencing.Inputs
	}{
		{fencing.RaceNone, fencing.Inputs{}},
		{fencing.RaceLowest, fencing.Inputs{}},
		{fencing.RaceServices, fencing.Inputs{Weight: true}},
		{fencing.RaceQdisk, fencing.Inputs{QuorumDisk: true}},
	} {
		t.Run(tc.race.String(), func(t *testing.T) {
			t.Parallel()
			s := newSolo(t, manual())
			together(s, manual())
			cfg := manual()
			cfg.Race = tc.race
			s.feed(fencing.Reconfigured{Config: cfg})
			if got := s.core.Inputs(); got != tc.want {
				t.Errorf("at rest: %+v, want %+v", got, tc.want)
			}
			mb, q, v := splitOff()
			s.engine(mb, v, q)
			tc.want.Check = true
			if got := s.core.Inputs(); got != tc.want {
				t.Errorf("with a victim: %+v, want %+v", got, tc.want)
			}
		})
	}
}

// TestCore_Versions: the messages of another version are refused, and a state
// of another version ends the daemon.
func TestCore_Versions(t *testing.T) {
	t.Parallel()
	s := newSolo(t, manual())
	together(s, manual())
	s.log = nil
	var sent []byte
	for _, a := range s.core.Step(s.now, fencing.Weight{Weight: 3}) {
		if m, is := a.(fencing.Send); is {
			sent = slices.Clone(m.Payload)
		}
	}
	// A replica's command: 18 bytes before its version, 16 of history, then ours.
	const begin = 18 + 1 + 16
	if len(sent) <= begin || sent[begin] != 6 {
		t.Fatalf("%x is not a command of version 6", sent)
	}
	sent[begin] = 9
	s.engine(cluster.Message{From: cluster.Member{Node: 2, Instance: 2}, Payload: sent})
	if len(s.log) != 1 || !strings.Contains(s.log[0], "uses version 9, and this one supports 5 to 6") {
		t.Errorf("%q", s.log)
	}
	var errs []error
	s.acts = nil
	// As a joiner: a snapshot of version 9.
	j := newSolo(t, manual())
	two := cluster.Member{Node: 2, Instance: 2}
	j.self = two
	j.core = fencing.New(manual(), two)
	view := cluster.View{
		Group: fencing.Group, Ring: ring(12), Members: []cluster.Member{{Node: 1, Instance: 1}, two},
		Joined: []cluster.Change{{Member: two, Reason: cluster.Joined}},
	}
	s.engine(cluster.View{
		Group: fencing.Group, Ring: ring(8), Members: []cluster.Member{s.self},
		Left: []cluster.Change{{Member: two, Reason: cluster.Left}},
	})
	var snapshot []byte
	for events := []cluster.Event{view}; len(events) > 0 && snapshot == nil; events = events[1:] {
		for _, node := range []*solo{s, j} {
			for _, a := range node.core.Step(s.now, fencing.Cluster{Event: events[0]}) {
				m, is := a.(fencing.Send)
				if is && m.Payload[0] == 's' {
					snapshot = slices.Clone(m.Payload)
				} else if is {
					events = append(events, cluster.Message{From: node.self, Payload: m.Payload})
				}
			}
		}
	}
	if snapshot == nil {
		t.Fatal("no snapshot")
	}
	// Behind the history and the members of the replica.
	at := 1 + 8 + 4 + 16*int(snapshot[12]) + 4 + 16*2
	if snapshot[at] != 6 {
		t.Fatalf("%x at %d is not a state of version 6", snapshot, at)
	}
	snapshot[at] = 9
	for _, a := range j.core.Step(j.now, fencing.Cluster{Event: cluster.Message{From: s.self, Payload: snapshot}}) {
		if e, is := a.(fencing.Exit); is {
			errs = append(errs, e.Err)
		}
	}
	if len(errs) != 1 || !errors.Is(errs[0], fencing.ErrVersion) {
		t.Errorf("ends with %v", errs)
	}
}

// TestCore_Levels: what of a failure is in the log at its default level.
func TestCore_Levels(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.boot(1, 2, 3)
	l.run(20 * time.Second)
	for _, n := range l.nodes {
		n.log = nil
	}
	l.crash(2)
	l.run(20 * time.Second)
	if diff := cmp.Diff([]string{"fencing node CNODE2", "fence CNODE2 success"}, l.nodes[1].log); diff != "" {
		t.Errorf("master (-want +got)\n%s", diff)
	}
	if diff := cmp.Diff([]string{"fencing deferred to CNODE1"}, l.nodes[3].log); diff != "" {
		t.Errorf("other (-want +got)\n%s", diff)
	}
	if slog.LevelInfo != l.level {
		t.Error("not the default level")
	}
}

// TestCore_CompleteBehindTheLast: a change with several victims ends once, with
// the word about the last of them.
func TestCore_CompleteBehindTheLast(t *testing.T) {
	t.Parallel()
	s := newSolo(t,
		fencing.Config{
			Nodes: []fencing.Node{{ID: 1, Name: "CNODE1", HasMethods: true}, {ID: 2, Name: "CNODE2", HasMethods: true},
				{ID: 3, Name: "CNODE3", HasMethods: true}},
		})
	s.feed(fencing.Join{})
	s.engine(cluster.Membership{Ring: ring(4), Members: []cluster.NodeID{1}},
		cluster.Quorum{Ring: ring(4), Quorate: true},
		cluster.View{
			Group: fencing.Group, Ring: ring(4), Members: []cluster.Member{s.self},
			Joined: []cluster.Change{{Member: s.self, Reason: cluster.Joined}},
		})
	f := s.fences()
	if len(f) != 2 {
		t.Fatalf("%d attempts: %+v\n%s", len(f), s.acts, strings.Join(s.log, "\n"))
	}
	for i, run := range f {
		s.now = s.now.Add(time.Second)
		s.feed(fencing.FenceEnded{Run: run.Run, Result: ok(s.now)})
		text := strings.Join(s.log, "\n")
		if n := strings.Count(text, "send_complete"); n != i {
			t.Errorf("%d changes ended after %d of 2 victims:\n%s", n, i+1, text)
		}
	}
	if in := s.core.Info(); !in.Established || len(in.Victims) > 0 {
		t.Errorf("%+v", in)
	}
}
