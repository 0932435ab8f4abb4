package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/whatif"
	"github.com/haobox/haobox/internal/services/state"
)

// Plan is a forecast of what would happen after an event.
type Plan struct {
	// Event is the event in other words.
	Event string
	// Decisions are those that would be made, in order.
	Decisions []state.Decision
	// Services are those whose state or owner would be another one, as they
	// are and as they would be.
	Before []api.Service
	After  []api.Service
	// Assumed is on what conditions.
	Assumed string
	// Result is the answer to a request, and Reason says why it would fail.
	Result, Reason string
	// Others are the running services that the event interrupts besides those that it is about.
	Others []api.Interrupted
}

// Plan works out what would happen after an event, without doing it.
func (rr *reporter) Plan(event string, now time.Time) (*Plan, error) {
	f, err := rr.st.Forecast(event, rr.self.Node, rr.ClusterTime(now))
	if err != nil {
		return nil, err
	}
	p := &Plan{
		Event: f.Event, Decisions: f.Decisions, Assumed: f.Assumed, Result: f.Result, Reason: f.Reason,
		Others: f.Others,
	}
	p.compare(rr.serviceStatuses(rr.st, rr.clock.Now()), rr.serviceStatuses(f.After, time.Time{}))
	return p, nil
}

// compare lists the services whose state or owner differs.
func (p *Plan) compare(before, after []api.Service) {
	for _, a := range after {
		i, found := slices.BinarySearchFunc(before, a, byName)
		if found && (before[i].State != a.State || before[i].Owner != a.Owner) {
			p.Before, p.After = append(p.Before, before[i]), append(p.After, a)
		}
	}
}

// Depart says what would become of the services if some nodes went now.
func (rr *reporter) Depart(d whatif.Departure, now time.Time) whatif.Forecast {
	return rr.st.Depart(d, rr.ClusterTime(now))
}

// StateSnapshot returns the replicated state for a state.Forecaster.
func (rr *reporter) StateSnapshot() []byte { return rr.st.ForecastSnapshot() }
