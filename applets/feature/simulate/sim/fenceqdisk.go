package sim

import (
	"errors"
	"time"

	"github.com/haobox/haobox/applets/feature/simulate/vmsim"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/agentproto"
)

// This file simulates the fence agent fence_qdisk. The agent has no device of its own. It asks the local qdiskd to
// fence the victim through the quorum disk, which relies on the victim's watchdog, and reports qdiskd's answer.

// These are the defaults of fence_qdisk: how long its action status waits for a qdiskd, and how often it asks.
const qdiskStatusLimit, qdiskStatusPause = 20 * time.Second, 500 * time.Millisecond

var errNoQdiskd = errors.New("qdiskd is not running")

// qdiskAgent is a process of fence_qdisk, which only asks the qdiskd of its host.
type qdiskAgent struct {
	// h is the simulated host on which the agent runs, and victim is the one to be fenced.
	h, victim *host
	// over is called with the result. It is nil once the process has ended or was killed.
	over func(method.Ended)
}

// start begins an action. "on" succeeds without doing anything, because the disk cannot switch a node on. Any action
// other than "on" and "status" fences the victim, once fenced permits that. After kill, the steps that are still
// scheduled report nothing.
func (a *qdiskAgent) start(action string, caller vmsim.Caller) (kill func()) {
	const startupTime = 5 * time.Millisecond
	a.h.After(startupTime, func() {
		switch {
		case a.over == nil: // The process was killed meanwhile.
			return
		case action == agentproto.On:
			a.end(nil)
		case action == agentproto.Status:
			a.status(qdiskStatusLimit)
		default:
			caller.Order(func() { a.h.After(0, a.fence) }) // Order waits for the permit of fenced.
		}
	})
	return func() { a.over = nil }
}

// status asks qdiskd whether it could fence the victim. For the time left, it waits for a qdiskd that is starting.
func (a *qdiskAgent) status(left time.Duration) {
	err, q := errNoQdiskd, a.h.qdiskd
	if q != nil {
		err = q.core.Core().CheckFence(int(a.victim.id))
	}
	starting := q == nil || errors.Is(err, quorumdisk.ErrNotReady)
	mayWait := a.over != nil && left > 0
	if starting && mayWait {
		a.h.After(qdiskStatusPause, func() { a.status(left - qdiskStatusPause) })
		return
	}
	a.end(err)
}

// fence asks the local qdiskd to fence the victim. The reply comes through qdiskdProcess.Fenced.
func (a *qdiskAgent) fence() {
	q, disk := a.h.qdiskd, a.h.w.disk
	if q == nil || a.over == nil {
		a.end(errNoQdiskd)
		return
	}
	q.agents = append(q.agents, a)
	disk.Member(a.h.id).Fence(disk.Member(a.victim.id))
}

// answer takes the reply of qdiskd.
func (a *qdiskAgent) answer(err error) {
	a.h.After(time.Millisecond, func() {
		if err == nil {
			// qdiskd says that the victim's watchdog has reset it. The simulation believes only what is true: a
			// service stops counting as possibly running there only if all its resources are really down.
			a.victim.resetIfExpired()
			for _, s := range a.h.w.services {
				s.forgetIfStopped(a.victim)
			}
		}
		a.end(err)
	})
}

// end reports the result, unless the process has already ended or was killed.
func (a *qdiskAgent) end(err error) {
	over := a.over
	a.over = nil
	switch {
	case over == nil:
		return
	case err != nil:
		over(method.Ended{Exit: 1, Detail: err.Error()})
	default:
		over(method.Ended{})
	}
}

// Fenced passes a result of the daemon on to the agents that wait for it.
func (q *qdiskdProcess) Fenced(result quorumdisk.Fenced) {
	all := q.agents
	q.agents = nil
	for _, a := range all {
		if int(a.victim.id) == result.Node {
			a.answer(result.Err)
		} else {
			q.agents = append(q.agents, a)
		}
	}
}

// resetIfExpired resets a frozen host whose watchdog has expired meanwhile. fence_qdisk assumes that the watchdog of a
// paused machine goes on. It does nothing without a quorum disk, or in a simulation in which only qdiskd runs.
func (h *host) resetIfExpired() {
	if h.w.disk == nil || h.w.diskOnly {
		return
	}
	if h.w.sim.Frozen(h.id) && h.w.disk.Member(h.id).WatchdogExpired() {
		diskHost{h}.Reboot("its watchdog expired")
	}
}
