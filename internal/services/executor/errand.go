package executor

import (
	"iter"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
)

// A copy has agent calls that are no operation on its own tree: a promotion, a demotion, a notification, and the work
// of pair.go. An errand is a sequence of such calls, written as a coroutine. A copy does one errand at a time, and its
// own job waits meanwhile. So no two agent calls of a copy overlap.

// errand is work on the resources of a copy.
type errand struct {
	core *Core
	copy *localService
	// may reports whether the next agent may run now.
	may func() bool
	// routine says that the errand only keeps the replication going. It gives way to a promotion and to a stop.
	routine bool
	// stopOf is the job that begins with this errand, a demotion, or nil.
	stopOf *job
	// served is the run of a <promote> that this errand stands for, or nil.
	served *run

	resume   func() (struct{}, bool)
	stop     func()
	yield    func(struct{}) bool
	runID    uint64 // of the agent that is running, or 0
	ended    AgentEnded
	canceled bool
}

// errands holds what the copies of this node have to do besides their jobs.
type errands struct {
	// all are in the order in which they were added. Only the first one of each copy runs.
	all []*errand
	// timerAt is when the last Timer is due.
	timerAt time.Time
}

// addErrand queues an errand. do runs in its turn, also if the errand was canceled before.
func (c *Core) addErrand(e *errand, do func(*errand)) {
	e.core = c
	e.resume, e.stop = iter.Pull(func(yield func(struct{}) bool) {
		e.yield = yield
		do(e)
	})
	c.errands.all = append(c.errands.all, e)
}

// hasErrand reports whether a copy has any.
func (c *Core) hasErrand(l *localService) bool {
	return slices.ContainsFunc(c.errands.all, func(e *errand) bool { return e.copy == l })
}

// advanceErrands lets the first errand of each copy go on, and reports whether any has ended.
func (c *Core) advanceErrands() (ended bool) {
	var busy []*localService
	for _, e := range slices.Clone(c.errands.all) {
		if slices.Contains(busy, e.copy) || c.exited {
			continue
		}
		if _, waits := e.resume(); waits {
			busy = append(busy, e.copy)
			continue
		}
		c.errands.all, ended = remove(c.errands.all, e), true
		if e.served != nil {
			e.ended.ID = e.served.id
			c.agentEnded(e.ended)
		}
	}
	return ended
}

// errandOf returns the errand whose agent has a run ID, or nil.
func (c *Core) errandOf(id uint64) *errand {
	if i := slices.IndexFunc(c.errands.all, func(e *errand) bool { return e.runID == id }); i >= 0 {
		return c.errands.all[i]
	}
	return nil
}

// cancelErrands cancels the errands that match.
func (c *Core) cancelErrands(match func(*errand) bool) (any bool) {
	for _, e := range c.errands.all {
		if !match(e) {
			continue
		}
		if !e.canceled && e.runID != 0 {
			c.do(KillAgent{ID: e.runID})
		}
		e.canceled, any = true, true
	}
	return any
}

// dispensable reports whether no job waits for the errand.
func (e *errand) dispensable() bool { return e.served == nil && e.stopOf == nil }

// reached reports whether a time has come. If not, it makes sure that there is a step then.
func (c *Core) reached(t time.Time) bool {
	if !c.now.Before(t) {
		return true
	}
	if at := c.errands.timerAt; !at.After(c.now) || t.Before(at) {
		c.errands.timerAt = t
		c.do(Timer{After: t.Sub(c.now)})
	}
	return false
}

// await waits until something is true. It reports false if the errand is canceled first.
func (e *errand) await(done func() bool) bool {
	for !e.canceled && !done() {
		e.yield(struct{}{}) // Close cancels an errand before it stops it
	}
	return !e.canceled
}

// run runs an agent of the copy, and waits for its end.
func (e *errand) run(call resource.Call) AgentEnded {
	c := e.core
	if !e.await(func() bool { return !e.copy.job.running() && e.may() && (call.Probe || !c.adopting()) }) {
		return AgentEnded{Exit: 1, Reason: call.Action + " of " + call.Node.ID() + " was broken off"}
	}
	e.runID = c.jobs.newID()
	c.do(RunAgent{ID: e.runID, Service: e.copy.name, Call: call, FailureExpected: call.Probe || call.Copy.Probe})
	for e.runID != 0 {
		if !e.yield(struct{}{}) {
			return AgentEnded{Exit: 1}
		}
	}
	return e.ended
}

// call runs an action of a resource, with what change adds to the facts about the copies. change may be nil. An action
// that the agent lacks succeeds.
func (e *errand) call(n *resource.Node, action string, change func(*resource.Copy)) AgentEnded {
	call, has := n.CallFor(action)
	if !has {
		return AgentEnded{}
	}
	call.Copy = e.core.describeCopy(e.copy)
	if action == "status" {
		call.Enforced = n.EnforceTimeouts
	}
	if change != nil {
		change(call.Copy)
	}
	end := e.run(call)
	if action == "status" {
		e.core.noteHealth(e.copy, end)
	}
	return end
}
