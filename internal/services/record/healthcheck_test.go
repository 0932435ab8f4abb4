package record

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/healthcheck"
)

type healthStep = func(*Record)

func eventAt(now int64) Event { return Event{Now: now, Changed: unseen.Changed} }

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
		for _, do := range steps {
			do(r)
		}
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
	next := func(r *Record) { exhausted(r); r.BeginRoundIfDue(math.MaxInt32) }
	crash := func(early int64) healthStep {
		return func(r *Record) { r.CountFailure(eventAt(30 + int64(api.FailureMemory.Seconds()) - early)) }
	}
	expect(is(HealthRecovery{Tried: both, ExhaustedAt: 7, ReviewAt: 8}), tried, tried, exhausted, fails)
	expect(is(HealthRecovery{}), counted, exhausted, passes)
	expect(is(HealthRecovery{Tried: both, Helped: true, Passed: true}), counted, tried, awaited, passes)
	expect(is(HealthRecovery{Active: true, ReviewAt: 8, Rounds: 2}), counted, tried, next, next)
	expect(is(HealthRecovery{ReviewAt: 8, Rounds: 255}), slices.Repeat([]healthStep{next}, 256)...)
	expect(is(HealthRecovery{Count: 255}), slices.Repeat([]healthStep{begun}, 256)...)
	expect(is(HealthRecovery{Count: 1, BackOffUntil: 20 + 30}), counted, begun, passes, (*Record).ForgetRemedies)
	expect(is(HealthRecovery{Count: 4, BackOffUntil: 20 + 480}), counted, begun, begun, begun, begun, passes)
	expect(is(HealthRecovery{Count: 1}), begun, passes)
	expect(is(HealthRecovery{}), counted, begun, passes, crash(0))
	expect(is(HealthRecovery{Active: true, Tried: both}), counted, tried, crash(0))
	expect(is(HealthRecovery{Tried: both}), counted, passes, tried, crash(1))
	expect(is(HealthRecovery{}), counted, passes, tried, crash(0))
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
