package fencing

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
)

func TestProve_NextIsDue(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		then func(*rig)
		want time.Duration
	}{
		"after a success":       {func(*rig) {}, proveEvery},
		"without a result":      {func(r *rig) { r.tell(1, ProofStarted{Node: 2}) }, reproveFirst},
		"when a device is back": {func(r *rig) { r.tell(1, ProveAgain{}) }, 0},
		"with another state": {func(r *rig) {
			(*stateMachine)(r.core(1)).Restore(r.core(2).state.encode(), false)
		}, 0},
	} {
		r := provenRig(t, 2)
		tc.then(r)
		if id, at := r.core(1).NextProof(); id != 2 || max(at.Sub(r.now), 0) != tc.want {
			t.Errorf("%s: node %d is next, at %v", name, id, at)
		}
	}
}

// A new proof is on its way until it comes back itself. A saved one reaches the others too.
func TestProve_InFlight(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.still = true
	r.tell(1, Weight{Weight: 1})
	r.tell(1, Proofs{{Node: 1, By: 2, Time: r.now}})
	r.prove(2)
	r.wantQueue(3)
	for i, want := range []bool{true, true, false} {
		r.deliver()
		if got := r.core(1).ProofInFlight(); got != want {
			t.Errorf("after message %d, a proof is on its way: %v", i, got)
		}
	}
	if all := r.core(2).ProofStatuses(r.now); all[0].By != "n2" || all[1].By != "n1" {
		t.Errorf("%+v", all)
	}
}

// May node 1 ask devices, and what does it say about the proof of node 1?
func TestProve_Waits(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		then   func(*rig)
		may    bool
		reason string
	}{
		"at rest":          {func(*rig) {}, true, ""},
		"switched off":     {func(r *rig) { r.core(1).cfg.Prove = false }, false, `cluster.conf has fence_proof="0"`},
		"after a leave":    {func(r *rig) { r.tell(1, Leave{}) }, false, ""},
		"alone":            {func(r *rig) { r.tell(2, Leave{}) }, true, "no other node is in the fence domain"},
		"a victim":         {func(r *rig) { r.fail(2) }, false, "a node must be fenced first"},
		"a relocation":     {func(r *rig) { r.report(api.VoteMoving, 2, 1) }, false, "n2 is moving to another host"},
		"a report":         {func(r *rig) { r.still = true; r.report(api.VoteOff, 2, 1) }, false, ""},
		"a late heartbeat": {func(r *rig) { r.silence(2) }, true, ""},
		"a stalled ring":   {func(r *rig) { r.silence(2); r.wait(stallTime) }, false, ""},
		"cut off": {func(r *rig) { r.core(1).group.stale = true }, false,
			"this node does not know the fence domain: see fence_tool ls"},
	} {
		r := newRig(t, 2, withPowerStatus)
		tc.then(r)
		c := r.core(1)
		if reason := c.ProofStatuses(r.now)[0].WaitReason; c.MayProve() != tc.may || reason != tc.reason {
			t.Errorf("%s: it may prove: %v; it says %q", name, c.MayProve(), reason)
		}
	}
}

func TestProve_Status(t *testing.T) {
	t.Parallel()
	r := provenRig(t, 2)
	r.prove(1, func(p *api.Proof) { p.Sum++ })
	lastMoment := r.now.Add(api.ProofMaxAge)
	if s := r.core(2).ProofStatuses(lastMoment)[1]; !s.Proven() || !s.Member {
		t.Errorf("a good proof: %+v", s)
	}
	if s := r.core(2).ProofStatuses(lastMoment.Add(1))[0]; !s.ConfigChanged || !s.Expired || !s.SelfChecked {
		t.Errorf("a node's own old proof, of another configuration: %+v", s)
	}
}
