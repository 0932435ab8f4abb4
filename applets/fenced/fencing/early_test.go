package fencing

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestVoteRequest_Check(t *testing.T) {
	t.Parallel()
	for r, ok := range map[api.VoteRequest]bool{
		{Verb: api.VoteWatch, Name: "", Voter: "z/VM"}:                  true,
		{Verb: api.VoteFailed, Name: "n1", Voter: "z/VM"}:               true,
		{Verb: api.VoteOff, Name: "n1", Voter: strings.Repeat("x", 64)}: true,
		{Verb: api.VoteOff, Name: "n1", Voter: strings.Repeat("x", 65)}: false,
		{Verb: api.VoteOff, Name: "n1", Voter: ""}:                      false,
		{Verb: api.VoteOff, Name: "n1", Voter: "two\nlines"}:            false,
		{Verb: api.VoteOff, Name: "", Voter: "z/VM"}:                    false,
		{Verb: "on", Name: "n1", Voter: "z/VM"}:                         false,
	} {
		if err := r.Check(); (err == nil) != ok {
			t.Errorf("%q: %v", r, err)
		}
	}
}

func TestEarly_Watched(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	want := func(watched bool) {
		t.Helper()
		if n := r.core(2).Nodes(); n[1].Watched != watched || n[0].Watched {
			t.Fatalf("watched should be %v for node 2 alone: %+v", watched, n)
		}
	}
	r.report(api.VoteWatch, 1, 2)
	want(false)
	r.report(api.VoteWatch, 2, 2)
	r.wait(WatchLease - 1)
	want(true)
	r.wait(1)
	want(false)
	revision := r.core(2).Revision()
	r.tell(2, Tick{})
	if r.core(2).Revision() != revision {
		t.Error("a Tick at rest makes a new revision")
	}
	r.report(api.VoteWatch, 2, 2)
	r.cfg.Events = false
	r.tell(2, Reconfigured{r.cfg})
	want(false)
	r.want()
}

func TestEarly_IgnoredReports(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(r *rig){
		"with events off":            func(r *rig) { r.cfg.Events = false; r.tell(1, Reconfigured{r.cfg}) },
		"with an untrusted agent":    func(r *rig) { r.core(1).cfg.Nodes[2].UntrustedAgent = "a" },
		"outside the domain":         func(r *rig) { r.tell(1, Leave{}) },
		"about a node that has left": func(r *rig) { r.tell(3, Leave{}) },
		"before the join is complete": func(r *rig) {
			r.tell(1, Leave{})
			r.still = true
			r.tell(1, Join{})
			r.deliver()
		},
		"without quorum":          func(r *rig) { r.tell(1, Cluster{cluster.Quorum{Ring: r.ring}}) },
		"while the ring changes":  func(r *rig) { r.tellAll(r.failure(2)[:2]...) },
		"without a current state": func(r *rig) { r.core(1).group.stale = true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 3)
			prepare(r)
			r.still = true
			r.report(api.VoteOff, 3, 1)
			r.wait(time.Second)
			r.want()
		})
	}
}

func TestEarly_RepeatedReports(t *testing.T) {
	t.Parallel()
	r := seenOff(t)
	r.wait(time.Second)
	r.report(api.VoteOff, 3, 1)
	r.wait(time.Minute)
	r.want()
	r.wantLog(1, "z/VM reports n3")
	r.wantLog(1, "n3 is off")
	// A proof outlasts a pause, and keeps the time of the first report.
	r.pause(time.Minute)
	r.tell(1, Tick{})
	if r.core(1).Nodes()[2].ProvenOffAt != time.Unix(1000, 0).UnixMilli() {
		t.Errorf("%+v", r.core(1).Nodes()[2])
	}
}

func TestEarly_ThreeLooks(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.still = true
	r.report(api.VoteOff, 3, 1)
	r.want("1: look 3")
	for range 2 {
		r.end("1: look 3", false)
		r.after(statusCheckPause, "1: look 3")
	}
	r.endWith("1: look 3", Result{})
	r.wait(time.Minute)
	r.want()
	r.wantLog(1, "cannot prove that n3 is off (its first fence method does not control its power, or has")
}

// A Tick that is a little late is no pause.
func TestEarly_LateTick(t *testing.T) {
	t.Parallel()
	r := seenOff(t)
	r.pause(2 * stallTime)
	r.tell(1, Tick{})
	r.wantNodes(1, "member member proven")
}

// The echo of an earlier ring may never come.
func TestEarly_ReportInTheNextRing(t *testing.T) {
	t.Parallel()
	r := seenOff(t)
	r.queue = nil
	r.setRing(r.in)
	r.report(api.VoteFailed, 3, 1)
	r.wait(time.Second)
	r.want()
	r.wantLog(1, "ignoring the report of z/VM: n3 still answers")
}

