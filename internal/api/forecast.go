package api

import "github.com/haobox/haobox/conf/whatif"

// ForecastRequest is the body of POST /v1/forecast.
type ForecastRequest struct {
	// Departures are events in which nodes fail, leave or go on standby. Each is simulated by itself, from the present
	// state.
	Departures []whatif.Departure `json:"departures"`
}

// ChangeForecastRequest is the body of POST /v1/forecast/change.
type ChangeForecastRequest struct {
	// Config is the text of a cluster.conf that is not active yet.
	Config string `json:"config"`
	// Stopped are the full names of the services that the activation stops first.
	Stopped []string `json:"stopped,omitempty"`
}

// ChangeForecast says what a new cluster.conf would do to the services, if every start and stop succeeds.
type ChangeForecast struct {
	// Running are the full names of the services of the active cluster.conf that may be running now.
	Running []string `json:"running,omitempty"`
	// Effects has an entry for each existing service that the change affects. Services that it adds are not listed.
	Effects []ChangeEffect `json:"effects,omitempty"`
}

// ChangeEffect is a service that a change stops, restarts, moves or starts as a whole.
type ChangeEffect struct {
	// Service is the full name of the service.
	Service string `json:"service"`
	// From is the node that runs it now, and To the one that does afterwards. Each is "" if none does.
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Uncertain says that the result depends on which of several services is the first to stop or start. To is "".
	Uncertain bool `json:"uncertain,omitempty"`
}
