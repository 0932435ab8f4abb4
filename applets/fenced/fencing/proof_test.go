package fencing

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Each test here stands for one condition of the proof that a node is off before the token timeout.

// seenOff returns three nodes whose ring stands still. Node 1 has just had a report that
// node 3 is off, and the fence devices have confirmed it.
func seenOff(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, 3)
	r.still = true
	r.report(api.VoteOff, 3, 1)
	r.want("1: look 3")
	r.end("1: look 3", true)
	return r
}

// shotEarly returns three nodes whose ring stands still. Node 1 has begun to switch node 3 off.
func shotEarly(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, 3)
	r.still = true
	r.report(api.VoteFailed, 3, 1, 2)
	r.after(150*time.Millisecond, "1: off 3")
	return r
}

func TestProof_RingStandsStill(t *testing.T) {
	t.Parallel()
	for returned, want := range []string{"member member proven", "member member proven", "member member member"} {
		r := seenOff(t)
		for range returned {
			if len(r.queue) != 1 {
				t.Fatalf("%d messages are on their way, want one after the other", len(r.queue))
			}
			r.deliver()
		}
		r.wait(150*time.Millisecond - 1)
		r.wantNodes(1, "member member member")
		r.wait(1)
		r.wantNodes(1, want)
	}
}

// The messages may have come back long ago, and wait for fenced to read them.
func TestProof_FencedWasPaused(t *testing.T) {
	t.Parallel()
	for _, verb := range []api.VoteVerb{api.VoteOff, api.VoteFailed} {
		r := newRig(t, 3)
		r.still = true
		r.report(verb, 3, 1)
		if verb == api.VoteOff {
			r.want("1: look 3")
			r.end("1: look 3", true)
		}
		r.pause(time.Second)
		r.wait(150*time.Millisecond - 1)
		r.wantNodes(1, "member member member")
		r.resume()
		r.wait(time.Second)
		r.wantNodes(1, "member member member")
		r.want()
	}
	r := seenOff(t)
	r.pause(time.Second)
	r.wait(150 * time.Millisecond)
	r.wantNodes(1, "member member proven") // it had its full time to listen
}

func TestProof_OthersKeepQuorum(t *testing.T) {
	t.Parallel()
	for spare, want := range []string{"member member member member", "member member member member",
		"member member member member",
		"member member proven proven"} {
		r := newRig(t, 4, func(c *Config) { c.Nodes[3].Votes = 2 })
		r.still = true
		r.tell(1, Vote{Verb: api.VoteOff, Node: 3, Spare: spare})
		r.tell(1, Vote{Verb: api.VoteOff, Node: 4, Spare: spare})
		r.end("1: look 3", true)
		r.end("1: look 4", true)
		r.wait(time.Second)
		r.wantNodes(1, want)
	}
	r := newRig(t, 3)
	r.still = true
	r.report(api.VoteFailed, 2, 1)
	r.report(api.VoteFailed, 3, 1)
	r.wait(time.Second)
	r.want()
	r.wantLog(2, "the cluster would have no quorum without")
}

func TestProof_DevicesSayOff(t *testing.T) {
	t.Parallel()
	r := shotEarly(t)
	r.end("1: off 3", true)
	r.wait(time.Second)
	r.wantNodes(1, "member member member") // not by the word of the agent that switched it off
	r.end("1: look 3", false)
	r.wait(time.Second)
	r.wantNodes(1, "member member member")
	r.end("1: look 3", true)
	r.wantNodes(1, "member member proven")
	r.wantNodes(2, "member member member") // each node needs its own proof
}

func TestProof_AskedAfterTheReport(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.report(api.VoteOff, 3, 1)
	r.want("1: look 3", "1: cancel look 3")
	earlier := r.runs["1: look 3"]
	r.still = true
	r.report(api.VoteOff, 3, 1)
	r.tell(1, FenceEnded{Run: earlier, Result: Result{OK: true}})
	r.wait(time.Second)
	r.wantNodes(1, "member member member")
	r.end("1: look 3", true)
	r.wantNodes(1, "member member proven")
}

func TestProof_MasterSwitchesOff(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.report(api.VoteFailed, 1, 2, 3)
	r.wait(time.Second)
	r.want() // the ring works
	r.still = true
	r.report(api.VoteFailed, 1, 1, 2, 3)
	r.after(150*time.Millisecond, "2: off 1")
	r.end("2: off 1", false)
	r.wait(time.Minute)
	r.want()
}

func TestProof_FencedAsEver(t *testing.T) {
	t.Parallel()
	r := shotEarly(t)
	r.end("1: off 3", true)
	r.end("1: look 3", true)
	r.want("1: look 3")
	if in := r.core(1).Info(); len(in.Members) != 3 || len(in.Victims) != 0 {
		t.Errorf("the domain has changed: %+v", in)
	}
	r.fail(3)
	r.want("1: fence 3")
	r.wantNodes(1, "member member victim")
}

func TestProof_OnAgainWithoutQuorum(t *testing.T) {
	t.Parallel()
	r := shotEarly(t)
	r.end("1: off 3", true)
	r.fail(2, 3)
	r.want("1: look 3", "1: cancel look 3", "1: on 3")
	for range 9 {
		r.end("1: on 3", false)
		r.after(30*time.Second, "1: on 3")
	}
	r.end("1: on 3", false)
	r.wait(time.Hour)
	r.want()
	r.wantLog(1, "cannot switch n3 on (error from agent); switch it on by hand")
}

// Node 3 may have booted again in the new ring, before its fenced is missed.
func TestProof_EndsWithItsRing(t *testing.T) {
	t.Parallel()
	r := seenOff(t)
	r.wait(time.Second)
	if n := r.core(1).Nodes()[2]; n.ProvenOffAt != time.Unix(1000, 0).UnixMilli() || n.Ring != r.ring.Seq {
		t.Errorf("the proof is %+v in ring %d", n, r.ring.Seq)
	}
	r.queue = nil
	for _, ev := range r.nextRing([]cluster.NodeID{1, 2, 3}) {
		r.step(r.core(1), ev)
		r.wantNodes(1, "member member member")
	}
	// The quorum of the new ring may be known before its members.
	r = seenOff(t)
	r.wait(time.Second)
	r.step(r.core(1), r.nextRing([]cluster.NodeID{1, 2, 3})[1])
	r.wantNodes(1, "member member member")
}

// A node may leave the domain just before it fails. It is switched off all the same.
func TestProof_SuspectHasLeft(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3)
	r.still = true
	r.tell(3, Leave{})
	r.report(api.VoteFailed, 3, 1)
	r.deliver()
	r.after(stallTime, "1: off 3")
}
