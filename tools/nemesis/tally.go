// This file counts what a run has played, for the summary at its end. A run consists of rounds, each of which plays
// some actions (faults and commands) against a cluster.
//
//   - A "stop" is a round that went wrong.
//   - A "missed" action could not be injected, for example because its node was off.
//   - A "shape" is a kind of cluster, such as two nodes with a quorum disk.
//   - A "promise" is what "haobox status" says about whether the cluster would survive a loss.
//   - A "hardened" round runs on machines that are locked down as the CIS benchmarks demand.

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
	// fenced counts the rounds whose own steps have made the cluster log a node off.
	fenced int
	// promised counts the rounds that have tested a promise to survive.
	promised int
	// unpromised counts the rounds that went well, but in which haobox status never promised to survive a loss. The
	// caller of add counts them.
	unpromised int
	// These count by action.
	actions, missed, faults counts
	// These count by shape. The rows are those that a database has acknowledged.
	roundsByShape, faultsByShape, rowsByShape counts
	// outcomes counts the verdicts on the promises. A round without a loss counts as one without a promise.
	outcomes counts
}

func newTally() tally {
	return tally{
		actions: counts{}, missed: counts{}, faults: counts{}, outcomes: counts{},
		roundsByShape: counts{}, faultsByShape: counts{}, rowsByShape: counts{},
	}
}

// faults lists the faults that a round has injected: its actions, except for commands, harmless steps and those that
// were missed. An action that was played twice is listed twice.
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

// add counts a round that has ended. stop says that it went wrong.
func (t *tally) add(r *round, took time.Duration, stop bool) {
	t.rounds++
	if r.hardened {
		t.hardened++
	}
	t.took += took
	t.rowsByShape[r.shape.String()] += r.newRows
	for _, s := range r.steps {
		t.actions[s.name]++
	}
	for _, name := range r.missed {
		t.missed[name]++
	}
	for _, name := range r.faults() {
		t.faults[name]++
		t.faultsByShape[r.shape.String()]++
	}
	t.roundsByShape[r.shape.String()]++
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
		t.faultsByShape.describe("faults by cluster") + t.rowsByShape.describe("acknowledged rows") +
		t.roundsByShape.describe("rounds by cluster") + t.outcomes.describe("outcomes") +
		fmt.Sprintf("%d rounds had hardened machines\n", t.hardened) +
		fmt.Sprintf("%d rounds led to a fencing, and %d tested a promise to survive\n", t.fenced, t.promised) +
		fmt.Sprintf("nemesis: %d rounds, %d stops, %d promises kept, %.0f s a round\n",
			t.rounds, t.stops, t.outcomes[string(kept)], t.took.Seconds()/float64(max(t.rounds, 1)))
}
