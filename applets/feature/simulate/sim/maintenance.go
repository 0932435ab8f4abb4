package sim

import (
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fenced/fencing"
)

// maintenance is the story of a healthy cluster in which administrators set maintenance mode, restart fenced, and
// switch all nodes off and on. No node may be fenced, and every fenced must know the latest end of maintenance mode.
func (s *story) maintenance() {
	w := s.w
	w.faultsOver = true // This story has no random faults.
	var until time.Time // It is the end of maintenance mode as last set, or zero if that mode is off.
	settle := func() {
		s.advance(20 * time.Second)
		s.await("well again", 5*time.Minute, s.fencingProblem)
	}
	settle()
	for step := 0; step < s.Steps && !s.w.violated(); step++ {
		w.faults++
		switch h := w.anyHost(); w.rng.IntN(4) {
		case 0:
			until = time.Time{}
			if w.chance(70) {
				until = w.now().Add(24 * time.Hour)
			}
			s.setMaintenance(h, until)
		case 1:
			s.powerCycle(nil)
		default:
			s.interruptRestart(h)
		}
		settle()
		if w.fences.lastAttemptAt != 0 { // It stays 0 until the first attempt to fence.
			w.violation("fencing who is healthy", "a node was fenced, although none has failed")
		}
		w.check.checkMaintenance(until)
	}
}

// setMaintenance turns maintenance mode on at a host, or off if until is zero. Sometimes the fenced of another host is
// down and misses that, and this host is then the first to start after a power failure.
func (s *story) setMaintenance(h *host, until time.Time) {
	w, absent := s.w, s.w.anyHost()
	misses := absent != h && w.chance(50)
	if misses {
		w.note("fenced of %s is stopped", absent.name)
		w.fences.toldToLeave[absent.fenced.Self()] = true // So the checks do not take its end for a failure.
		absent.fenced.Terminate()
		s.advance(500 * time.Millisecond) // It stays down meanwhile, because a restart takes a second or more.
	}
	w.note("somebody on %s disarms until %v", h.name, until)
	if !until.IsZero() {
		until = until.Add(h.clockError) // The command gives the time by the host's own clock.
	}
	h.fenced.Step(fencing.SetMaintenance{Until: until})
	s.advance(200 * time.Millisecond)
	if misses {
		s.powerCycle(absent)
	}
}

// powerCycle switches all hosts off, and on again. first, if not nil, is ahead of the others.
func (s *story) powerCycle(first *host) {
	w := s.w
	w.count("power failures")
	for _, h := range w.hosts {
		w.fences.hv.Do(zvmsim.Die{Guest: h.guest})
	}
	s.advance(time.Minute)
	if first != nil {
		s.start(first)
		s.advance(10 * time.Second)
	}
	for _, h := range w.hosts {
		s.start(h)
	}
}

// interruptRestart restarts the fenced of a host, and stops the new process at about the time at which it joins the
// fence domain. The other nodes must not take that for a failure.
func (s *story) interruptRestart(h *host) {
	w := s.w
	w.count("interrupted restarts")
	w.note("fenced of %s is restarted", h.name)
	h.fenced.restarting = true
	h.fenced.Terminate()
	s.advance(w.between(10*time.Millisecond, 900*time.Millisecond))
	h.startFenced()
	s.advance(w.upTo(5 * time.Millisecond))
	w.note("fenced of %s is stopped", h.name)
	w.fences.toldToLeave[h.fenced.Self()] = true
	h.stoppedUntil = w.sim.Now() + 15*time.Second // Keep it down for longer than the others wait for a restart.
	h.fenced.Terminate()
	s.advance(15 * time.Second)
	h.startFenced()
}
