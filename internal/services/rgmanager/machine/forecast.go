//go:build linux

package machine

import (
	"context"
	"sync"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/whatif"
	"github.com/haobox/haobox/internal/services/state"
)

// forecasts makes one forecast at a time, so that many clients cannot take the processors from a failover.
type forecasts struct {
	mu         sync.Mutex
	forecaster state.Forecaster
}

// forecast answers what would become of the services after each of some departures. The loop only takes a snapshot.
func (m *machine) forecast(ctx context.Context, in *api.ForecastRequest) (any, error) {
	m.forecasts.mu.Lock()
	defer m.forecasts.mu.Unlock()
	var snapshot []byte
	var now int64
	err := m.whenManaging(ctx, func() error {
		snapshot, now = m.Core().StateSnapshot(), m.Core().ClusterTime(m.Now())
		return nil
	})
	if err != nil {
		return nil, err
	}
	all := map[string]whatif.Forecast{}
	for _, d := range in.Departures {
		if ctx.Err() != nil {
			return nil, unanswered(ctx)
		}
		all[d.String()] = m.forecasts.forecaster.Depart(snapshot, d, now)
	}
	return all, nil
}
