package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
)

// This file checks that an administrator's decision survives restarts of all daemons and nodes. A decision is that a
// service is disabled or frozen, or that a node is on standby. The rule applies only to the node whose rgmanager has
// confirmed the request, because the others may have been off at that time. A request to the contrary ends the
// decision.

const (
	// decisionGap is how long after a contrary request a decision is not relied on. Their
	// order is open if the two were made in different parts of the cluster.
	decisionGap = 10 * time.Second
	// checkDecisionsAfter is how long after the last fault the decisions are checked. One second later, the simulated
	// administrator begins to undo them (world.administer).
	checkDecisionsAfter = 89 * time.Second
)

// decisionSubject is what a request decides: that a service is disabled or frozen, or that a node is on standby.
type decisionSubject struct {
	kind    state.SettingKind
	service string
	node    *host
}

// decision is what the simulation knows about the administrator's last decision on a subject.
type decision struct {
	decisionSubject
	confirmedBy *host // nil unless the decision holds
	// opposing are the processes that have yet to answer a request against the decision.
	opposing  []*rgmanagerProcess
	opposedAt time.Duration
}

// decisionFor returns the decision that a request concerns, or nil. affirms reports whether the request makes that
// decision rather than undoes it.
func (w *world) decisionFor(r state.Request) (d *decision, affirms bool) {
	var s decisionSubject
	switch r := r.(type) {
	case state.Disable:
		s, affirms = decisionSubject{kind: state.SettingDisabled, service: r.Service}, true
	case state.Enable, state.Relocate, state.Restart, state.Promote: // the last three enable a stopped service
		name, _ := r.(state.ServiceRequest).Subject()
		s = decisionSubject{kind: state.SettingDisabled, service: name}
	case state.Freeze:
		s, affirms = decisionSubject{kind: state.SettingFrozen, service: r.Service}, true
	case state.Unfreeze:
		s = decisionSubject{kind: state.SettingFrozen, service: r.Service}
	case state.Standby:
		s, affirms = decisionSubject{kind: state.SettingStandby, node: w.host(r.Node)}, true
	case state.EndStandby:
		s = decisionSubject{kind: state.SettingStandby, node: w.host(r.Node)}
	default:
		return nil, false
	}
	i := slices.IndexFunc(w.decisions, func(d *decision) bool { return d.decisionSubject == s })
	if i < 0 {
		i, w.decisions = len(w.decisions), append(w.decisions, &decision{decisionSubject: s})
	}
	return w.decisions[i], affirms
}

// recordRequest records a request, and returns the function that takes its reply.
func (w *world) recordRequest(p *rgmanagerProcess, r state.Request) func(executor.Reply) {
	d, affirms := w.decisionFor(r)
	// Event scripts (<events>) make decisions of their own, so the rule is not checked where there are any.
	if d == nil || w.cfg.Conf.Doc.Root.Child("rm").Child("events") != nil {
		return func(executor.Reply) {}
	}
	if !affirms {
		d.confirmedBy, d.opposing, d.opposedAt = nil, append(d.opposing, p), w.sim.Now()
		return func(executor.Reply) {
			i := slices.Index(d.opposing, p)
			d.opposing, d.opposedAt = slices.Delete(d.opposing, i, i+1), w.sim.Now()
		}
	}
	asked := w.sim.Now()
	return func(a executor.Reply) {
		contested := slices.ContainsFunc(d.opposing, func(p *rgmanagerProcess) bool { return !p.dead })
		undisputed := !contested && asked > d.opposedAt+decisionGap
		if a.Result == api.ResultOK && undisputed {
			d.confirmedBy = p.h
		}
	}
}

// checkDisabled checks that a start contradicts no confirmed decision.
func (ck *checker) checkDisabled(h *host, s *service) {
	for _, d := range ck.w.decisions {
		if d.confirmedBy == h && d.decisionSubject == (decisionSubject{kind: state.SettingDisabled, service: s.name}) {
			ck.w.violation("decided", "%s starts %s, which an administrator has disabled there", h.name, s.name)
		}
	}
}

// checkDecisions checks that a cluster that is complete again knows all confirmed decisions.
func (ck *checker) checkDecisions() {
	if slices.ContainsFunc(ck.w.hosts, func(h *host) bool {
		return h.rgmanager == nil || !h.rgmanager.Core().Ready()
	}) {
		return
	}
	for _, d := range ck.w.decisions {
		if d.confirmedBy == nil {
			continue
		}
		ck.w.count("decisions")
		if what := d.missingFrom(d.confirmedBy.rgmanager.Core().Status()); what != "" {
			ck.w.violation("decided", "%s has forgotten that %s", d.confirmedBy.name, what)
		}
	}
}

// missingFrom describes the decision if a status does not show it, and otherwise returns "". A service that is frozen
// passes for either kind of decision. One that was disabled is not checked in maintenance mode.
func (d *decision) missingFrom(st executor.Status) string {
	for _, n := range st.Nodes {
		isSubject := d.node != nil && n.ID == d.node.id
		if isSubject && !n.Standby {
			return n.Name + " is on standby"
		}
	}
	for _, x := range st.Services {
		if x.Name != d.service || x.Flags&api.FlagFrozen != 0 {
			continue
		}
		enabled := x.State == api.ServiceStarted || x.State == api.ServiceStopped
		switch {
		case d.kind == state.SettingFrozen:
			return x.Name + " is frozen"
		case enabled && st.MaintenanceUntil == 0:
			return x.Name + " is disabled"
		}
	}
	return ""
}

// blackout sends a random request of an administrator to h, unless the service is failing. In 30% of the cases, all
// nodes lose power soon afterwards. They come back in any order, and some have missed the decision.
func (w *world) blackout(h *host, s *service) {
	pick := w.rng.IntN(7)
	node := w.anyHost().id
	// Disable is listed twice to make it more likely.
	requests := [7]state.Request{
		state.Disable{Service: s.name}, state.Disable{Service: s.name}, state.Enable{Service: s.name, Node: node},
		state.Freeze{Service: s.name}, state.Unfreeze{Service: s.name},
		state.Standby{Node: node}, state.EndStandby{Node: node},
	}
	if !w.failed(s) {
		w.sendRequest(h, requests[pick])
	}
	if w.chance(30) {
		w.sim.After(w.noteFaultDuration(w.upTo(5*time.Second)), func() {
			for _, o := range w.hosts {
				o.crash()
			}
		})
	}
}
