package sim

import (
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// This file lets a run cover months by skipping the idle time between faults, and decides when a cluster counts as
// healthy. Skipped time is added to world.elapsed, but the daemons' clocks do not see it.

const (
	// longGap is the shortest time between two faults of which a part is skipped.
	longGap = 3 * time.Minute
	// healthCheckInterval is how often the cluster is inspected in such a gap.
	healthCheckInterval = 3 * time.Second
)

// longestMemory returns how long rgmanager remembers restarts and failures of services.
func longestMemory(set *resource.Set) (d time.Duration) {
	for _, top := range set.Tree {
		d = max(d, time.Duration(top.Service().RestartExpire)*time.Second)
		top.All(func(n *resource.Node) { d = max(d, n.RestartWindow, n.FailureWindow) })
	}
	return d
}

// noteFaultDuration notes that a fault goes on for d, even if the cluster looks well. It returns d.
func (w *world) noteFaultDuration(d time.Duration) time.Duration {
	w.faultEnd = max(w.faultEnd, w.sim.Now()+d)
	return d
}

// skipTo calls then when world.elapsed reaches at. It simulates normally until the cluster is healthy and rgmanager
// has forgotten its last failure. Nothing but heartbeats would follow, so it skips the rest. A cluster that is still
// unhealthy after Config.Settle waits for an administrator, so its time is skipped, too.
func (w *world) skipTo(at time.Duration, then func()) {
	began := w.sim.Now()
	unwell := began // This is when the cluster was last seen unhealthy while it still had time to recover.
	var look func()
	look = func() {
		now, left := w.sim.Now(), at-w.elapsed()
		recoveryDeadline := max(began, w.faultEnd, w.fencingFailsUntil) + w.cfg.Settle
		if now < recoveryDeadline && !w.healthy() {
			unwell = now
		}
		// To save work, the interval grows with the time that has passed: it is a sixteenth of that time.
		switch wait := max(healthCheckInterval, (now-began)/16); {
		case left <= wait:
			w.sim.After(left, then)
		case now-unwell <= w.failureMemory+wait: // The trouble may have lasted until just before the next look.
			w.sim.After(wait, look)
		default:
			w.line(0, platform.LevelInfo, "nothing happens for %v", left.Round(time.Second))
			w.skipped += left
			then()
		}
	}
	look()
}

// settle gives the cluster time to recover. With Config.Hasty it stops as soon as the cluster has. With a quorum disk
// it also stops early, once the cluster is healthy and the administrator has acted.
func (w *world) settle() {
	end := w.elapsed() + w.cfg.Settle
	if w.cfg.Hasty {
		for w.elapsed() < end && !w.recovered() {
			w.run(min(w.elapsed()+healthCheckInterval, end))
		}
		return
	}
	if w.disk == nil {
		w.run(end)
		return
	}
	// The administrator's last visit is 4.5 minutes after the repair (see world.repair).
	const visitsOver, checkEvery = 5 * time.Minute, 10 * time.Second
	w.run(min(w.elapsed()+visitsOver, end))
	for w.elapsed() < end && !w.healthy() {
		w.run(min(w.elapsed()+checkEvery, end))
	}
}

// recovered reports whether the cluster is at rest, and checkRecovered has nothing to say.
func (w *world) recovered() bool { return w.healthy() && w.passes(w.check.checkRecovered) }

// passes reports whether a check finds no violation, and records none.
func (w *world) passes(check func()) bool {
	violations := 0
	w.trialViolations = &violations
	check()
	w.trialViolations = nil
	return violations == 0
}

// healthy reports whether nothing is wrong and no change is under way.
func (w *world) healthy() bool {
	if w.partitioned || w.sim.Now() < max(w.fencingFailsUntil, w.faultEnd) {
		return false
	}
	if w.diskTroubled() {
		return false
	}
	return !slices.ContainsFunc(w.hosts, func(h *host) bool { return !h.healthy() })
}

// diskTroubled reports whether there is a quorum disk that has a fault, or whose daemons do not agree on a master.
func (w *world) diskTroubled() bool {
	if w.disk == nil {
		return false
	}
	return w.disk.Faulty() || w.disk.Settled() != "" // Settled describes what is still wrong.
}

// healthy reports whether the host is a working member, and nothing is broken or changing on it.
func (h *host) healthy() bool {
	if !h.engineRuns() || h.beingFenced {
		return false
	}
	if h.rgmanager == nil || h.rgmanager.runningAgents > 0 {
		return false
	}
	if !h.rgmanager.Core().Ready() || !h.rgmanager.quorate {
		return false
	}
	if h.w.fences != nil && h.whyNotFenceMember() != "" {
		return false
	}
	for _, c := range h.parts { // These are the resources on the host that are not fully stopped.
		if c != up {
			return false
		}
	}
	status := sync.OnceValue(h.rgmanager.Core().Status) // It is expensive, and seldom needed.
	for name, state := range h.rgmanager.Core().ServiceStates() {
		if state == api.ServiceStarted || state == api.ServiceFailed || state == api.ServiceDisabled {
			continue
		}
		s := h.w.service(name)
		if s == nil || state != api.ServiceStopped {
			return false
		}
		// A spare instance stays stopped, and so does a service that no node may run.
		constrained := s.Instances > 0 || len(s.Require) > 0 || len(s.Uses) > 0
		if !constrained || h.w.check.hasEligibleNode(new(status()), s) {
			return false
		}
	}
	return true
}
