package record

import (
	"fmt"
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

type healthStep = func(*Record)

func eventAt(now int64) Event { return Event{Now: now, Changed: unseen.Changed} }

// story returns the step that takes some others in turn.
func story(steps ...healthStep) healthStep {
	return func(r *Record) {
		for _, do := range steps {
			do(r)
		}
	}
}

func startsAt(now int64) healthStep { return func(r *Record) { r.AwaitHealth(now, UnprovenStart{}) } }

func passesAt(now int64) healthStep {
	return func(r *Record) {
		r.NoteHealthReport(eventAt(now), healthcheck.Report{State: api.HealthPassing})
	}
}

func reported(now int64, report healthcheck.Report) healthStep {
	return func(r *Record) { r.NoteHealthReport(eventAt(now), report) }
}

var (
	passes  = reported(20, healthcheck.Report{State: api.HealthPassing, Ports: []uint16{80}})
	fails   = reported(30, healthcheck.Report{State: api.HealthFailing})
	rejects = reported(40, healthcheck.Report{State: api.HealthFailing, Rejected: true})
)

func awaited(r *Record)   { r.AwaitHealth(15, UnprovenStart{Waiting: true}) }
func counted(r *Record)   { r.CountFailedHealthCheck(eventAt(30)) }
func rechecked(r *Record) { r.RecheckHealth(eventAt(50)) }
func tried(r *Record)     { r.TryRemedyOn(1); r.TryRemedyOn(2) }

// asking returns a function that takes a running service through some steps, and checks the answer to a question.
func asking(t *testing.T, question func(*Record, *HealthCheck) string) func(want string, steps ...healthStep) {
	t.Parallel()
	return func(want string, steps ...healthStep) {
		t.Helper()
		r := running()
		story(steps...)(r)
		if got := question(r, &r.HealthCheck); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestHealth_Reports(t *testing.T) {
	expect := asking(t, func(r *Record, h *HealthCheck) string {
		return fmt.Sprintf("%d: %s/%s since %d, peer %q", h.Series, r.HealthState, h.Report.State, h.Since,
			h.PeerReport(2).Text)
	})
	peer := func(id cluster.NodeID, text string) healthStep {
		return func(r *Record) { r.NotePeerReport(id, healthcheck.Report{Text: text}) }
	}
	expect(`1: passing/passing since 20, peer "b"`, passes, peer(3, "c"), peer(2, "a"), peer(2, "b"), passes)
	expect(`1: failing/failing since 30, peer ""`, passes, peer(2, "a"), fails)
	expect(`1: failing/failing since 40, peer ""`, fails, rejects)
	expect(`2: / since 50, peer ""`, passes, peer(2, "a"), rechecked)
}

func TestHealth_Changed(t *testing.T) {
	expect := asking(t, func(_ *Record, h *HealthCheck) string { return fmt.Sprint(h.Changed) })
	change := func(from, to uint32) healthStep { return func(r *Record) { r.NoteChanged(unseen, from, to) } }
	expect("true", change(1, 2), fails)
	expect("false", change(1, 2), passes)
	expect("false", change(1, 2), change(2, 3), change(3, 1))
	expect("false", func(r *Record) { r.MarkStopped(unseen) }, change(1, 2))
}

func TestHealth_Suspects(t *testing.T) {
	expect := asking(t, func(r *Record, _ *HealthCheck) string { return fmt.Sprint(r.Suspects) })
	started := func(r *Record) { r.AwaitHealth(15, UnprovenStart{}) }
	closed := reported(30, healthcheck.Report{State: api.HealthFailing, Ports: []uint16{80}})
	expect("[1]", counted)
	expect("[]", counted, passes)
	expect("[1]", awaited, fails)
	expect("[1]", awaited, func(r *Record) { r.Rejoin(unseen, n1, false) }, fails)
	expect("[1]", awaited, reported(30, healthcheck.Report{State: api.HealthPending, Rejected: true}))
	expect("[]", awaited, reported(30, healthcheck.Report{State: api.HealthPending}))
	expect("[]", awaited, reported(30, healthcheck.Report{State: api.HealthFailing, Inconclusive: true}))
	expect("[1]", started, closed)
	expect("[]", started, fails)
	expect("[]", started, passes, closed)
}

func TestHealth_Remedies(t *testing.T) {
	expect := asking(t, func(_ *Record, h *HealthCheck) string { return fmt.Sprintf("%+v", h.Recovery) })
	is := func(x HealthRecovery) string { return fmt.Sprintf("%+v", x) }
	both, begun := []cluster.NodeID{1, 2}, (*Record).BeginHealthRecovery
	exhausted := func(r *Record) { r.ExhaustRemedies(eventAt(7)); r.ReviewHealthLater(8) }
	crash := func(early int64) healthStep {
		return func(r *Record) { r.CountFailure(eventAt(30 + int64(api.FailureMemory.Seconds()) - early)) }
	}
	expect(is(HealthRecovery{Tried: both, ExhaustedAt: 7, ReviewAt: 8, BackOffUntil: 7 + 480}),
		tried, tried, exhausted, fails)
	expect(is(HealthRecovery{BackOffUntil: 7 + 480}), counted, exhausted, passes)
	expect(is(HealthRecovery{Count: 255}), slices.Repeat([]healthStep{begun}, 256)...)
	expect(is(HealthRecovery{Count: 1, BackOffUntil: 20 + 30}), counted, begun, passes, (*Record).ForgetRemedies)
	expect(is(HealthRecovery{Count: 4, BackOffUntil: 20 + 480}), counted, begun, begun, begun, begun, passes)
	expect(is(HealthRecovery{Count: 1}), begun, passes)
	expect(is(HealthRecovery{}), counted, begun, passes, crash(0))
	expect(is(HealthRecovery{Active: true, Tried: both}), counted, tried, crash(0))
	expect(is(HealthRecovery{Tried: both}), counted, passes, tried, crash(1))
	expect(is(HealthRecovery{}), counted, passes, tried, crash(0))
	expect(is(HealthRecovery{Tried: both}), counted, tried, awaited, passesAt(20))
	expect(is(HealthRecovery{ExhaustedAt: 7, BackOffUntil: 7 + 480}),
		func(r *Record) { r.ExhaustRemedies(eventAt(7)) })
	expect(is(HealthRecovery{}), counted, begun, passes, (*Record).EndBackOff)
	expect(is(HealthRecovery{}), counted, begun, tried, func(r *Record) { r.NoteChanged(unseen, 1, 2) })
}

func TestHealth_FailuresAreForgotten(t *testing.T) {
	t.Parallel()
	r := running()
	counted(r)
	tried(r)
	end := 30 + int64(api.FailureMemory.Seconds())
	if !r.UnhealthyOn(2, end-1) {
		t.Error("the failure is forgotten too early")
	}
	if r.UnhealthyOn(2, end) {
		t.Error("the failure is not forgotten in time")
	}
	if r.UnhealthyOn(3, 30) {
		t.Error("a node that was not tried counts as unhealthy")
	}
}

// The first start has taken 10 s. A start that was given up or has stalled is remembered apart from that.
func TestHealth_LengthOfAStart(t *testing.T) {
	t.Parallel()
	givenUp := func(r *Record) { r.CountFailedHealthCheck(eventAt(1030)) }
	unanswerable := reported(1030, healthcheck.Report{State: api.HealthFailing, Inconclusive: true})
	restarts := startsAt(1000)
	for _, tc := range []struct {
		name         string
		story        healthStep
		normal, slow uint32
	}{
		{"a pass without a start", passesAt(1023), 10, 0},
		{"the same after a failure", story(counted, passesAt(1023)), 10, 0},
		{"a slower start", story(restarts, passesAt(1023)), 23, 0},
		{"one in a recovery", story(counted, restarts, passesAt(1022)), 22, 0},
		{"one that stalls in a recovery", story(counted, restarts, passesAt(1023)), 10, 23},
		{"one that is given up", story(restarts, givenUp), 10, 30},
		{"one whose check could not be run", story(restarts, unanswerable, givenUp), 10, 0},
		{"a failure without a start", givenUp, 10, 0},
		{"a normal start after a slow one", story(restarts, givenUp, startsAt(2000), passesAt(2011)), 11, 0},
	} {
		r := running()
		story(startsAt(100), passesAt(110), tc.story)(r)
		if h := r.HealthCheck; h.StartSeconds != tc.normal || h.SlowStart != tc.slow {
			t.Errorf("%s: a normal start takes %d s and a slow one %d s, want %d and %d",
				tc.name, h.StartSeconds, h.SlowStart, tc.normal, tc.slow)
		}
	}
}

// After a change or a restart, a service may have other ports. Its page may get worse only if it was healthy before.
func TestHealth_WhatIsLearnedAgain(t *testing.T) {
	t.Parallel()
	pageWas := func(health api.HealthState) healthStep {
		return reported(20, healthcheck.Report{State: health, PageOK: true})
	}
	for _, tc := range []struct {
		name   string
		story  healthStep
		pageOK bool
	}{
		{"a change", story(pageWas(api.HealthPassing), func(r *Record) { r.NoteChanged(unseen, 1, 2) }), true},
		{"a restart of a healthy service", story(pageWas(api.HealthPassing), (*Record).RelearnPorts), false},
		{"a restart of a failing one", story(pageWas(api.HealthFailing), (*Record).RelearnPorts), true},
	} {
		r := running()
		tc.story(r)
		if h := r.HealthCheck; !h.Relearn || h.Report.PageOK != tc.pageOK {
			t.Errorf("%s: ports are learned again: %t; the page must be good: %t", tc.name, h.Relearn, h.Report.PageOK)
		}
	}
}

// A stop for a health check has failed, so the owner starts the service again, and keeps it until the time 500.
func TestHealth_RevertedStop(t *testing.T) {
	t.Parallel()
	started := func(r *Record) { r.EndTask(unseen); r.MarkStarted(unseen) }
	for claim, holds := range map[string]func(r *Record) bool{
		"the move is called off":              func(r *Record) bool { return r.Target == 0 },
		"no retry is due during the start":    func(r *Record) bool { return r.DueAt() == 0 },
		"the next stop is due after the wait": func(r *Record) bool { started(r); return r.DueAt() == 500 },
		"a stop ends the wait": func(r *Record) bool {
			r.BeginStop(unseen, AfterStopStay)
			return r.HealthCheck.StopRetryAt == 0
		},
		"so does a new owner": func(r *Record) bool { moved(r); return r.HealthCheck.StopRetryAt == 0 },
		"a start that fails too shows that the service keeps failing": func(r *Record) bool {
			r.EndTask(unseen)
			r.KeepAfterFailedRevert(unseen)
			return r.StartedAtRest() && r.Failures == 1 && r.Repeats()
		},
	} {
		r := running()
		r.PlanRelocation(1, 2)
		r.BeginRecovery(unseen, AfterStopRelocate, "")
		r.RevertStop(unseen, 500)
		if !holds(r) {
			t.Errorf("it is not true that %s", claim)
		}
	}
}