// An echo of a refuted report does not count for the next one.
func TestEarly_EchoOfAnEarlierReport(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5)
	r.still = true
	r.report(api.VoteFailed, 3, 1)
	r.report(api.VoteFailed, 4, 1)
	r.deliver()
	r.deliver()
	r.after(stallTime, "1: off 4")
}

func TestEarly_ShotIsCanceled(t *testing.T) {
	t.Parallel()
	r := shotEarly(t)
	r.resume()
	r.want("1: cancel off 3")

	r = shotEarly(t)
	r.report(api.VoteOff, 3, 1)
	r.end("1: look 3", true)
	r.want("1: look 3", "1: cancel off 3")
	r.resume()
	r.want()

	r = shotEarly(t)
	r.core(1).state.Maintenance.Until = r.now.Add(time.Hour)
	r.tell(1, Tick{})
	r.want("1: cancel off 3")
}

// The log says why the failover waits after all.
func TestEarly_ShotFails(t *testing.T) {
	t.Parallel()
	r := shotEarly(t)
	r.end("1: off 3", false)
	r.wantLog(1, "cannot prove that n3 is off (error from agent); waiting for the token timeout")
}

// When the sides of a pair merge, the one with the newer order wins. An early order counts as well.
func TestEarly_ShotCountsInAMerge(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.asks, r.still = true, true
	r.tell(1, Vote{Verb: api.VoteFailed, Node: 2, Voter: "z/VM", Spare: 1})
	r.after(stallTime, "1: off 2")
	r.wait(time.Second)
	away := r.cutOff(2)
	if ago, committed := (*stateMachine)(r.core(1)).Committed(away.replica.View()); !committed || ago != time.Second {
		t.Errorf("committed is %v, and the last order was %v ago", committed, ago)
	}
}

func TestEarly_OffAtTheReport(t *testing.T) {
	t.Parallel()
	r := shotEarly(t)
	at := r.now
	r.report(api.VoteOff, 3, 1)
	r.wait(time.Second)
	r.end("1: off 3", true)
	r.end("1: look 3", true)
	if r.core(1).Nodes()[2].ProvenOffAt != at.UnixMilli() {
		t.Errorf("%+v", r.core(1).Nodes()[2])
	}
}

// Node 1 is the lowest, but has not been through a change yet.
func TestEarly_NewMemberDoesNotShoot(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.tell(1, Leave{})
	r.still = true
	r.tell(1, Join{})
	r.deliver()
	r.report(api.VoteFailed, 3, 1, 2)
	r.after(stallTime, "2: off 3")
}

func TestEarly_OnAgain(t *testing.T) {
	t.Parallel()
	shots := func(t *testing.T) *rig {
		r := newRig(t, 5)
		r.still = true
		r.report(api.VoteFailed, 4, 1)
		r.report(api.VoteFailed, 5, 1)
		r.after(stallTime, "1: off 4", "1: off 5")
		r.end("1: off 5", false)
		return r
	}
	t.Run("not a node for which no agent has run", func(t *testing.T) {
		t.Parallel()
		r := shots(t)
		r.endWith("1: off 4", Result{})
		r.fail(3, 4, 5)
		r.want("1: on 5")
	})
	t.Run("not a node that is in the new ring", func(t *testing.T) {
		t.Parallel()
		r := shots(t)
		r.end("1: off 4", false)
		r.fail(2, 3, 4)
		r.want("1: on 4")
	})
	t.Run("each by itself, and not if its methods leave it off", func(t *testing.T) {
		t.Parallel()
		r := shots(t)
		r.end("1: off 4", false)
		r.fail(3, 4, 5)
		r.want("1: on 4", "1: on 5")
		r.endWith("1: on 4", Result{})
		r.end("1: on 5", false)
		r.after(switchOnPause, "1: on 5")
	})
	t.Run("not by a daemon that ends", func(t *testing.T) {
		t.Parallel()
		r := shots(t)
		r.end("1: off 4", false)
		r.fail(3, 4, 5)
		r.end("1: on 4", false)
		r.pause(switchOnPause)
		r.tell(1, Cluster{cluster.Lost{}})
		r.want("1: on 4", "1: on 5", "1: exit")
	})
}

// TestEarly_UntrustedSuspect: a node that is not acted on is still missing for quorum.
func TestEarly_UntrustedSuspect(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, func(c *Config) { c.Nodes[1].UntrustedAgent = "a" })
	r.still = true
	r.report(api.VoteFailed, 2, 1)
	r.report(api.VoteFailed, 3, 1)
	r.wait(time.Second)
	r.want()
}
