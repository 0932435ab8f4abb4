package selfcheck

import "slices"

// All limits of a LossMeter are counted in readings, and are our choice. With a reading every 3 s, a link that loses
// one frame in fifty is reported within a minute. An outage is not, because only its first and last reading count.
const (
	// lossWindow is how many readings are remembered, and lossyReadings how many of them must show a loss.
	lossWindow    = 20
	lossyReadings = 5
	// cleanReadings is how many readings in a row without a loss end the report.
	cleanReadings = 7
)

// LossMeter finds out whether a link loses frames, from the numbers of heartbeats that were sent and answered on it.
// The zero value is ready.
type LossMeter struct {
	// sent and answered are the last reading. known is false before the first.
	sent, answered uint64
	known          bool
	// written is how many unanswered heartbeats were counted already. One more may always be on its way.
	written int64
	// window has the last readings, oldest first.
	window []lossReading
	clean  int
	lossy  bool
}

// lossReading is what has happened between two readings.
type lossReading struct{ sent, lost int64 }

// Observe takes a reading. It returns the share of heartbeats without an answer, in percent, or 0 if the link is fine.
func (m *LossMeter) Observe(sent, answered uint64) (percent int) {
	missing := int64(sent) - int64(answered)
	if !m.known || sent < m.sent || answered < m.answered { // Somebody may clear the counters.
		*m = LossMeter{sent: sent, answered: answered, known: true, written: missing + 1}
		return 0
	}
	r := lossReading{sent: int64(sent - m.sent), lost: max(missing-m.written, 0)}
	if answered == m.answered { // The other node pauses or is away.
		r = lossReading{}
	}
	m.sent, m.answered, m.written = sent, answered, min(max(m.written, missing), missing+1)
	m.window = append(m.window[max(len(m.window)-lossWindow+1, 0):], r)
	m.clean++
	if r.lost > 0 {
		m.clean = 0
	}
	if m.lossy && m.clean >= cleanReadings {
		m.lossy, m.window = false, nil
	}
	first := slices.IndexFunc(m.window, func(r lossReading) bool { return r.lost > 0 })
	if first < 0 {
		return 0
	}
	var sum lossReading
	count := 0
	for _, r := range m.window[first:] {
		sum.sent, sum.lost, count = sum.sent+r.sent, sum.lost+r.lost, count+int(min(r.lost, 1))
	}
	m.lossy = m.lossy || count >= lossyReadings && m.clean == 0
	if !m.lossy {
		return 0
	}
	return int(max(100*sum.lost/max(sum.sent, 1), 1))
}
