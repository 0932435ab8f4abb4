package record

import (
	"fmt"
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
)

func startFails(r *Record)   { r.CountFailedStart(unseen, WholeService) }
func roundEnds(r *Record)    { r.EndRound() }
func held(r *Record)         { r.MarkHeld(Event{}) }
func moved(r *Record)        { r.Adopt(unseen, n2) }
func lacksSubtree(r *Record) { r.NoteLack(unseen, resource.Lack{Subtrees: "ip", Retried: true}) }

func crashes(culprit string) healthStep {
	return func(r *Record) { r.CountFailedCheck(unseen, culprit, WholeService) }
}

func fencedAt(now int64) healthStep { return func(r *Record) { r.NoteFencing(Event{Now: now}) } }

func TestFailures_Count(t *testing.T) {
	expect := asking(t, func(r *Record, _ *HealthCheck) string {
		return fmt.Sprintf("%d since %d on %d", r.Failures, r.FailingSince, len(r.FailedOn))
	})
	at := func(now int64) healthStep { return func(r *Record) { r.CountFailure(eventAt(now)) } }
	expect("2 since 10 on 1", at(10), at(3609))
	expect("1 since 3610 on 1", at(10), at(3610))
	expect("2 since 10 on 2", at(10), moved, at(20))
}

func TestFailures_WhatSpeaksAgainstANode(t *testing.T) {
	expect := asking(t, func(r *Record, _ *HealthCheck) string {
		return fmt.Sprintf("streak %d, broken %v, suspect %v", r.StreakOn(1), r.BrokenNodes(), r.Suspects)
	})
	const nothing, suspect = "streak 0, broken [], suspect []", "streak 0, broken [], suspect [1]"
	expect("streak 0, broken [1], suspect [1]", startFails, startFails)
	expect(nothing, func(r *Record) { r.CountFailedStart(unseen, 0) })
	expect(nothing, func(r *Record) { r.CountFailedCheck(unseen, "a", 0) })
	expect(suspect, startFails, roundEnds)
	expect(suspect, startFails, func(r *Record) { r.NoteLack(unseen, resource.Lack{}) })
	expect("streak 1, broken [], suspect []", crashes("a"), crashes("b"))
	expect("streak 2, broken [], suspect [1]", crashes("a"), crashes("b"), crashes("a"))
	expect("streak 1, broken [], suspect [1]", awaited, crashes("a"))
	expect("streak 80, broken [], suspect [1]", slices.Repeat([]healthStep{crashes("a")}, 256)...)
	expect(nothing, startFails, held)
	expect(suspect, startFails, awaited, held)
	expect(suspect, startFails, counted, held)
	expect("streak 0, broken [1], suspect [1]", crashes("a"), startFails, lacksSubtree, held)
	expect(nothing, lacksSubtree, held)
}

func TestFailures_Pause(t *testing.T) {
	expect := asking(t, func(r *Record, _ *HealthCheck) string { return fmt.Sprint(r.Pause()) })
	for rounds, want := range map[int]string{0: "60", 1: "10", 2: "20", 3: "40", 4: "60", 257: "60"} {
		expect(want, slices.Repeat([]healthStep{startFails, roundEnds}, rounds)...)
	}
}

func TestFailures_AwaitsProof(t *testing.T) {
	expect := asking(t, func(r *Record, _ *HealthCheck) string { return fmt.Sprint(r.AwaitsProof()) })
	expect("false")
	expect("true", startFails)
	expect("true", startFails, roundEnds, func(r *Record) { r.ClearFailuresOn(1) })
	expect("true", fencedAt(1))
	expect("false", fencedAt(1), moved)
	expect("false", startFails, lacksSubtree)
	expect("true", crashes("a"), lacksSubtree)
}

func TestFailures_Repeats(t *testing.T) {
	expect := asking(t, func(r *Record, _ *HealthCheck) string { return fmt.Sprint(r.Repeats()) })
	starts := func(r *Record) { r.BeginStart(unseen, n1) }
	pauses := func(r *Record) { r.LoseOwner(unseen, true); r.EndRound(); r.RetryLater(9) }
	expect("false", startFails, pauses)
	expect("true", startFails, pauses, pauses)
	expect("false", startFails, pauses, pauses, (*Record).CancelRetry)
	expect("false", startFails, pauses, pauses, func(r *Record) { r.State = api.ServiceDisabled })
	expect("false", startFails, starts)
	expect("true", startFails, pauses, starts)
	expect("true", startFails, pauses, func(r *Record) { r.BeginProbes(unseen, nil, 2) })
	expect("false", startFails, pauses, pauses, moved)
	expect("false", startFails, lacksSubtree)
	expect("true", startFails, lacksSubtree, lacksSubtree)
	expect("true", crashes("a"), crashes("a"), crashes("b"))
}

func TestFailures_Ban(t *testing.T) {
	expect := asking(t, func(r *Record, _ *HealthCheck) string { return fmt.Sprint(r.BarredNodes(4000)) })
	expect("[]", fencedAt(500))
	expect("[1]", fencedAt(300), fencedAt(401))
	expect("[]", fencedAt(300), fencedAt(400))
	expect("[]", fencedAt(300), fencedAt(3900))
	expect("[1]", fencedAt(500), fencedAt(600), fencedAt(700))
	expect("[]", fencedAt(500), moved, fencedAt(600))
	expect("[]", fencedAt(500), held, fencedAt(600))
	expect("[1]", fencedAt(500), fencedAt(600), moved, held)
}
