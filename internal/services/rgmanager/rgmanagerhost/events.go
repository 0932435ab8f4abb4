//go:build linux

package rgmanagerhost

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/record"
	"github.com/haobox/haobox/internal/services/state"
)

// This file makes the events of rgmanager out of what the core says, and publishes each of them once. Nothing goes
// back to the core.
//
// Every node sees the same changes, but an alert must be sent only once. So each event says whether this node is its
// "reporter", the one that sends the alert.

// publishTransition publishes that a service has another state.
func (h *daemonHost) publishTransition(c executor.Changed) {
	if c.Old.State == c.New.State {
		h.publishRepair(c)
		h.publishFirstPass(c)
		return
	}
	e := transitionEvent(h.Now(), c)
	delete(h.unproven, e.Service)
	// A status is slow to build with many services, so only an event that may become an alert asks for one.
	if h.sendsAlerts() && alert.KindOf(e) != "" {
		st := h.Core().Status()
		addOwner(&e, c, st)
		// Every node keeps the filter up to date, because any of them may become the reporter.
		repeated := h.retries.note(e, st.Services)
		g := (&api.Status{Services: st.Services}).Service(e.Service)
		hasCheck := g != nil && g.Health.Check != ""
		awaitsPass := hasCheck && c.New.State == api.ServiceStarted
		if awaitsPass {
			h.unproven[e.Service] = true
		}
		if repeated || awaitsPass {
			e.Reporter = false
		}
	}
	h.d.Events.Publish(e)
}

// sendsAlerts reports whether events may become alerts. Until the daemon is ready, it only learns what the others
// know.
func (h *daemonHost) sendsAlerts() bool { return h.ready && h.alerts.Configured() }

// publishFirstPass publishes that a service has passed its health check after a start.
func (h *daemonHost) publishFirstPass(c executor.Changed) {
	if c.New.HealthState == api.HealthPassing && h.unproven[c.New.Name] {
		delete(h.unproven, c.New.Name)
		e := api.Event{Time: h.Now(), Kind: api.EventServicePassed, Service: c.New.Name}
		addOwner(&e, c, h.Core().Status())
		h.d.Events.Publish(e)
	}
}

// publishRepair publishes a failure after which a service is still started. One that repeats is a problem, which has
// its own alert, and so is a failing health check.
func (h *daemonHost) publishRepair(c executor.Changed) {
	if c.Old.Failures == c.New.Failures || c.New.HealthState == api.HealthFailing {
		return
	}
	if !h.sendsAlerts() {
		return
	}
	st := h.Core().Status()
	g := (&api.Status{Services: st.Services}).Service(c.New.Name)
	if g == nil || g.Failures.Repeating {
		return
	}
	if c.New.State == api.ServiceStarted && g.State == api.ServiceStarted {
		e := api.Event{Time: h.Now(), Kind: api.EventServiceRepaired, Service: g.Name}
		addOwner(&e, c, st)
		h.d.Events.Publish(e)
	}
}

// retryFilter has the instances that a failure has stopped, and whose alert for that is out. The zero value is ready
// for use.
type retryFilter map[string]bool

// note updates the filter with an event, and reports whether that is only another failed attempt of such an instance.
// A ping makes one every few seconds.
func (f *retryFilter) note(e api.Event, services []api.Service) (repeated bool) {
	to := e.Transition.To
	if to != api.ServiceStopped && to != api.ServiceRecoverable {
		delete(*f, e.Service)
		return false
	}
	repeated = (*f)[e.Service]
	g := (&api.Status{Services: services}).Service(e.Service)
	if g == nil || to != api.ServiceStopped {
		return repeated
	}
	if g.InstanceOf != "" && g.Reason != "" {
		if *f == nil {
			*f = retryFilter{}
		}
		(*f)[e.Service] = true
	}
	return repeated
}

func transitionEvent(now time.Time, c executor.Changed) api.Event {
	return api.Event{
		Time: now, Kind: api.EventServiceChanged, Service: cmp.Or(c.New.Name, c.Old.Name),
		Transition: api.Transition{From: c.Old.State, To: c.New.State},
	}
}

