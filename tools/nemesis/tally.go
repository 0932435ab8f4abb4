// This file counts what a run has played, for the summary at its end. A "stop" is a round that went wrong. A "missed"
// action could not be injected, for example because its node was off.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// counts has a number for each name.
type counts map[string]int

// describe returns a line such as "3 faults: hang 1, logoff 2", or nothing if nothing was counted.
func (c counts) describe(what string) string {
	var each []string
	sum := 0
	for _, name := range slices.Sorted(maps.Keys(c)) {
		each = append(each, fmt.Sprint(name, " ", c[name]))
		sum += c[name]
	}
	if sum == 0 {
		return ""
	}
	return fmt.Sprintf("%d %s: %s\n", sum, what, strings.Join(each, ", "))
}

// A tally counts what was played.
type tally struct {
	rounds, hardened, stops int
	took                    time.Duration
	// fenced counts the rounds whose own steps have made the cluster log a node off, and promised those that have
	// tested a promise to survive.
	fenced, promised int
	// unpromised counts the rounds that were right, but in which haobox status never promised to survive a loss.
	unpromised int
	// These count by action.
	actions, missed, faults counts
	// These count the faults and the acknowledged rows by shape.
	clusters, rows counts
	// outcomes counts the verdicts. A round without a loss counts as one without a promise.
	outcomes counts
	// shapes counts the rounds.
	shapes counts
}

func newTally() tally {
	return tally{actions: counts{}, missed: counts{}, faults: counts{}, clusters: counts{}, rows: counts{},
		outcomes: counts{}, shapes: counts{}}
}

// faults lists the actions of a round that are no commands, and were not missed.
func (r *round) faults() (names []string) {
	commands := slices.Concat(operatorActions, configActions, operationActions)
	for _, s := range r.steps {
		if !slices.Contains(commands, s.action) && !s.is(benign) {
			names = append(names, s.name)
		}
	}
	for _, name := range r.missed {
		if i := slices.Index(names, name); i >= 0 {
			names = slices.Delete(names, i, i+1)
		}
	}
	return names
}

func (t *tally) add(r *round, took time.Duration, stop bool) {
	t.rounds++
	if r.hardened {
		t.hardened++
	}
	t.took += took
	t.rows[r.shape.String()] += r.newRows
	for _, s := range r.steps {
		t.actions[s.name]++
	}
	for _, name := range r.missed {
		t.missed[name]++
	}
	for _, name := range r.faults() {
		t.faults[name]++
		t.clusters[r.shape.String()]++
	}
	t.shapes[r.shape.String()]++
	for _, p := range r.promises {
		t.outcomes[string(p.verdict)]++
	}
	if r.promises == nil {
		t.outcomes[string(noPromise)]++
	}
	if r.fencings > 0 {
		t.fenced++
	}
	if r.testedPromise() {
		t.promised++
	}
	if stop {
		t.stops++
	}
}

// tooFewPromises reports whether most rounds were right only because haobox status promised nothing.
func (t tally) tooFewPromises() bool { return 2*t.unpromised > t.rounds }

func (t tally) String() string {
	return t.actions.describe("actions") + t.missed.describe("missed") + t.faults.describe("faults") +
		t.clusters.describe("faults by cluster") + t.rows.describe("acknowledged rows") +
		t.shapes.describe("rounds by cluster") + t.outcomes.describe("outcomes") +
		fmt.Sprintf("%d rounds had hardened machines\n", t.hardened) +
		fmt.Sprintf("%d rounds led to a fencing, and %d tested a promise to survive\n", t.fenced, t.promised) +
		fmt.Sprintf("nemesis: %d rounds, %d stops, %d promises kept, %.0f s a round\n",
			t.rounds, t.stops, t.outcomes[string(kept)], t.took.Seconds()/float64(max(t.rounds, 1)))
}
