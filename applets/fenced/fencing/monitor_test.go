package fencing

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// These tests are about routine proofs, by which the daemons monitor the fence devices. A fault must show soon, but
// the devices, the group and the disks must not be troubled without need.

// withDevices gives the nodes, from the first on, the fence devices that a text names.
func withDevices(names ...string) func(*Config) {
	return func(c *Config) {
		for i, text := range names {
			c.Nodes[i].Devices = strings.Fields(text)
		}
	}
}

const wrongPort = "the port is wrong"

func routine(p *api.Proof) { p.Routine = true }

// failingForGood is a failure that only an administrator can end. rig.prove gives it its cause.
func failingForGood(p *api.Proof) {
	failing(p)
	p.Answers[0].Detail = wrongPort
}

// withBackup adds a second method, whose device has an outcome.
func withBackup(outcome api.Outcome) func(*api.Proof) {
	return func(p *api.Proof) {
		p.Answers = append(p.Answers, api.DeviceAnswer{Method: "backup", Device: "b", Outcome: outcome})
	}
}

// workingProof says that the device d works for a node.
func workingProof(id cluster.NodeID) api.Proof {
	return api.Proof{Node: id, Answers: []api.DeviceAnswer{{Method: "m", Device: "d", Outcome: api.OutcomeWorks}}}
}

// monitor lets node 1 make a routine proof of node 2, which takes some time. change edits the result.
func (r *rig) monitor(takes time.Duration, change ...func(*api.Proof)) {
	r.t.Helper()
	r.tell(1, ProofStarted{2})
	r.wait(takes)
	r.prove(2, append(change, routine)...)
}

// proveWhenDue lets all nodes make the routine proofs that become due within some time. It counts them by the node
// that was asked about.
func (r *rig) proveWhenDue(d time.Duration) map[cluster.NodeID]int {
	r.t.Helper()
	counts := map[cluster.NodeID]int{}
	for end := r.now.Add(d); r.now.Before(end); r.wait(time.Second) {
		for _, c := range r.cores {
			id, due := c.NextProof()
			if id == 0 || due.After(r.now) {
				continue
			}
			p := workingProof(id)
			routine(&p)
			r.tell(c.self.Node, ProofStarted{id})
			r.tell(c.self.Node, Proved{Proof: p})
			counts[id]++
		}
	}
	return counts
}

// Each device is asked every minute, but about only one of its nodes. If possible, the master does that.
func TestMonitor_OneNodeForEachDevice(t *testing.T) {
	t.Parallel()
	type counts = map[cluster.NodeID]int
	for name, tc := range map[string]struct {
		devices []string
		leaves  cluster.NodeID
		want    counts
	}{
		"one device for all":        {devices: []string{"d", "d", "d"}, want: counts{1: 1, 2: 4, 3: 1}},
		"one device for each":       {devices: []string{"a", "b", "c"}, want: counts{1: 4, 2: 4, 3: 4}},
		"a second device of a node": {devices: []string{"d", "d", "d e"}, want: counts{1: 1, 2: 4, 3: 4}},
		"that node has left":        {devices: []string{"d", "d", "d"}, leaves: 2, want: counts{1: 1, 3: 4}},
	} {
		r := newRig(t, 3, withDevices(tc.devices...))
		if tc.leaves != 0 {
			r.tell(tc.leaves, Leave{})
		}
		if diff := cmp.Diff(tc.want, r.proveWhenDue(3*monitorEvery+monitorEvery/2)); diff != "" {
			t.Errorf("%s: proofs by node (-want +got)\n%s", name, diff)
		}
	}
}

// A slow device is asked less often. Each pause is cut so that it ends with a round of the routine messages.
func TestMonitor_Pause(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		then func(*rig)
		want time.Duration
	}{
		"a quick device": {func(r *rig) { r.monitor(time.Second) }, monitorEvery},
		"a slow device":  {func(r *rig) { r.monitor(12 * time.Second) }, restFactor * 12 * time.Second},
		"a check by hand does not make it seem slow": {func(r *rig) {
			r.monitor(time.Second)
			r.wait(30 * time.Second)
			r.prove(2)
		}, monitorEvery},
	} {
		r := newRig(t, 2, withDevices("d", "d"))
		tc.then(r)
		want := r.now.Add(tc.want).Truncate(cluster.RoundEvery)
		if _, due := r.core(1).NextProof(); !due.Equal(want) {
			t.Errorf("%s: the next proof is due in %v, want %v", name, due.Sub(r.now), want.Sub(r.now))
		}
	}
}

