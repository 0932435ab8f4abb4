package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
)

// This file returns the history of decisions about services. The replicated state dates a decision only to the second.
// To show milliseconds, each process also notes when it received the decision.

// receiptTimes holds the times at which this process received decisions, by its own clock.
type receiptTimes struct {
	first uint64  // the serial number of at[0]
	at    []int64 // Unix milliseconds
}

// upTo notes the time of all decisions up to a serial number that have none yet.
func (h *receiptTimes) upTo(serial uint64, now time.Time) {
	for h.first+uint64(len(h.at)) <= serial {
		h.at = append(h.at, now.UnixMilli())
	}
	if n := len(h.at) - state.MaxHistory; n >= state.MaxHistory { // Trimming copies the list, so it is done rarely.
		h.at, h.first = append(h.at[:0], h.at[n:]...), h.first+uint64(n)
	}
}

// of returns the value for Decision.ReceivedAt. It is 0 if this process has no time for the decision, or if that time
// is more than a second away from the second in which the decision was made. offset is by how many seconds this node's
// clock is ahead of the cluster's, in which d.At is given.
func (h *receiptTimes) of(d state.Decision, offset int64) int64 {
	if d.Serial < h.first || d.Serial-h.first >= uint64(len(h.at)) {
		return 0
	}
	ms := h.at[d.Serial-h.first]
	if off := ms - 1000*(d.At+offset); off < -1000 || off >= 2000 { // The decision lies in the 1000 ms from d.At.
		return 0
	}
	return ms
}

// Cursor is a place in the history of decisions. The zero value is its beginning.
type Cursor struct {
	st     *state.State
	serial uint64
}

// Since returns the decisions after a cursor, and the cursor behind them. If the state was replaced by a snapshot
// meanwhile, it returns all decisions.
func (rr *reporter) Since(m Cursor) ([]state.Decision, Cursor) {
	all := rr.st.RecentDecisions()
	if m.st == rr.st { // A snapshot brings a new State, so the same pointer means that the serial numbers compare.
		// Keep as many of the last decisions as were made since the cursor, or all if older ones have been dropped.
		all = all[len(all)-int(min(rr.st.LastDecision-m.serial, uint64(len(all)))):]
	}
	return rr.withReceiptTimes(all), Cursor{rr.st, rr.st.LastDecision}
}

// withReceiptTimes returns a copy of decisions that has their field ReceivedAt.
func (rr *reporter) withReceiptTimes(all []state.Decision) []state.Decision {
	out := slices.Clone(all)
	for i, d := range out {
		out[i].ReceivedAt = rr.receipts.of(d, rr.clockOffset())
	}
	return out
}

// Why returns the decisions about a service that are still known, oldest first.
func (rr *reporter) Why(service string) []state.Decision {
	var out []state.Decision
	for _, d := range rr.st.RecentDecisions() {
		if d.Service == service {
			d.Candidates = slices.Clone(d.Candidates)
			d.ReceivedAt = rr.receipts.of(d, rr.clockOffset())
			out = append(out, d)
		}
	}
	return out
}

// History returns all decisions that are still known, oldest first.
func (rr *reporter) History() []state.Decision { return rr.withReceiptTimes(rr.st.RecentDecisions()) }
