package fencing

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// outbox is the context of the present step: the configuration, the time, and the actions that the step has produced
// so far. It is the lowest part, and every other part embeds it through link.
//
// nextTickAt is worked out again in each step. So a part that waits for a time must call wakeAt in every step until
// then. Whatever changes the result of Info, Nodes or History must raise revision.
type outbox struct {
	cfg        Config
	self       cluster.Member
	now        time.Time
	nextTickAt time.Time // See Core.Next.
	actions    []Action  // They are the result of the present step.
	revision   uint64    // See Core.Revision.
	exited     bool      // The daemon has ended.
	// paused is how long this process has not run, as far as late Ticks have shown that.
	paused time.Duration
	// lastRun is the Run of the newest Fence action. All parts share the series, so a Run names one action.
	lastRun int
}

// wakeAt asks for a Tick.
func (ob *outbox) wakeAt(at time.Time) {
	if ob.nextTickAt.IsZero() || at.Before(ob.nextTickAt) {
		ob.nextTickAt = at
	}
}

// tickEvery is how often a part that must notice a pause of this node asks for a Tick.
func (c Config) tickEvery() time.Duration { return c.PauseLimit / 4 }

// setTime begins a step.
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