// A proof asks all its questions at first, once an hour, and after a failure.
func TestMonitor_BriefProofs(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, withDevices("d", "d"))
	for _, step := range []struct {
		name         string
		after        time.Duration
		fails, brief bool
	}{
		{name: "the first"},
		{name: "the second", after: time.Minute, brief: true},
		{name: "the last of the hour", after: fullProofEvery - time.Minute - 1, brief: true},
		{name: "the first of the next hour", after: 1},
		{name: "one that is going to fail", after: time.Minute, fails: true, brief: true},
		{name: "the one after the failure", after: time.Minute},
		{name: "the one after the repair", after: time.Minute, brief: true},
	} {
		r.wait(step.after)
		r.tell(1, ProofStarted{2})
		if got := r.core(1).ProofIsBrief(2); got != step.brief {
			t.Errorf("%s is brief: %v", step.name, got)
		}
		if step.fails {
			r.prove(2, routine, failingForGood)
		} else {
			r.prove(2, routine)
		}
	}
}

// Node 1 makes two routine proofs of node 2. Does it send the second one to the group at once?
func TestMonitor_WhatIsSent(t *testing.T) {
	t.Parallel()
	type edits = []func(*api.Proof)
	after := func(d time.Duration) func(*rig) { return func(r *rig) { r.wait(d) } }
	withheld := func(p *api.Proof) { failing(p); p.Answers[0].Detail = WithheldDetail }
	for name, tc := range map[string]struct {
		first, second edits
		between       func(*rig)
		sent          bool
	}{
		"the same again":               {between: after(renewEvery - 1)},
		"the same, to renew it":        {between: after(renewEvery), sent: true},
		"the same, with a new reason":  {between: func(r *rig) { r.tell(1, PasswordChanged{}) }, sent: true},
		"another answer":               {second: edits{withBackup(api.OutcomeWorks)}, sent: true},
		"no answer":                    {second: edits{unanswered}},
		"a repair":                     {first: edits{failing}, sent: true},
		"a failed device is not asked": {first: edits{failing}, second: edits{withheld}},

		"a failure that may pass":    {second: edits{failing}},
		"a failure that cannot pass": {second: edits{failingForGood}, sent: true},
		"a running node is off":      {second: edits{failing, calledOff("t")}, sent: true},
		"a failure after a change":   {second: edits{failing, otherConfig}, sent: true},
		"a failure of a device that has never worked": {
			first: edits{unanswered}, second: edits{failing}, sent: true,
		},
		"a failure of the last method that worked": {
			first:  edits{failing, withBackup(api.OutcomeWorks)},
			second: edits{failing, withBackup(api.OutcomeFailed)}, sent: true,
		},
		"a failure where only another node's path has worked": {
			between: func(r *rig) { r.tell(3, Proved{Proof: workingProof(2)}) }, second: edits{failing}, sent: true,
		},
		"a failure for a new machine": {
			between: func(r *rig) { r.wait(time.Second); r.identify(2, "B") }, second: edits{failing}, sent: true,
		},
	} {
		r := newRig(t, 3)
		r.monitor(0, tc.first...)
		if tc.between != nil {
			tc.between(r)
		}
		r.still = true
		r.monitor(0, tc.second...)
		if got := r.core(1).ProofInFlight(); got != tc.sent {
			t.Errorf("%s: it is sent: %v", name, got)
		}
	}
}

