//go:build linux

package rgmanagerhost

import (
	"context"
	"net/netip"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck/prober"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/conf/resource"
)

// scanLimit bounds a scan of the listening sockets. Our choice: systemd may be slow to name the processes of a unit.
const scanLimit = 10 * time.Second

// checkWorld does the I/O of the health checks on a real host. Each method returns at once, works in a goroutine, and
// then calls done in the daemon's event loop.
type checkWorld struct {
	*daemonHost
	prober *prober.Prober
}

// Check makes one attempt of a health check. It is treated like the status check of an agent: the metrics count it,
// and a daemon that is ending cancels it and waits for it, through w.runs.
func (w checkWorld) Check(h resource.HealthCheck, done func(healthcheck.Result)) {
	began := w.Now()
	w.runs.running.Go(func() {
		res := w.prober.Check(w.runs.ctx, h)
		res.Output = w.maskAnswer(res.Output) // This hides the known secrets.
		w.d.Loop.Post(func() {
			run := resourceexec.Result{Elapsed: w.Now().Sub(began), Unknown: res.Outcome == healthcheck.Unknown}
			if res.Outcome != healthcheck.Passed {
				run.Exit = 1
			}
			w.metrics.observeAgent(resource.HealthCheckElement, "status", run)
			done(res)
		})
	})
}

// Reach tries whether an address can be reached from this node.
func (w checkWorld) Reach(at netip.AddrPort, limit time.Duration, done func(healthcheck.Result)) {
	go func() {
		ctx, cancel := context.WithTimeout(w.ctx, limit)
		defer cancel()
		res := w.prober.Reach(ctx, at)
		w.d.Loop.Post(func() { done(res) })
	}()
}

// Scan finds the sockets on which the resources of each service listen.
func (w checkWorld) Scan(services map[string][]*resource.Node, done func(map[string][]healthcheck.Listener, error)) {
	resources := make(map[string][]prober.Resource, len(services))
	for name, trees := range services {
		resources[name] = prober.Resources(trees...)
	}
	go func() {
		ctx, cancel := context.WithTimeout(w.ctx, scanLimit)
		defer cancel()
		found, err := w.prober.Listeners(ctx, resources)
		w.d.Loop.Post(func() { done(found, err) })
	}()
}
