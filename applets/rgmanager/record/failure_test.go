package record

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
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
	disrupted := (*Record).Disrupt
	expect("true", disrupted)
	expect("false", disrupted, awaited) // Only its health check can end the disruption.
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

// Node 1 is fenced for the service after each story. The ban of most stories begins at the time 10000.
func TestFailures_LengthOfTheNextBan(t *testing.T) {
	t.Parallel()
	const begin, hour = 10000, 3600
	banned := story(fencedAt(begin-1), fencedAt(begin))
	holds := func(r *Record) { r.MarkHeld(eventAt(0)) }
	back := func(r *Record) { r.Adopt(unseen, n1) }
	for _, tc := range []struct {
		name   string
		before healthStep
		at     int64
		want   time.Duration
	}{
		{"one fencing is forgotten when the service holds", story(fencedAt(begin), holds), begin + 1, 0},
		{"a ban is not", story(banned, holds), begin + 2*hour - 1, 2 * time.Hour},
		{"until it has been over for as long as it lasted", story(banned, holds), begin + 2*hour, 0},
		{"holding elsewhere proves nothing", story(banned, moved, holds, back), begin + 2*hour, 2 * time.Hour},
	} {
		r := running()
		tc.before(r)
		if got := r.NoteFencing(eventAt(tc.at)); got != tc.want {
			t.Errorf("%s: the ban lasts %v, want %v", tc.name, got, tc.want)
		}
	}
}

// Each node has its own ban. A service that has no other node waits for the first one to end.
func TestFailures_BanEnd(t *testing.T) {
	t.Parallel()
	early, late := Fencing{Node: 1, At: 100, Again: true}, Fencing{Node: 2, At: 200, Again: true}
	for _, bans := range [][]Fencing{{early, late}, {late, early}} {
		r := running()
		r.Fencings = bans
		for id, want := range map[cluster.NodeID]int64{0: 3700, 1: 3700, 2: 3800, 3: 0} {
			if got := r.BanEnd(id, 300); got != want {
				t.Errorf("%+v: the ban from node %d ends at %d, want %d", bans, id, got, want)
			}
		}
	}
}

// A failure is held against a node only if the service has then simply worked on another one.
func TestFailures_Blame(t *testing.T) {
	t.Parallel()
	type nodes = []cluster.NodeID
	on := func(m cluster.Member, then healthStep) healthStep {
		return func(r *Record) { r.Adopt(unseen, m); then(r) }
	}
	failsOn := func(m cluster.Member, now int64) healthStep {
		return on(m, func(r *Record) { r.CountFailedStart(eventAt(now), WholeService) })
	}
	worksOn2 := func(now int64) healthStep { return on(n2, passesAt(now)) }
	neverServes := story(awaited, func(r *Record) {
		r.NoteHealthReport(eventAt(100), healthcheck.Report{State: api.HealthFailing})
	})
	failover := story(failsOn(n1, 100), worksOn2(110))
	for _, tc := range []struct {
		name     string
		story    healthStep
		suspects nodes
		blame    Blame
	}{
		{"without a failure, there is no outage", worksOn2(110), nil, Blame{}},
		{"it works on the next node", failover, nodes{1}, Blame{FailedOn: nodes{1}, Suspects: nodes{1}, EndedAt: 110}},
		{"the first node had no failure counted", story(neverServes, worksOn2(110)),
			nodes{1}, Blame{Suspects: nodes{1}, EndedAt: 110}},
		{"it fails on the next node too, and then works there",
			story(failsOn(n1, 100), failsOn(n2, 200), worksOn2(210)),
			nil, Blame{FailedOn: nodes{1, 2}, Suspects: nodes{1, 2}, EndedAt: 210}},
		{"its start stalls on the next node", story(failsOn(n1, 100), on(n2, story(startsAt(100), passesAt(200)))),
			nil, Blame{FailedOn: nodes{1}, Suspects: nodes{1}, EndedAt: 200}},
		{"a relapse continues the outage", story(failover, failsOn(n2, 110+relapseTime-1)),
			nodes{1, 2}, Blame{FailedOn: nodes{1, 2}, Suspects: nodes{1, 2}}},
		{"a later failure begins a new one", story(failover, failsOn(n2, 110+relapseTime)),
			nodes{1, 2}, Blame{FailedOn: nodes{2}, Suspects: nodes{2}}},
		{"further passes do not prolong it", story(failover, worksOn2(115), worksOn2(110+relapseTime)),
			nodes{1}, Blame{}},
		{"a suspect of an earlier outage stays one",
			story(failover, failsOn(n1, 200), failsOn(n2, 201), worksOn2(210)),
			nodes{1}, Blame{FailedOn: nodes{1, 2}, Suspects: nodes{2}, EndedAt: 210}},
		{"an outage without a new suspect ends too", story(failover, failsOn(n1, 200), worksOn2(210)),
			nodes{1}, Blame{FailedOn: nodes{1}, EndedAt: 210}},
	} {
		r := running()
		tc.story(r)
		if !slices.Equal(r.Suspects, tc.suspects) {
			t.Errorf("%s: the suspects are %v, want %v", tc.name, r.Suspects, tc.suspects)
		}
		if !reflect.DeepEqual(r.Blame, tc.blame) {
			t.Errorf("%s: got %+v, want %+v", tc.name, r.Blame, tc.blame)
		}
	}
}
