package quorumdisk

import (
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// Heuristic is a program or built-in check that tests whether this node is fit to run, such as a ping of the router.
// While it is up, it adds its Score to the score of the node (qdisk(5)).
type Heuristic struct {
	Program  string
	Score    int
	Interval time.Duration
	// TKO is how many failed runs in a row take a heuristic down.
	TKO int
}

// ErrUnclear means that a heuristic could not be run, or not with the rights that it may need.
var ErrUnclear = errors.New("cannot tell")

// Heuristics decides when heuristics run and what they are worth. It runs nothing itself, but returns actions for its
// caller to carry out. A run that takes longer than its limit takes the heuristic down at once, whatever its result
// turns out to be. It is not safe for concurrent use.
type Heuristics struct {
	// Limit is the longest run.
	Limit time.Duration
	// MaxPause is added to Limit for a heuristic that may have to wait for a disk.
	MaxPause time.Duration
	all      []heuristic
	// scoreReported is true once lastScore was returned as an action.
	scoreReported bool
	lastScore     ScoreOf
}

type heuristic struct {
	Heuristic
	// redacted is Program without passwords, for the log and the status.
	redacted string
	// up is true while the heuristic adds its score.
	up bool
	// misses counts its failed runs in a row.
	misses int
	// running is true from RunHeuristic until that run has ended.
	running bool
	// overdue is true if the present run has taken longer than the limit.
	overdue bool
	// lastRunHung is true if its last run was overdue, which the log has said.
	lastRunHung          bool
	startedAt, nextRunAt time.Duration
}

// ScoreOf is a score and the highest possible one.
type ScoreOf struct{ Score, Max int }

// HeuristicAction is one of RunHeuristic, EndHeuristic, Log and ScoreOf.
type HeuristicAction interface{ heuristicAction() }

// RunHeuristic asks the caller to start a heuristic, and EndHeuristic to kill its run. The caller must call Ended or
// Unknown once for each run, even for one that it has killed.
type (
	RunHeuristic struct{ Index int }
	EndHeuristic struct{ Index int }
)

func (RunHeuristic) heuristicAction() {}
func (EndHeuristic) heuristicAction() {}
func (Log) heuristicAction()          {}
func (ScoreOf) heuristicAction()      {}

// NewHeuristics returns heuristics that are all down. Without any the score is
// 1 of 1. interval and tko are those of the daemon: a run may take as long as
// the daemon may be silent, less a cycle.
func NewHeuristics(all []Heuristic, interval time.Duration, tko int) *Heuristics {
	h := &Heuristics{Limit: max(interval*time.Duration(tko-1), time.Second)}
	for _, x := range all {
		h.all = append(h.all, heuristic{Heuristic: x, redacted: config.WithoutPasswords(x.Program)})
	}
	return h
}

// At returns a heuristic.
func (h *Heuristics) At(i int) Heuristic { return h.all[i].Heuristic }

// LimitOf returns the longest run of a heuristic.
func (h *Heuristics) LimitOf(i int) time.Duration {
	if h.all[i].readsDisk() {
		return h.Limit + h.MaxPause
	}
	return h.Limit
}

// Dump returns the state of all heuristics.
func (h *Heuristics) Dump() []api.Heuristic {
	out := []api.Heuristic{}
	for _, x := range h.all {
		out = append(out,
			api.Heuristic{
				Program: x.redacted, Score: x.Score, Up: x.up, Misses: x.misses, TKO: x.TKO, Running: x.running,
			})
	}
	return out
}

// Tick starts the heuristics that are due, and ends the runs that take too long. Call it every second, with the time
// of a monotonic clock.
func (h *Heuristics) Tick(now time.Duration) []HeuristicAction {
	var out []HeuristicAction
	for i := range h.all {
		x := &h.all[i]
		onTimeSoFar := x.running && !x.overdue
		switch {
		case onTimeSoFar && now-x.startedAt > h.LimitOf(i):
			level := Notice
			if x.lastRunHung {
				level = Debug // The log has already said that it hangs.
			}
			x.overdue, x.lastRunHung, x.up, x.misses = true, true, false, x.TKO
			out = append(out,
				Log{level, fmt.Sprintf("Heuristic: '%s' DOWN - Exceeded timeout of %d seconds", x.redacted,
					int(h.LimitOf(i)/time.Second))}, EndHeuristic{i})
		case !x.running && now >= x.nextRunAt:
			x.running, x.overdue, x.startedAt, x.nextRunAt = true, false, now, now+x.Interval
			out = append(out, RunHeuristic{i})
		}
	}
	return h.score(out)
}

// Ended is called when a run is over; why says how it failed.
func (h *Heuristics) Ended(i int, ok bool, why string) []HeuristicAction {
	x := &h.all[i]
	if !x.running {
		return nil
	}
	x.running = false
	x.lastRunHung = x.overdue
	if x.overdue {
		ok, x.overdue = false, false
	}
	var out []HeuristicAction
	switch {
	case ok:
		if !x.up {
			out = append(out, Log{Notice, fmt.Sprintf("Heuristic: '%s' UP", x.redacted)})
		}
		x.up, x.misses = true, 0
	case x.up:
		out = append(out, Log{Debug, fmt.Sprintf("Heuristic: '%s': %s", x.redacted, why)})
		x.misses++
		if x.misses >= x.TKO {
			x.up = false
			out = append(out, Log{Notice, fmt.Sprintf("Heuristic: '%s' DOWN (%d/%d)", x.redacted, x.misses, x.TKO)})
		} else {
			out = append(out, Log{Debug, fmt.Sprintf("Heuristic: '%s' missed (%d/%d)", x.redacted, x.misses, x.TKO)})
		}
	}
	return h.score(out)
}

// Unknown is called in the place of Ended when a run says nothing: the program could
// not be started, or not as it should. The heuristic stays up or down as it was, and the next Tick runs it again. A
// run that was overdue still counts as failed.
func (h *Heuristics) Unknown(i int, why string) []HeuristicAction {
	x := &h.all[i]
	if !x.running || x.overdue {
		return h.Ended(i, false, why)
	}
	x.running, x.nextRunAt = false, x.startedAt
	return []HeuristicAction{Log{Debug, fmt.Sprintf("Heuristic: '%s': %s", x.redacted, why)}}
}

// score appends the score if it has changed.
func (h *Heuristics) score(out []HeuristicAction) []HeuristicAction {
	s := ScoreOf{}
	for _, x := range h.all {
		s.Max += x.Score
		if x.up {
			s.Score += x.Score
		}
	}
	if len(h.all) == 0 {
		s = ScoreOf{1, 1}
	}
	if h.scoreReported && s == h.lastScore {
		return out
	}
	h.scoreReported, h.lastScore = true, s
	return append(out, s)
}
