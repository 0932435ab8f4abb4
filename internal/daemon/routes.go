//go:build linux

package daemon

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// startLimit is how long a request waits for its route. A daemon adds its routes in its start function, which is the
// first thing that its event loop runs. Our choice: fenced waits as long for the engine.
const startLimit = 3 * time.Second

// Handle answers calls on the control socket. Handlers run in goroutines of their own: use Loop.Do or [Ask] in them.
// Call it from the start function, or while DeferRoutes is in effect.
func (d *Daemon) Handle(rows ...api.Row) { handle(d.mux, rows...) }

func handle(mux *http.ServeMux, rows ...api.Row) {
	for _, row := range rows {
		mux.Handle(row.Route, row.Serve)
	}
}

// DeferRoutes announces that the daemon adds more routes after its start function has returned. Call done when it has.
func (d *Daemon) DeferRoutes() (done func()) {
	d.routesDue.Add(1)
	return sync.OnceFunc(func() { d.routesDue.Add(-1) })
}

// route passes a request to its handler. The socket opens before the daemon has added its routes, and clients take
// the status 404 to mean an older release or an unknown name. So a request that comes too early waits for the start
// function, and gets the status 503 if routes are still due then.
func (d *Daemon) route(w http.ResponseWriter, r *http.Request) {
	isEarly := func() bool {
		// The counter is read before the lookup. Otherwise the last route could be added between the two, and the
		// request would seem to be for an unknown one.
		due := d.routesDue.Load() > 0
		_, pattern := d.mux.Handler(r)
		return due && pattern == ""
	}
	if isEarly() {
		ctx, cancel := context.WithTimeout(r.Context(), startLimit)
		// The empty function runs only after the start function. After a timeout, the second test decides.
		_ = d.Loop.Do(ctx, func() {})
		cancel()
	}
	if isEarly() {
		unixhttp.Fail(w, http.StatusServiceUnavailable, unixhttp.Starting(
			fmt.Errorf(`%s is still starting on this node; "haobox logs" shows what it is waiting for`, d.cfg.Name)))
		return
	}
	d.mux.ServeHTTP(w, r)
}
