package sim

import (
	"time"
	"unsafe"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// In every run, the hosts' clocks differ and jump. That counts as no fault, because no rule may depend on two nodes
// showing the same time of day.

const (
	// maxClockError is how far a clock may be from the true time: as far as a time zone is from UTC.
	maxClockError = 12 * time.Hour
	// jumpEvery is the mean time between two jumps of any clock.
	jumpEvery = time.Minute
	// clockSlack is by how much the end of maintenance mode may be off: stamps are cut to a second, and a clock's
	// offset is followed only to within two.
	clockSlack = 8 * time.Second
)

// reading returns what time.Now would: a time of day together with a monotonic clock, which Sub and Before prefer.
// Package time cannot make one whose parts have jumped apart, so this builds it as its source describes. TestReading
// shows that the layout is still the same.
func reading(timeOfDay time.Time, monotonic time.Duration) time.Time {
	const hasMonotonic, nanosecondBits, from1885 = 1 << 63, 30, 2682288000
	parts := struct {
		wall uint64
		ext  int64
		loc  *time.Location
	}{
		wall: hasMonotonic | uint64(timeOfDay.Unix()+from1885)<<nanosecondBits | uint64(timeOfDay.Nanosecond()),
		ext:  int64(monotonic),
	}
	//nolint:gosec // See above.
	return *(*time.Time)(unsafe.Pointer(&parts))
}

// now is what the host's clock shows. The monotonic clocks are hours apart, as those of real machines are unrelated.
func (h *host) now() time.Time {
	return reading(h.w.now().Add(h.clockError), h.w.sim.Now()+h.clockGain+time.Duration(h.id)*time.Hour)
}

// startClocks sets the clocks wrong, and has them jump from now on, unless the scenario asks for true clocks.
func (w *world) startClocks() {
	if w.sameClocks {
		return
	}
	for _, h := range w.hosts {
		h.setClock()
	}
	var next func()
	next = func() {
		if h := w.hosts[w.clockRNG.IntN(len(w.hosts))]; h.watchesClock() {
			h.jumpClock()
		}
		w.sim.After(time.Duration(w.clockRNG.Int64N(int64(2*jumpEvery))), next)
	}
	w.sim.After(jumpEvery/4, next)
}

// setClock gives the host's clock a new error: none, up to a minute, or, in half of all cases, up to maxClockError.
func (h *host) setClock() {
	r := h.w.clockRNG
	most := []time.Duration{0, time.Minute, maxClockError, maxClockError}[r.IntN(4)]
	h.clockError = (time.Duration(r.Int64N(int64(2*most)+1)) - most).Round(time.Millisecond)
	h.w.line(h.id, platform.LevelDebug, "the clock of %s is off by %v", h.name, h.clockError)
}

// watchesClock reports whether the host's daemons are running and would notice a jump of its clock. Only such clocks
// jump: if all nodes went down after an unnoticed jump, the daemons would take it for time that has passed.
func (h *host) watchesClock() bool {
	w := h.w
	if !h.running() {
		return false
	}
	if len(w.services) > 0 && h.rgmanager == nil {
		return false
	}
	if w.fences == nil {
		return true
	}
	return h.fenced.running() && h.fenced.Core().Info().Current
}

// jumpClock sets the clock of a running host. Its daemons get their next regular tick at once.
func (h *host) jumpClock() {
	h.setClock()
	h.w.count("jumps of clocks")
	h.tick()
}

// tick makes the host's daemons read the clock.
func (h *host) tick() {
	if h.rgmanager != nil {
		h.rgmanager.Step(executor.Tick{})
	}
	if h.fenced.running() {
		h.fenced.Step(fencing.Tick{})
	}
}

// shows reports whether shown, a time by the host's wrong clock, is within clockSlack of the true time want. A zero
// time matches only another zero time.
func (h *host) shows(shown, want time.Time) bool {
	if shown.IsZero() || want.IsZero() {
		return shown.IsZero() && want.IsZero()
	}
	return shown.Add(-h.clockError).Sub(want).Abs() <= clockSlack
}

// timedMaintenance is the story of a maintenance mode that must last as long as it was asked for, in both daemons of
// every node.
func (s *story) timedMaintenance() {
	w := s.w
	w.faultsOver = true
	s.await("well again", 5*time.Minute, s.fencingProblem)
	s.await("runs again", 5*time.Minute, s.serviceProblem)
	for step := 0; step < s.Steps && !w.violated(); step++ {
		w.faults++
		if w.chance(30) {
			s.slewClock(w.anyHost())
		}
		h, length := w.anyHost(), w.between(6*time.Minute, 12*time.Minute)
		end, until := w.now().Add(length), h.now().Add(length)
		w.sendRequest(h, state.BeginMaintenance{Until: until.Unix()})
		h.fenced.Step(fencing.SetMaintenance{Until: until})
		s.advance(w.between(time.Second, time.Minute))
		s.rebootInMaintenance()
		s.advance(end.Sub(w.now()) - clockSlack)
		w.check.checkMaintenance(end)
		s.advance(2 * clockSlack)
		w.check.checkMaintenance(time.Time{})
		s.await("well again", 5*time.Minute, s.fencingProblem)
		s.await("runs again", 5*time.Minute, s.serviceProblem)
		if !w.violated() {
			w.check.checkDates()
		}
	}
}

// slewClock lets a host's clock run fast for a while, as chrony does at most. The others then get time to catch up.
func (s *story) slewClock(fast *host) {
	const step = 5 * time.Second
	const gain = step / 12 // chrony slews a clock by at most a twelfth.
	s.w.count("fast clocks")
	// The nodes compare their clocks every ShareClockEvery. The clock gains for one such period, and the rest of the
	// loop covers the next comparison.
	for t := time.Duration(0); t < 2*cluster.ShareClockEvery+2*step; t += step {
		if t < cluster.ShareClockEvery {
			fast.clockError, fast.clockGain = fast.clockError+gain, fast.clockGain+gain
		}
		fast.tick()
		s.advance(step)
	}
}

// rebootInMaintenance does one of three things, with equal chances: it reboots all hosts, or it reboots one that comes
// back with another clock, or it does nothing.
func (s *story) rebootInMaintenance() {
	switch h := s.w.anyHost(); s.w.rng.IntN(3) {
	case 0:
		s.powerCycle(h)
	case 1:
		s.w.count("boots with another clock")
		s.w.fences.hv.Do(zvmsim.Die{Guest: h.guest})
		s.advance(20 * time.Second)
		h.setClock()
		s.start(h)
	}
}

// checkDates checks that each host of a healthy cluster dates events by its own clock, and so within the story. The
// caller has made sure that both daemons are running on every host.
func (ck *checker) checkDates() {
	const gained = 5 * time.Minute // more than all fast clocks of a story
	for _, h := range ck.w.hosts {
		check := func(what string, shown time.Time) {
			at := shown.Add(-h.clockError)
			if at.Before(epoch().Add(-gained)) || at.After(ck.w.now().Add(clockSlack)) {
				ck.w.violation("true dates", "at %v, %s dates %s to %v", h.now(), h.name, what, shown)
			}
		}
		for _, x := range h.rgmanager.Core().Status().Services {
			check("the last change of "+x.Name, x.Transition)
		}
		for _, x := range h.fenced.Core().ProofStatuses(h.now()) {
			if x.Proof != nil {
				check("the proof of "+x.Name, x.Proof.Time)
			}
		}
	}
}

// checkMaintenance checks that all daemons are in maintenance mode until a true time, or are not if that is zero.
func (ck *checker) checkMaintenance(end time.Time) {
	for _, h := range ck.w.hosts {
		check := func(daemon string, shown time.Time) {
			if !h.shows(shown, end) {
				ck.w.violation("decision forgotten",
					"%s of %s, whose clock is off by %v, is in maintenance mode until %v, and not until %v",
					daemon, h.name, h.clockError, shown, end)
			}
		}
		if h.fenced != nil {
			check("fenced", h.fenced.Core().Info().MaintenanceUntil)
		}
		if h.rgmanager != nil {
			var shown time.Time
			if until := h.rgmanager.Core().Status().MaintenanceUntil; until != 0 {
				shown = time.Unix(until, 0).UTC()
			}
			check("rgmanager", shown)
		}
	}
}
