//go:build linux

package daemon

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/util/unixhttp"
)

// startLimit is how long a request waits for the start function to add its route. Our choice: fenced waits as long
// for the engine.
const startLimit = 3 * time.Second

// HandleFunc answers requests on the control socket, by a pattern of http.ServeMux ("GET /v1/nodes"). Handlers run in
// goroutines of their own: use Loop.Do in them. Call it from the start function, or while DeferRoutes is in effect.
func (d *Daemon) HandleFunc(pattern string, f func(http.ResponseWriter, *http.Request)) {
	d.mux.HandleFunc(pattern, f)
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
		due := d.routesDue.Load() > 0 // It is read first, because a route may be added in between.
		_, pattern := d.mux.Handler(r)
		return due && pattern == ""
	}
	if isEarly() {
		ctx, cancel := context.WithTimeout(r.Context(), startLimit)
		_ = d.Loop.Do(ctx, func() {}) // The start function is the first in the loop.
		cancel()
	}
	if isEarly() {
		unixhttp.Fail(w, http.StatusServiceUnavailable, unixhttp.Starting(
			fmt.Errorf(`%s is still starting on this node; "haobox logs" shows what it is waiting for`, d.cfg.Name)))
		return
	}
	d.mux.ServeHTTP(w, r)
}
