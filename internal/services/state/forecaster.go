package state

import (
	"bytes"

	"github.com/haobox/haobox/internal/config/whatif"
)

// forecastLife is for how many seconds a forecast about an unchanged state is used again. Ours: it is short beside the
// time for which a node is barred or counts as unhealthy.
const forecastLife = 300

// Forecaster answers Depart from snapshots, so that it can work beside the loop of a daemon. It remembers its answers
// about the last snapshot. The zero value is ready. It is not safe for concurrent use.
type Forecaster struct {
	snapshot []byte
	state    *State
	since    int64
	known    map[string]whatif.Forecast
}

// Depart returns the result of State.Depart for the state in a snapshot. The caller must not change it.
func (f *Forecaster) Depart(snapshot []byte, d whatif.Departure, now int64) whatif.Forecast {
	expired := now < f.since || now >= f.since+forecastLife
	if expired || !bytes.Equal(snapshot, f.snapshot) {
		s, err := Restore(snapshot, Version)
		if err != nil {
			return unknownForecast(err)
		}
		s.history = nil // It would be copied for each departure.
		*f = Forecaster{snapshot, s, now, map[string]whatif.Forecast{}}
	}
	if _, known := f.known[d.String()]; !known {
		f.known[d.String()] = f.state.Depart(d, now)
	}
	return f.known[d.String()]
}
