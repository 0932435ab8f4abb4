package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/services/state"
)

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
	if n := len(h.at) - state.MaxHistory; n >= state.MaxHistory { // seldom, it moves all of them
		h.at, h.first = append(h.at[:0], h.at[n:]...), h.first+uint64(n)
	}
}

// of returns the value for Decision.ReceivedAt.
func (h *receiptTimes) of(d state.Decision) int64 {
	if d.Serial < h.first || d.Serial-h.first >= uint64(len(h.at)) {
		return 0
	}
	ms := h.at[d.Serial-h.first]
	if off := ms - 1000*d.At; off < -1000 || off >= 2000 { // At was cut to a second
		return 0
	}
	return ms
}

// Mark is a place in the history of decisions. The zero value is its beginning.
type Mark struct {
	st     *state.State
	serial uint64
}

// Since returns the decisions after a mark, and the mark behind them. If the state was
// taken over from others meanwhile, it returns all.
func (c *Core) Since(m Mark) ([]state.Decision, Mark) {
	all := c.st.RecentDecisions()
	if m.st == c.st {
		all = all[len(all)-int(min(c.st.LastDecision-m.serial, uint64(len(all)))):]
	}
	return c.withReceiptTimes(all), Mark{c.st, c.st.LastDecision}
}

// withReceiptTimes returns a copy of decisions that has their field ReceivedAt.
func (c *Core) withReceiptTimes(all []state.Decision) []state.Decision {
	out := slices.Clone(all)
	for i, d := range out {
		out[i].ReceivedAt = c.receipts.of(d)
	}
	return out
}

// Why returns the decisions about a service that are still known, oldest first.
func (c *Core) Why(service string) []state.Decision {
	var out []state.Decision
	for _, d := range c.st.RecentDecisions() {
		if d.Service == service {
			d.Candidates, d.ReceivedAt = slices.Clone(d.Candidates), c.receipts.of(d)
			out = append(out, d)
		}
	}
	return out
}

// History returns all decisions that are still known, oldest first.
func (c *Core) History() []state.Decision { return c.withReceiptTimes(c.st.RecentDecisions()) }
