package record

import "math"

// This file has the back-off for failing health checks of release 0.3.0. All members must decide alike during an
// update from that release, so the file stays for as long as its version of the protocol, 8, is supported
// (state.Oldest).
//
// A round tries each remedy once: a restart in place, and then the other nodes. The pause before the next round
// depends on how well the last one went, and doubles with each round.

// notePassInRound is called when the check passes. It sets Helped if this first pass since a start has ended a
// failure. It sets Passed if a remedy has been tried in this round.
func (h *HealthCheck) notePassInRound() {
	if h.StartedAt != 0 { // It is 0 once the service has passed after its start.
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
	// answers is true if the server responds, but with an error. Otherwise it is silent.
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
	// ExhaustedAt is when the round ran out of remedies, or 0 while it lasts. Rounds stops at the limit of its type.
	if x.ExhaustedAt != 0 && now >= x.ExhaustedAt+pause<<min(x.Rounds, maxDoublings) {
		r.ForgetRemedies()
		r.HealthCheck.Recovery.Rounds = min(x.Rounds, math.MaxUint8-1) + 1
	}
}
