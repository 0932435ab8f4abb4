//go:build linux

// This file answers requests for forecasts: what rgmanager would decide after some event. The handlers take a snapshot
// of the state in the daemon's event loop (whenManaging), and compute on that copy outside it, so that a forecast does
// not delay a real decision.

package rgmanagerhost

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// forecasts makes one forecast at a time, so that many clients cannot take the processors from a failover.
type forecasts struct {
	mu         sync.Mutex
	forecaster state.Forecaster
}

// forecast answers what would become of the services after each of some departures. A departure is the failure, the
// orderly leave or the standby of some nodes. The result is keyed by the text of each departure.
func (h *daemonHost) forecast(ctx context.Context, in api.ForecastRequest) (map[string]whatif.Forecast, error) {
	h.forecasts.mu.Lock()
	defer h.forecasts.mu.Unlock()
	var snapshot []byte
	var now int64
	err := h.whenManaging(ctx, func() error {
		snapshot, now = h.Core().StateSnapshot(), h.Core().ClusterTime(h.Now())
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
		all[d.String()] = h.forecasts.forecaster.Depart(snapshot, d, now)
	}
	return all, nil
}

// forecastChange answers what a new configuration would do to the services.
func (h *daemonHost) forecastChange(ctx context.Context, in api.ChangeForecastRequest) (api.ChangeForecast, error) {
	doc, err := config.Parse("the new configuration", []byte(in.Config))
	if err != nil {
		return api.ChangeForecast{}, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	h.forecasts.mu.Lock()
	defer h.forecasts.mu.Unlock()
	var snapshot []byte
	var now int64
	err = h.whenManaging(ctx, func() error {
		if !h.Core().Ready() {
			return unixhttp.Starting(errors.New("rgmanager is not a working member on this node"))
		}
		snapshot, now = h.Core().StateSnapshot(), h.Core().ClusterTime(h.Now())
		return nil
	})
	if err != nil {
		return api.ChangeForecast{}, err
	}
	withServices := func(c *config.Config) executor.Config {
		// Invalid resources are left out, as they would be by the real change, which also logs them.
		set, _ := c.Services(h.rules.Clone())
		return executor.Config{Config: c, Set: set}
	}
	old, next := withServices(h.d.Conf()), withServices(config.Decode(doc))
	return executor.ForecastChange(snapshot, old, next, in.Stopped, time.Unix(now, 0))
}
