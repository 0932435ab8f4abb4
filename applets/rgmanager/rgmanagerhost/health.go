//go:build linux

package rgmanagerhost

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// This file assesses the health of the cluster regularly and after each change, as "haobox status" would. The result
// is a page, which feeds the metrics. A problem that begins or ends between two pages is published as an event.
// The "loop" is the one goroutine that may use the core.

// These say how often the cluster is assessed. All are our choice.
const (
	// settlePause comes after a change. It keeps the assessment out of a failover, and takes many changes at once.
	settlePause = time.Second
	// servicesPerPause makes a large cluster assess itself less often, because 10,000 services hold up the loop for
	// about 30 ms. settlePause and the pause at rest (statuspage.AlertDelay) are multiplied by
	// 1 + services/servicesPerPause.
	servicesPerPause = 2500
)

// healthWatch has package statuspage assess the cluster, in the goroutine of watchHealth.
type healthWatch struct {
	changed  chan struct{}      // has an element if something has happened since the last page
	requests chan chan struct{} // is read only between assessments; each element is closed after the next page
	page     atomic.Pointer[statuspage.Page]
}

func newHealthWatch() *healthWatch {
	return &healthWatch{changed: make(chan struct{}, 1), requests: make(chan chan struct{})}
}

// invalidate asks for a new page, and does not wait.
func (h *healthWatch) invalidate() {
	select {
	case h.changed <- struct{}{}:
	default:
	}
}

// latest returns a new page if there is one within daemonLimit, or else the last one. It is nil before the first.
// It does not wait if watchHealth is busy.
func (h *healthWatch) latest(ctx context.Context) *statuspage.Page {
	ctx, cancel := context.WithTimeout(ctx, daemonLimit)
	defer cancel()
	done := make(chan struct{})
	select {
	case h.requests <- done:
		select {
		case <-done:
		case <-ctx.Done():
		}
	default: // watchHealth is assessing, or waiting for a change to settle.
	}
	return h.page.Load()
}

// watchHealth assesses the cluster until the daemon ends.
func (h *daemonHost) watchHealth() {
	health, clock := h.health, h.d.Env.Clock
	// memory has when each problem began, and whether it was announced. It survives a restart of the daemon.
	memory := daemon.ReadProblems(h.d.Env)
	var requested chan struct{} // A caller of latest waits on it for the next page.
	for h.ctx.Err() == nil {
		var services int
		memory, services = h.updateHealthPage(memory)
		if requested != nil {
			close(requested)
			requested = nil
		}
		factor := time.Duration(1 + services/servicesPerPause)
		due, stop := clock.After(factor * statuspage.AlertDelay)
		select {
		case <-health.changed:
			_ = clock.Sleep(h.ctx, factor*settlePause) // It fails only when the daemon ends, and so does the loop.
		case requested = <-health.requests:
		case <-due:
		case <-h.ctx.Done():
		}
		stop()
	}
}

// updateHealthPage makes a page, publishes the problems that began or ended, and saves what must be remembered. It
// returns the new memory, and the number of services.
func (h *daemonHost) updateHealthPage(memory statuspage.Memory) (next statuspage.Memory, services int) {
	select {
	case <-h.health.changed: // this page will have it
	default:
	}
	facts, _ := daemon.GatherFacts(h.ctx, h.d.Env, engineStatusLimit, h.ownStatus) // ownStatus returns no error.
	if h.ctx.Err() != nil {
		return memory, 0
	}
	p := statuspage.Judge(facts)
	next, events := memory.Step(facts, p)
	services = len(p.Services)
	p.Services = nil // the metrics do not need them
	h.health.page.Store(p)
	h.d.Events.Publish(events...)
	if !slices.Equal(next, memory) {
		if err := daemon.ProblemsFile.Write(h.d.Env.FS, next); err != nil {
			h.d.Debugf("save the start times of problems: %v", err)
		}
	}
	return next, services
}

