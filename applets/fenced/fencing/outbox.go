package fencing

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// outbox is the context of the present step: the configuration, the time, and the actions that the step has produced
// so far. A step is one call of Core.Step, which takes an event and returns actions for the daemon to carry out. Core
// is made of parts, and they all share one outbox. A Tick is the event with which the daemon wakes Core at nextTickAt.
//
// nextTickAt is worked out again in each step. So a part that waits for a time must call wakeAt in every step until
// then. Whatever changes the result of Core's Info, Nodes or History must raise revision.
type outbox struct {
	cfg        Config
	self       cluster.Member
	now        time.Time
	nextTickAt time.Time // It is zero if no Tick is needed.
	actions    []Action  // They are the result of the present step.
	revision   uint64    // It tells the daemon that the status may have changed.
	exited     bool      // The daemon has ended.
	// paused is how long this process has not run, as far as late Ticks have shown that.
	paused time.Duration
	// lastRun is the Run of the newest Fence action. A Run is the number by which a result or a Cancel refers to its
	// action. The numbers begin at 1, and are unique among all parts.
	lastRun int
}

// wakeAt asks for a Tick no later than at.
func (ob *outbox) wakeAt(at time.Time) {
	if ob.nextTickAt.IsZero() || at.Before(ob.nextTickAt) {
		ob.nextTickAt = at
	}
}

// tickEvery is how often a part that must notice a pause of this node asks for a Tick. PauseLimit is the shortest
// pause that matters. At a quarter of it, such a pause always makes a Tick late by more than one interval.
func (c Config) tickEvery() time.Duration { return c.PauseLimit / 4 }

// setTime begins a step. If that comes more than tickEvery after the Tick was due, this process has been paused. A
// Tick that was asked for in the past is late only from the previous step on.
func (ob *outbox) setTime(now time.Time) {
	if late := now.Sub(later(ob.nextTickAt, ob.now)); !ob.nextTickAt.IsZero() && late > ob.cfg.tickEvery() {
		ob.paused += late
	}
	ob.now, ob.nextTickAt = now, time.Time{}
}

// runTime is a clock that leaves out the time for which this process was paused, as late Ticks have shown. It is for
// waits on something that may have been paused together with this node, such as a hypervisor that still has to carry
// out an order. awaitRunTime asks for the regular Ticks that make a pause visible.
func (ob *outbox) runTime() time.Time { return ob.now.Add(-ob.paused) }

// awaitRunTime reports whether runTime is still before end, and asks for the Ticks that this wait needs.
func (ob *outbox) awaitRunTime(end time.Time) (waiting bool) {
	left := end.Sub(ob.runTime())
	if left > 0 {
		ob.wakeAt(ob.now.Add(min(left, ob.cfg.tickEvery())))
	}
	return left > 0
}

// newRun returns the Run of the next Fence action.
func (ob *outbox) newRun() int {
	ob.lastRun++
	return ob.lastRun
}

// do adds an action to the result of the present step.
func (ob *outbox) do(a Action) { ob.actions = append(ob.actions, a) }

// cancelRun cancels the Fence action that a field holds, if any, and clears the field.
func (ob *outbox) cancelRun(run *int) {
	if *run != 0 {
		ob.do(Cancel{*run})
		*run = 0
	}
}

// log adds a line for the log file.
func (ob *outbox) log(level slog.Level, format string, args ...any) {
	ob.do(Log{level, fmt.Sprintf(format, args...)})
}

// configuredNode returns a node of the configuration, or the zero Node.
func (ob *outbox) configuredNode(id cluster.NodeID) Node {
	if i := slices.IndexFunc(ob.cfg.Nodes, func(n Node) bool { return n.ID == id }); i >= 0 {
		return ob.cfg.Nodes[i]
	}
	return Node{}
}
