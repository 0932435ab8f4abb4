package fencing

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func (r *rig) identify(id cluster.NodeID, guest string) {
	r.tell(id, Identified{Machine: config.Machine{Guest: guest}})
}

// wantGuests checks what all cores take the first nodes for.
func (r *rig) wantGuests(guests ...string) {
	r.t.Helper()
	for _, c := range r.cores {
		for i, want := range guests {
			if got := c.IdentityOf(r.cfg.Nodes[i].Name); got.Machine.Guest != want {
				r.t.Fatalf("node %d knows %+v, want the guest %q", c.self.Node, got, want)
			}
		}
	}
}

func calledOff(targets ...api.TargetID) func(*api.Proof) {
	return func(p *api.Proof) { p.CalledOff = targets }
}

// A member says once what it is, and all nodes save that. Neither an outsider nor an old file changes it.
func TestIdentity_IsShared(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.still = true
	r.identify(2, "B")
	r.identify(1, "A")
	r.deliver()
	r.wantSent(1, kindIdentity)
	r.want("1: identities", "2: identities")
	r.resume()
	r.wantGuests("A", "B")

	r.still = true
	r.identify(2, "C")
	r.tell(2, Leave{})
	r.tell(1, Identities{{Node: "n2", Time: r.now}, {Node: "n9", Time: r.now}})
	r.resume()
	r.identify(2, "D")
	r.wantGuests("A", "C")
}

// The word of a node that stays out is saved once, and reaches the others.
func TestIdentity_OfAnOutsider(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.tell(2, Leave{})
	for _, guest := range []string{"B", "C"} {
		r.tell(1, StaysOut{"n2", config.Machine{Guest: guest}})
	}
	r.want("1: identities", "2: identities")
	r.wantGuests("", "B")
}

// Which targets does node 2 list as wrong?
func TestIdentity_WrongTargets(t *testing.T) {
	t.Parallel()
	type targets = []api.TargetID
	var many targets
	for i := range maxAnswers {
		many = append(many, api.TargetID(fmt.Sprint(i)))
	}
	calledOn := func(p *api.Proof) { p.CalledOn = targets{"a"} }
	wrong := api.Proof{
		Node: 2, By: 1, Time: time.Unix(2000, 0), CalledOff: targets{"b"},
		Answers: []api.DeviceAnswer{{Outcome: api.OutcomeFailed}},
	}
	for name, tc := range map[string]struct {
		then func(*rig)
		want targets
	}{
		"the same again": {func(r *rig) { r.prove(2, calledOff("a")) }, targets{"a"}},
		"a second one":   {func(r *rig) { r.prove(2, calledOff("b")) }, targets{"a", "b"}},
		"too many":       {func(r *rig) { r.prove(2, calledOff(many...)) }, many},
		"a true answer":  {func(r *rig) { r.prove(2, calledOn) }, nil},
		"another node's": {func(r *rig) { r.prove(3, calledOff("b")) }, targets{"a"}},
		"its own check":  {func(r *rig) { r.tell(2, Proved{Proof: wrong}) }, targets{"a"}},
		"a saved proof":  {func(r *rig) { r.tell(1, Proofs{wrong}) }, targets{"a"}},
		"before it joins": {func(r *rig) {
			r.tell(2, Leave{})
			r.tell(1, Proved{Proof: wrong})
			r.tell(2, Join{})
		}, targets{"a"}},
		"a newer list on its disk": {func(r *rig) {
			r.still = true
			r.tell(2, Identities{{Node: "n2", Time: wrong.Time, CalledOff: targets{"b"}}})
			r.identify(2, "B")
			r.wantSent(1, kindIdentity)
			r.resume()
		}, targets{"b"}},
		"that list is behind another message": {func(r *rig) {
			r.still = true
			r.tell(2, Weight{Weight: 1})
			r.tell(2, Identities{{Node: "n2", Time: wrong.Time, CalledOff: targets{"b"}}})
			r.identify(2, "B")
			r.deliver()
			r.wantSent(1, kindIdentity) // A correction would still have the old list.
			r.resume()
		}, targets{"b"}},
	} {
		r := provenRig(t, 3)
		r.prove(2, calledOff("a"))
		tc.then(r)
		if got := r.core(1).IdentityOf("n2").CalledOff; !slices.Equal(got, tc.want) {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// A doubtful machine joins only if it was a member already, because services may then be running on it.
func TestIdentity_HoldsOnlyTheFirstJoin(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	for _, ev := range []Event{Leave{}, Identified{HoldJoin: true}, Join{}} {
		r.tell(2, ev)
	}
	r.wantNodes(1, "member left")
	r.tell(2, PreviousDomain{[]cluster.NodeID{1, 2}})
	r.wantNodes(1, "member member")
}