// ownStatus returns the status that a client would get, but without the socket: thousands of services would cost more
// to encode than to assess. If the core cannot answer, it returns what the engine knows. The errors of the two go into
// the fields RGManager and Engine, so its own error is always nil.
func (h *daemonHost) ownStatus() (a daemon.NodeStatus, _ error) {
	a.Status, a.RGManager = h.clusterStatus(h.ctx)
	if a.RGManager == nil {
		return a, nil
	}
	ctx, cancel := context.WithTimeout(h.ctx, engineStatusLimit)
	defer cancel()
	members, err := h.engine.Status(ctx)
	a.Engine = err
	if err == nil {
		a.Status = api.FromCluster(members, h.d.Conf())
	}
	return a, nil
}

// healthMetrics adds what the status page says. p may be nil.
func healthMetrics(page *unixhttp.Metrics, p *statuspage.Page) {
	if p == nil {
		return
	}
	page.Family("haobox_health",
		"Severity of the worst problem: 0 none, 1 temporary or intended, 2 needs an administrator.").
		Sample(p.Level.Grade())
	page.Family("haobox_problem_since_seconds", "When a problem began, in Unix seconds. haobox status has its remedy.")
	seen := map[[2]string]bool{}
	for _, x := range p.Problems {
		if id := [2]string{string(x.Kind), x.Object}; !seen[id] {
			seen[id] = true
			level, _ := x.Level.MarshalText()
			page.Sample(x.Since.Unix(), "kind", id[0], "object", id[1], "level", string(level))
		}
	}
	page.Family("haobox_can_lose",
		"Whether the cluster would survive the sudden loss of a member now. haobox status says why not.")
	for _, n := range p.Nodes {
		if n.State == "online" {
			page.Sample(n.CannotLose == "", "node", n.Name)
		}
	}
	page.Family("haobox_node_lacks",
		"1 for each resource that a node could not start. Without a service, it has no space for the cluster's state.")
	for _, n := range p.Nodes {
		listed := map[[2]string]bool{} // A unit may lack several things.
		for _, x := range n.Lacks {
			if id := [2]string{x.Service, x.Resource}; !listed[id] {
				listed[id] = true
				page.Sample(1, "node", n.Name, "service", x.Service, "resource", x.Resource)
			}
		}
	}
	page.Family("haobox_can_lose_zvm",
		"Whether the cluster would survive the loss of a z/VM system now. haobox status says why not.")
	for _, s := range p.Systems {
		page.Sample(s.CannotLose == "", "system", s.Name)
	}
	page.Family("haobox_survives",
		"Whether the cluster would survive the loss of a site, or of the link to it, now. haobox status says why not.")
	for _, a := range p.Promises {
		if kind := a.Event.Kind; kind == whatif.SiteLoss || kind == whatif.LinkLoss {
			page.Sample(a.Survives, "loss", string(kind), "site", a.Event.Name)
		}
	}
}

// servingMetrics adds whether the services serve.
func servingMetrics(p *unixhttp.Metrics, services []api.Service) {
	p.Family("haobox_service_has_health_check", "Whether a service has a health check.")
	for _, s := range services {
		p.Sample(s.Health.Check != "", "service", s.Name)
	}
	p.Family("haobox_service_healthy", "Whether a service is known to serve, by its health check or its sockets. "+
		"A service that has neither is left out.")
	for _, s := range services {
		serving := statuspage.ServingOf(&s)
		observable := serving.Check != "" || len(s.Health.Ports) > 0
		if observable || serving.State != api.HealthUnknown {
			p.Sample(serving.State == api.HealthPassing && s.State == api.ServiceStarted, "service", s.Name)
		}
	}
	p.Family("haobox_service_reachable", "Whether other nodes reach the port of a service, if they have tried.")
	for _, s := range services {
		if s.Health.Peer == api.HealthPassing || s.Health.Peer == api.HealthFailing {
			p.Sample(s.Health.Peer == api.HealthPassing, "service", s.Name)
		}
	}
}
