package selfcheck

import "slices"

// All limits of a LossMeter are counted in readings, and are our choice. With a reading of four heartbeats every
// 3 s, a link that loses one frame in forty is reported within about two minutes. A complete outage is not reported as
// loss: readings without any answer do not count, which leaves only the two at its beginning and its end.
const (
	// lossWindow is how many readings are remembered, and lossyReadings how many of them must show a loss.
	lossWindow    = 40
	lossyReadings = 5
	// cleanReadings is how many readings in a row without a loss end the report.
	cleanReadings = 14
)

// LossMeter finds out whether a link loses frames, from the numbers of heartbeats that were sent and answered on it.
// The zero value is ready.
type LossMeter struct {
	// sent and answered are the last reading. known is false before the first.
	sent, answered uint64
	known          bool
	// window has the last readings, oldest first.
	window []lossReading
	// lossy says that the link is being reported. It is set after lossyReadings, and cleared after cleanReadings.
	lossy bool
}

// lossReading is what has happened between two readings.
type lossReading struct {
	// sent counts the heartbeats, and missing those of them whose answer has not come since.
	sent, missing int64
	// silent says that no answer came at all: the other node paused or was away.
	silent bool
}

func (r lossReading) showsLoss() bool { return r.missing > 0 && !r.silent }

// Observe takes a reading of the link's running totals. It returns the share of heartbeats without an answer, in
// percent, or 0 if the link is fine.
func (m *LossMeter) Observe(sent, answered uint64) (percent int) {
	cleared := sent < m.sent || answered < m.answered
	if !m.known || cleared {
		*m = LossMeter{sent: sent, answered: answered, known: true}
		return 0
	}
	m.add(int64(sent-m.sent), int64(answered-m.answered))
	m.sent, m.answered = sent, answered

	settled := m.window[:len(m.window)-1] // Answers that the newest reading lacks may be on their way.
	recent := settled[max(len(settled)-cleanReadings, 0):]
	if !slices.ContainsFunc(recent, lossReading.showsLoss) {
		if m.lossy {
			m.lossy, m.window = false, nil // The old losses must not count towards the next report.
		}
		return 0
	}
	// The share counts from the first loss, so that the good time before it does not dilute it. There is such a
	// reading, as recent has shown. It has sent heartbeats, so sum.sent is not 0.
	firstLoss := slices.IndexFunc(settled, lossReading.showsLoss)
	var sum lossReading
	count := 0
	for _, r := range settled[firstLoss:] {
		if !r.silent {
			sum.sent, sum.missing = sum.sent+r.sent, sum.missing+r.missing
		}
		if r.showsLoss() {
			count++
		}
	}
	m.lossy = m.lossy || count >= lossyReadings
	if !m.lossy {
		return 0
	}
	return int(max(100*sum.missing/sum.sent, 1))
}

// add appends a reading. Answers beyond its own heartbeats belong to earlier ones, which were only late.
func (m *LossMeter) add(sent, answered int64) {
	late := answered - sent
	for i := len(m.window) - 1; i >= 0 && late > 0; i-- {
		arrived := min(m.window[i].missing, late)
		m.window[i].missing -= arrived
		late -= arrived
	}
	r := lossReading{sent: sent, missing: max(sent-answered, 0), silent: answered == 0}
	m.window = append(m.window[max(len(m.window)-lossWindow, 0):], r)
}
