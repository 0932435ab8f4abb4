package method

import (
	"time"

	"github.com/haobox/haobox/internal/cluster/fence"
)

// A fence device that has missed a time limit may only be slow, so it gets longer limits the next time. With fixed
// limits, an overloaded hypervisor could never fence.

const (
	// maxFactor is the highest factor of the limits. Our choice: z/VM then gets 40 s for an answer, and a whole run of
	// fence_zvmip still fits into DefaultAgentLimit.
	maxFactor = 8
	// maxUnclearFactor takes its place if the device may be gone, as when no connection can be made. The node's later
	// fence methods should not have to wait long for such a device.
	maxUnclearFactor = 2
	// slowRun is the shortest run that can have missed a limit. Source: shell_timeout of fence-agents.
	slowRun = 3 * time.Second
)

// Patience holds the factor by which the limits of each fence device are multiplied. The key is the device's name, and
// a device without an entry has the configured limits. It is not safe for concurrent use, and Watch needs a map that
// is not nil.
type Patience map[string]int

// learn adjusts the factor of a device after its agent has run for the time took. A missed limit doubles the factor.
// A quick end or a refused connection resets it. Any other slow failure doubles it only up to maxUnclearFactor, and
// not at all in a probe.
func (p Patience) learn(s Start, ev Ended, took time.Duration) {
	doubled := 2 * max(s.LimitFactor, 1)
	// Either the agent was killed at its limit, or it says that one of its own limits has run out.
	missedLimit := ev.Failure == TimedOut || ev.Cause.Has(fence.CauseTooSlow)
	switch worked := s.Answered(ev); {
	case ev.Failure != ExitedItself && ev.Failure != TimedOut:
		return // The device was not asked, or had no chance to answer.
	case ev.Cause.Has(fence.CauseOneAddress):
		return // The other addresses answer in time. Longer limits would only make a fencing wait for this one.
	case worked && took >= slowRun:
		return // It may have needed the longer limits.
	case !worked && missedLimit:
		p[s.Device] = min(doubled, maxFactor)
	case took < slowRun, ev.Cause.Has(fence.CauseConnectionRefused):
		delete(p, s.Device)
	case s.Probe:
		return // Fencing is about to begin, and its first attempt would wait twice as long for a device that is gone.
	default:
		p[s.Device] = min(doubled, maxUnclearFactor)
	}
}

// Watch wraps program, so that p learns from the duration and the result of each agent. An agent that the caller has
// killed says nothing about its device.
func (p Patience) Watch(now func() time.Time, program Program) Program {
	return func(s Start, ended func(Ended)) (kill func()) {
		began, killed := now(), false
		end := program(s, func(ev Ended) {
			if !killed {
				p.learn(s, ev, now().Sub(began))
			}
			ended(ev)
		})
		return func() { killed = true; end() }
	}
}
