package record

import (
	"math/rand/v2"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

var (
	n1, n2 = cluster.Member{Node: 1, Instance: 7}, cluster.Member{Node: 2, Instance: 8}
	unseen = Event{Changed: func(*Record, Service, cluster.NodeID) {}}
)

// running returns a service that is started on n1.
func running() *Record {
	r := New("service:web")
	r.Adopt(unseen, n1)
	return r
}

// withoutProof are transitions that neither prove the end of a failed stop nor override it.
var withoutProof = []func(*Record, Event){
	(*Record).MarkStarted, (*Record).MarkStopped, (*Record).Disable, (*Record).AwaitStart, (*Record).StopByHand,
	(*Record).UndoDisable,
	func(r *Record, ev Event) { r.EndTask(ev) },
	func(r *Record, ev Event) { r.BeginStart(ev, n2) },
	func(r *Record, ev Event) { r.Claim(ev, n2) },
	func(r *Record, ev Event) { r.Rejoin(ev, n1, true) },
	func(r *Record, ev Event) { r.BeginMigration(ev, 2) },
	func(r *Record, ev Event) { r.MarkMigrated(ev, n2) },
	func(r *Record, ev Event) { r.BeginStop(ev, AfterStopRemove) },
	func(r *Record, ev Event) { r.BeginRecovery(ev, AfterStopRecover, "") },
	func(r *Record, ev Event) { r.LoseOwner(ev, true) },
	func(r *Record, ev Event) { r.MarkFailed(ev, 1, false) },
	func(r *Record, ev Event) { r.MarkFailed(ev, 1, true) },
	func(r *Record, ev Event) { r.RetryFailedStop(ev, 9) },
	func(r *Record, ev Event) { r.BeginProbes(ev, nil, 2) },
	func(r *Record, ev Event) { r.Freeze(ev, !r.Frozen()) },
	func(r *Record, ev Event) { r.NoteLack(ev, resource.Lack{Subtrees: "ip"}) },
	func(r *Record, ev Event) { r.NoteHealthReport(ev, healthcheck.Report{State: api.HealthPassing}) },
	(*Record).RecheckHealth,
	(*Record).CountFailure,
}

// Even a caller that gets the order wrong cannot start a service after a failed stop, or change one unseen.
func TestTransitions_InAnyOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2000) {
		random, r := rand.New(rand.NewPCG(seed, 0)), running()
		shown, host, failed := r.Service, r.Host(), false
		ev := Event{Changed: func(r *Record, old Service, oldHost cluster.NodeID) {
			if old != shown || oldHost != host {
				t.Fatalf("seed %d: a change begins at %+v, but the last one ended at %+v", seed, old, shown)
			}
			shown, host = r.Service, r.Host()
		}}
		for range 12 {
			withoutProof[random.IntN(len(withoutProof))](r, ev)
			failed = failed || r.StopFailedOn != 0
			if failed && (r.State == api.ServiceStarting || r.Task == TaskStart) {
				t.Fatalf("seed %d: %s after a failed stop", seed, r.Summary())
			}
			if shown != r.Service || host != r.Host() {
				t.Fatalf("seed %d: %s was not published", seed, r.Summary())
			}
		}
	}
}

func TestFailedStop_WhatAllowsAStart(t *testing.T) {
	t.Parallel()
	disable := func(r *Record) { r.MarkFailed(unseen, 1, true) }
	for name, tc := range map[string]struct {
		do   func(*Record)
		want string
	}{
		"proof":             {func(r *Record) { r.EndFailedStop(unseen) }, "web starting on 2"},
		"a wish to start":   {func(r *Record) { r.AwaitStart(unseen) }, "web failed"},
		"an early override": {(*Record).OverrideFailedStop, "web failed"},
		"a disable":         {disable, "web disabled"},
		"and an override":   {func(r *Record) { disable(r); r.OverrideFailedStop() }, "web starting on 2"},
		"that has to wait": {
			func(r *Record) { disable(r); r.OverrideFailedStop(); r.AwaitStart(unseen) }, "web starting on 2",
		},
		"or is taken back": {func(r *Record) { disable(r); r.OverrideFailedStop(); r.Disable(unseen) },
			"web disabled"},
	} {
		r := running()
		r.MarkFailed(unseen, 1, false)
		tc.do(r)
		r.BeginStart(unseen, n2)
		if r.Summary() != tc.want || r.Check() != nil {
			t.Errorf("%s: got %s (%v), want %s", name, r.Summary(), r.Check(), tc.want)
		}
	}
}