// addOwner adds what an alert needs: the service's node, the reason of its last failure, and whether this node is
// the reporter. The owner reports; if the owner is gone, the lowest node that runs rgmanager does.
func addOwner(e *api.Event, c executor.Changed, st executor.Status) {
	owner := cmp.Or(c.New.Owner, c.Old.Owner, c.New.LastOwner)
	var reporter cluster.NodeID
	for _, n := range st.Nodes {
		if n.ID == owner {
			e.Node = n.Name
		}
		if !n.RGManager {
			continue
		}
		if n.ID == owner || reporter == 0 {
			reporter = n.ID
		}
	}
	e.Reporter = reporter == st.Self
	for _, s := range st.Services {
		if s.Name == e.Service {
			e.Detail, e.Failures = s.Reason, s.Failures
		}
	}
}

// publishDecisions publishes the decisions and the finished moves of a step.
func (h *daemonHost) publishDecisions() {
	var decisions []state.Decision
	decisions, h.published = h.Core().Since(h.published)
	if len(decisions) > 0 || len(h.moves.finished) > 0 {
		events := h.decisionEvents(decisions)
		h.d.Events.Publish(append(events, h.moves.takeEvents(h.Now(), h.Core().TimeOfDay, events, h.Conf())...)...)
	}
}

func (h *daemonHost) decisionEvents(all []state.Decision) []api.Event {
	events := make([]api.Event, len(all))
	for i, d := range h.decisions(all) {
		events[i] = d.Event(all[i].At)
		events[i].Time = h.Core().TimeOfDay(all[i].At)
	}
	return events
}

// moveTracker follows the services of nodes that have failed or are leaving, until they run again. The zero value is
// ready for use.
type moveTracker struct {
	// from maps each service that has lost its node to that node.
	from map[string]cluster.NodeID
	// finished lists the moves that were not published yet.
	finished []move
}

type move struct {
	record.Service
	from cluster.NodeID
}

// step takes a change of a service. away reports whether a node has failed or is leaving.
func (m *moveTracker) step(c executor.Changed, away func(cluster.NodeID) bool) {
	name := c.New.Name
	if c.Old.State == c.New.State && c.Old.Owner == c.New.Owner {
		return
	}
	// Only a successor starts a service that was not stopped. Its claim may come before the owner is missed.
	skipsStop := c.Old.State == api.ServiceStarted && c.New.State == api.ServiceStarting
	claimed := skipsStop && c.Old.Owner != c.New.Owner
	untracked := c.Old.Owner != 0 && m.from[name] == 0
	lostNode := claimed || away(c.Old.Owner)
	if untracked && lostNode {
		if m.from == nil {
			m.from = map[string]cluster.NodeID{}
		}
		m.from[name] = c.Old.Owner
	}
	if m.from[name] != 0 && c.New.State == api.ServiceStarted {
		m.finished = append(m.finished, move{c.New, m.from[name]})
	}
	if c.New.State == api.ServiceStarted || c.New.State == api.ServiceDisabled {
		delete(m.from, name)
	}
}

// takeEvents returns the events of the moves that have finished since the last call. decided holds the decisions since
// then, which may say how a service was started.
func (m *moveTracker) takeEvents(
	now time.Time, timeOfDay func(int64) time.Time, decided []api.Event, conf *config.Config,
) (events []api.Event) {
	for _, x := range m.finished {
		if x.Owner == x.from && strings.HasSuffix(x.Name, resource.InstanceName("", api.NodeName(conf, x.from))) {
			continue // An instance has come back with its node.
		}
		e := api.Event{
			Time: timeOfDay(x.StateChangedAt), Kind: api.EventMoved,
			ID:   fmt.Sprint(x.StateChangedAt, "/", x.Owner),
			Node: api.NodeName(conf, x.from), Service: x.Name, To: api.NodeName(conf, x.Owner),
		}
		if now.Sub(e.Time).Abs() < 2*time.Second { // Transition was cut to a second
			e.Time = now.UTC()
		}
		i := slices.IndexFunc(decided, func(d api.Event) bool {
			return d.Service == x.Name && d.Decision.To == api.ServiceStarted.String()
		})
		if i >= 0 {
			e.Detail = decided[i].Decision.Why
		}
		events = append(events, e)
	}
	m.finished = nil
	return events
}
