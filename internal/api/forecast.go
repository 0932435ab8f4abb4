package api

import (
	"context"

	"github.com/haobox/haobox/internal/config/whatif"
)

// ForecastRequest is the body of POST /v1/forecast.
type ForecastRequest struct {
	// Departures are played one by one, each from the present state.
	Departures []whatif.Departure `json:"departures"`
}

// Forecasts returns what would become of the services after each departure, by its String. It changes nothing.
func (c Client) Forecasts(ctx context.Context, all []whatif.Departure) (map[string]whatif.Forecast, error) {
	return post[map[string]whatif.Forecast](ctx, c, RGManager, "/v1/forecast", ForecastRequest{all})
}
