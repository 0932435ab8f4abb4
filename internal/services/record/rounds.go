package record

import "math"

// This file has the back-off for failing health checks of release 0.3.0. All members must decide alike during an
// update from that release, so the file stays for as long as state.Oldest is 8.
//
// A round tries each remedy once: a restart in place, and then the other nodes. The pause before the next round
// depends on how well the last one went, and doubles with each round.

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
	// These are the first pauses, in seconds.
	const (
		pauseIfHelped  = 10  // a restart has made the check pass, and the server is silent again
		pauseIfPassed  = 60  // the check has passed at some time in the round
		pauseOtherwise = 300 // it has never passed
	)
	x, answers := r.HealthCheck.Recovery, r.HealthCheck.Report.Rejected
	pause := int64(pauseOtherwise)
	switch {
	case x.Helped && !answers:
		pause = pauseIfHelped
	case x.Passed:
		pause = pauseIfPassed
	case answers:
		return // No remedy has helped a server that answers with errors, so none is repeated.
	}
	if x.ExhaustedAt != 0 && now >= x.ExhaustedAt+pause<<min(x.Rounds, maxDoublings) {
		r.ForgetRemedies()
		r.HealthCheck.Recovery.Rounds = min(x.Rounds, math.MaxUint8-1) + 1
	}
}
