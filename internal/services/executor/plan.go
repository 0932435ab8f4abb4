package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/state"
)

// Plan is what would happen.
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
	// Result is the answer to a request.
	Result string
	// Others are the running services that the event interrupts besides those that it is about.
	Others []api.Interrupted
}

// Plan works out what would happen after an event, without doing it.
func (c *Core) Plan(event string, now time.Time) (*Plan, error) {
	f, err := c.st.Forecast(event, c.self.Node, now.Unix())
	if err != nil {
		return nil, err
	}
	p := &Plan{Event: f.Event, Decisions: f.Decisions, Assumed: f.Assumed, Result: f.Result, Others: f.Others}
	other := &Core{st: f.After, self: c.self, rep: c.rep}
	p.compare(c.Status(), other.Status())
	return p, nil
}

// compare lists the services whose state or owner differs.
func (p *Plan) compare(before, after Status) {
	for _, a := range after.Services {
		i, found := slices.BinarySearchFunc(before.Services, a, byName)
		if found && (before.Services[i].State != a.State || before.Services[i].Owner != a.Owner) {
			p.Before, p.After = append(p.Before, before.Services[i]), append(p.After, a)
		}
	}
}
