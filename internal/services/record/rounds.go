package record

import "math"

// This file has the rounds of remedies of release 0.3.0. All members must decide alike during an update from it, so
// the file stays for as long as state.Oldest is 8.

// notePassInRound notes that the check has passed in this round, and whether that was after a start.
func (h *HealthCheck) notePassInRound() {
	if h.StartedAt != 0 {
		h.Recovery.Helped = h.Recovery.Active
	}
	h.Recovery.Passed = len(h.Recovery.Tried) > 0
}

// BeginRoundIfDue makes every remedy available again if the pause after a round is over. now is in Unix seconds.
func (r *Record) BeginRoundIfDue(now int64) {
	const maxDoublings = 8
	x, answers := r.HealthCheck.Recovery, r.HealthCheck.Report.Rejected
	pause := int64(300)
	switch {
	case x.Helped && !answers:
		pause = 10
	case x.Passed:
		pause = 60
	case answers:
		return
	}
	if x.ExhaustedAt != 0 && now >= x.ExhaustedAt+pause<<min(x.Rounds, maxDoublings) {
		r.ForgetRemedies()
		r.HealthCheck.Recovery.Rounds = min(x.Rounds, math.MaxUint8-1) + 1
	}
}