func TestOwner_StaysWithoutProof(t *testing.T) {
	t.Parallel()
	r := running()
	r.Disable(unseen)
	r.AwaitStart(unseen)
	r.StopByHand(unseen)
	if r.Summary() != "web started on 1" {
		t.Error(r.Summary())
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(*Record){
		"started without an owner": func(r *Record) { r.Owner = 0 },
		"stopping without a task":  func(r *Record) { r.State = api.ServiceStopping },
		"failed on no node":        func(r *Record) { r.MarkFailed(unseen, 0, false) },
		"starting although stuck":  func(r *Record) { r.BeginStart(unseen, n2); r.StopFailedOn = 1 },
		"probes without the task":  func(r *Record) { r.PendingProbes = []cluster.NodeID{2} },
		"a start after no probes":  func(r *Record) { r.StartAfterProbes = 2 },
		"refreshed without probes": func(r *Record) { r.Refresh.Phase = RefreshProbing },
		"stopped and passing":      func(r *Record) { r.MarkStopped(unseen); passes(r) },
		"stopped and unproven":     func(r *Record) { r.MarkStopped(unseen); awaited(r) },
		"stopped with a process":   func(r *Record) { r.MarkStopped(unseen); r.OwnerInstance = 7 },
		"stopped without subtrees": func(r *Record) { r.MarkStopped(unseen); r.Lack.Retried = true },
		"partial without an owner": func(r *Record) { r.MarkStopped(unseen); r.Flags = api.FlagPartial },
	} {
		r := running()
		damage(r)
		if r.Check() == nil {
			t.Errorf("a record may be %s", name)
		}
	}
}

func TestCheck_TheLifeOfAGuest(t *testing.T) {
	t.Parallel()
	r := running()
	for i, step := range []func(){
		func() { r.BeginMigration(unseen, 2) },
		func() { r.MarkMigrated(unseen, n2); awaited(r); passes(r) },
		func() { r.BeginRecovery(unseen, AfterStopRecover, "") },
		func() { r.MarkStopped(unseen); r.BeginProbes(unseen, []cluster.NodeID{1}, 2) },
	} {
		step()
		if err := r.Check(); err != nil {
			t.Errorf("step %d: %v", i, err)
		}
		r.EndTask(unseen)
	}
}

func TestTransitions_Details(t *testing.T) {
	t.Parallel()
	for claim, holds := range map[string]func(r *Record) bool{
		"an adoption settles the location": func(r *Record) bool { return r.LocationKnown },
		"a thaw keeps what is lacking": func(r *Record) bool {
			r.NoteLack(unseen, resource.Lack{Subtrees: "ip"})
			r.Freeze(unseen, false)
			return r.Lack.Subtrees == "ip"
		},
		"a refused claim keeps the appointment": func(r *Record) bool {
			r.Appoint(2)
			r.MarkFailed(unseen, 1, false)
			r.Claim(unseen, n2)
			return r.Successor == 2
		},
		"only a failed stop is overridden": func(r *Record) bool { r.OverrideFailedStop(); return !r.StopOverridden },
		"no fallback without an origin":    func(r *Record) bool { return !r.FallBack() },
		"an empty receipt only removes one": func(r *Record) bool {
			r.NoteReceipt(Receipt{Node: 2})
			return r.Receipts == nil
		},
		"displacing ends": func(r *Record) bool {
			r.BeginDisplacing()
			r.EndDisplacing()
			return !r.Displacing
		},
		"a claim settles the location": func(r *Record) bool {
			r.LoseOwner(unseen, false)
			r.Claim(unseen, n2)
			return r.LocationKnown
		},
		"repeating a failed stop does not": func(r *Record) bool {
			r.LoseOwner(unseen, false)
			r.MarkFailed(unseen, 1, true)
			return !r.LocationKnown
		},
		"probes end with their task": func(r *Record) bool {
			r.BeginProbes(unseen, []cluster.NodeID{2}, 2)
			r.EndTask(unseen)
			return r.Check() == nil
		},
		"a start places the service anew": func(r *Record) bool {
			r.ReconsiderFailback()
			r.PassOver([]Preference{{Node: 2}})
			r.BeginStart(unseen, n1)
			return !r.Reevaluate.Failback && !r.IsPassedOver(2)
		},
		"a change ties a service to its node only until it has started": func(r *Record) bool {
			r.NoteStopForChange()
			r.MarkStarted(unseen)
			return !r.KeepsNode
		},
		"an adopted service has no restarts, and waits for no retry": func(r *Record) bool {
			r.Restarts = 1
			r.RetryLater(9)
			r.Adopt(unseen, n2)
			return r.Restarts == 0 && r.RetryAt == 0
		},
		"a failure is acknowledged with a new epoch": func(r *Record) bool {
			before := r.Epoch
			r.AcknowledgeFailure()
			return r.Epoch == before+1
		},
		"a move for subtrees may go back to the origin": func(r *Record) bool {
			r.PlanRelocation(2, 1)
			r.PlanMoveForSubtrees(nil)
			return r.Origin == 2 && r.BackAtOrigin
		},
		"or else ends on the owner": func(r *Record) bool {
			r.PlanRelocation(2, 1)
			r.PlanMoveForSubtrees([]cluster.NodeID{2})
			return r.Origin == 1 && !r.BackAtOrigin
		},
	} {
		if !holds(running()) {
			t.Errorf("it is not true that %s", claim)
		}
	}
}
