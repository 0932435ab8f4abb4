package method

import (
	"time"

	"github.com/haobox/haobox/internal/api"
)

// Slow is not dead: a device that has missed a limit gets longer ones the next time. With fixed limits, an overloaded
// hypervisor could never fence.

const (
	// maxFactor is the highest factor of the limits. Ours: z/VM then gets 40 s for an answer, and a whole run of
	// fence_zvmip still fits into DefaultAgentLimit.
	maxFactor = 8
	// maxUnclearFactor takes its place if the device may be gone, as when no connection comes about. The methods
	// behind such a device should not have to wait for long.
	maxUnclearFactor = 2
	// slowRun is the shortest run that can have missed a limit. Source: shell_timeout of fence-agents.
	slowRun = 3 * time.Second
)

// Patience holds the factor by which the limits of each fence device are multiplied. The key is the device's name, and
// a device without an entry has the configured limits.
type Patience map[string]int

// learn adjusts the factor of a device after its agent has run for the time took. A missed limit doubles the factor.
// A quick end or a refused connection resets it. Any other slow failure doubles it only up to maxUnclearFactor.
func (p Patience) learn(s Start, ev Ended, took time.Duration) {
	doubled := 2 * max(s.LimitFactor, 1)
	missedLimit := ev.Failure == TimedOut || api.TooSlow(ev.Detail)
	switch worked := s.Answered(ev); {
	case ev.Failure != ExitedItself && ev.Failure != TimedOut:
		return // The device was not asked, or had no chance to answer.
	case worked && took >= slowRun:
		return // It may have needed the longer limits.
	case !worked && missedLimit:
		p[s.Device] = min(doubled, maxFactor)
	case took < slowRun, api.CauseConnectionRefused.In(ev.Detail):
		delete(p, s.Device)
	default:
		p[s.Device] = min(doubled, maxUnclearFactor)
	}
}

// Watch returns a program that lets p learn from each agent of program.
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
