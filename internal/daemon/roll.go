//go:build linux

package daemon

import (
	"context"
	"net/http"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// ServeRoll adds the routes for the record of "haobox roll". current returns this node's copy or nil, and publish
// offers a record to all members.
func (d *Daemon) ServeRoll(current func() *api.Roll, publish func(*api.Roll) error) {
	d.HandleFunc("GET /v1/roll", unixhttp.Answer(func(*http.Request) (any, error) {
		return api.RollAnswer{Roll: current()}, nil
	}))
	d.HandleFunc("POST /v1/roll", unixhttp.Take(func(_ context.Context, r *api.Roll) (any, error) {
		err := publish(r)
		return api.RollAnswer{Roll: current()}, err
	}))
}