// A device that has worked is reported when two attempts or more have failed, over failureGrace.
func TestMonitor_FailureGrace(t *testing.T) {
	t.Parallel()
	wantReported := func(r *rig, want bool) {
		r.t.Helper()
		if p := r.core(2).ProofStatuses(r.now)[1].Proof; (p.Failure() != nil) != want {
			r.t.Fatalf("a failure should be reported: %v; the proof is %+v", want, p)
		}
	}
	for name, story := range map[string]func(r *rig){
		"the time counts from the start of the first attempt": func(r *rig) {
			began := r.now
			r.monitor(5*time.Second, failing)
			r.monitor(failureGrace-5*time.Second-1, failing)
			wantReported(r, false)
			r.monitor(1, failing)
			wantReported(r, true)
			r.wantLog(1, "fence device d has failed for n2; trying again")
			if since := r.core(2).ProofStatuses(r.now)[1].Proof.Since; !since.Equal(began) {
				r.t.Errorf("it has failed since %v, want %v", since, began)
			}
		},
		"or from its end, if the start is forgotten": func(r *rig) {
			r.tell(1, ProofStarted{2})
			r.tell(1, ProveAgain{})
			r.prove(2, routine, failing)
			r.monitor(failureGrace-1, failing)
			wantReported(r, false)
		},
		"one slow attempt is not enough": func(r *rig) {
			r.monitor(2*failureGrace, failing)
			wantReported(r, false)
			r.monitor(0, failing)
			wantReported(r, true)
		},
		"a success starts the time again": func(r *rig) {
			r.monitor(0, failing)
			r.monitor(failureGrace)
			r.monitor(0, failing)
			wantReported(r, false)
		},
		"so does a check by hand": func(r *rig) {
			r.monitor(0, failing)
			r.wait(failureGrace)
			r.prove(2)
			r.monitor(0, failing)
			wantReported(r, false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 2)
			r.monitor(0)
			r.wait(monitorEvery)
			story(r)
		})
	}
}

// Nodes 2 and 3 share a device, and node 4 has another one. If the routine proof of node 2 finds that the device has
// failed or is back, the status must not say the opposite of node 3 for minutes.
func TestMonitor_SharedDevice(t *testing.T) {
	t.Parallel()
	bothFail := func(r *rig) { r.prove(2, failing); r.prove(3, failing) }
	for name, tc := range map[string]struct {
		then func(*rig)
		due  []cluster.NodeID
	}{
		"it fails":              {func(r *rig) { r.monitor(0, failingForGood) }, []cluster.NodeID{3}},
		"it is back":            {func(r *rig) { bothFail(r); r.monitor(0) }, []cluster.NodeID{3}},
		"that is known already": {func(r *rig) { r.prove(3, failing); r.monitor(0, failingForGood) }, nil},
		"a check by hand fails": {func(r *rig) { r.prove(2, failing) }, nil},
		"it gives no answer":    {func(r *rig) { bothFail(r); r.identify(2, "B"); r.monitor(0, unanswered) }, nil},
		"it fails only for node 3": {func(r *rig) {
			r.prove(3, failing)
			r.monitor(0, withBackup(api.OutcomeWorks))
		}, nil},
	} {
		r := newRig(t, 4, withDevices("d", "d", "d", "e"))
		r.prove(2)
		r.prove(3)
		r.prove(4, func(p *api.Proof) { p.Answers[0].Device = "e" })
		tc.then(r)
		var due []cluster.NodeID
		for range r.cfg.Nodes {
			if id, at := r.core(1).NextProof(); !at.After(r.now) {
				due = append(due, id)
				r.tell(1, ProofStarted{id})
			}
		}
		if !slices.Equal(due, tc.due) {
			t.Errorf("%s: the proofs of %v are due, want %v", name, due, tc.due)
		}
	}
}

// A second proof is written to the disks only if it says something new, or the saved one is old.
func TestMonitor_WhatIsSaved(t *testing.T) {
	t.Parallel()
	same := func(*api.Proof) {}
	for name, tc := range map[string]struct {
		after  time.Duration
		by     cluster.NodeID
		change func(*api.Proof)
		saved  bool
	}{
		"the same again":         {saveEvery - 1, 1, same, false},
		"the same, much later":   {saveEvery, 1, same, true},
		"by another node":        {time.Second, 3, same, true},
		"a failure":              {time.Second, 1, failing, true},
		"a real fencing":         {time.Second, 1, authoritative, true},
		"in a new configuration": {time.Second, 1, otherConfig, true},
	} {
		r := newRig(t, 3)
		r.prove(2)
		r.wait(tc.after)
		p := workingProof(2)
		tc.change(&p)
		r.tell(tc.by, Proved{Proof: p})
		if got := slices.Contains(r.did, "2: proofs"); got != tc.saved {
			t.Errorf("%s: it is saved: %v", name, got)
		}
	}
}
