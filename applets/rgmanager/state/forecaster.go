package state

import (
	"bytes"

	"github.com/haobox/haobox/conf/whatif"
)

// forecastLife is for how many seconds a forecast about an unchanged state is reused. Forecasts also depend on the
// time, because a node is barred or counts as unhealthy only for a while. Our choice: it is short compared with that.
const forecastLife = 300

// Forecaster predicts what becomes of the services if some nodes fail, leave or go on standby (a departure). It works
// on snapshots of the state, so that it can run outside the daemon's event loop, and it caches its answers about the
// last snapshot. The zero value is ready. It is not safe for concurrent use.
type Forecaster struct {
	snapshot []byte
	// state was restored from snapshot, at the Unix time since.
	state *State
	since int64
	// known has the answers about state, by the text of their departure.
	known map[string]whatif.Forecast
}

// Depart returns the result of State.Depart for the state in a snapshot, at the Unix time now. The result
// is cached, so the caller must not change it.
func (f *Forecaster) Depart(snapshot []byte, d whatif.Departure, now int64) whatif.Forecast {
	expired := now < f.since || now >= f.since+forecastLife
	if expired || !bytes.Equal(snapshot, f.snapshot) {
		s, err := Restore(snapshot, Version)
		if err != nil {
			return unknownForecast(err)
		}
		s.history = nil // Forecasts do not need it, and State.Depart would copy it each time.
		*f = Forecaster{snapshot: snapshot, state: s, since: now, known: map[string]whatif.Forecast{}}
	}
	if _, known := f.known[d.String()]; !known {
		f.known[d.String()] = f.state.Depart(d, now)
	}
	return f.known[d.String()]
}
