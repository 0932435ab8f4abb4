package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/executor"
)

// This file has the rules that say what must run while defects last.

// endure lets the cluster live with its defects after all other faults have ended, and then mends them.
func (w *world) endure() {
	if len(w.defects) == 0 {
		return
	}
	w.run(w.elapsed() + peopleLimit + loopWindow)
	var slowest time.Duration
	for _, s := range w.services {
		slowest = max(slowest, s.steadyAfter())
	}
	limit := w.cfg.Settle + time.Duration(shownRepeats*len(w.hosts))*slowest
	for end := w.elapsed() + limit; w.elapsed() < end && !w.res.Stopped && !w.passes(w.checkEndured); {
		w.run(w.elapsed() + healthCheckInterval)
	}
	w.checkEndured()
	w.mendDefects(0)
}

// checkEndured checks that all runs that the defects allow.
func (w *world) checkEndured() {
	if i := slices.IndexFunc(w.hosts, func(h *host) bool { return !h.ready() }); i >= 0 {
		w.violation("back again", "%s is not a working member while defects last", w.hosts[i].name)
		return
	}
	st := w.hosts[0].rgmanager.Core().Status()
	for _, x := range st.Services {
		s := w.service(x.Name)
		switch {
		case s == nil || !s.autostart || w.blind(s):
			continue
		case x.State == api.ServiceFailed:
			w.checkUnfenced(&st, s, w.host(x.LastOwner))
		case s.disables && x.Flags&api.FlagPartial != 0:
			continue // such a policy moves nothing
		case x.State != api.ServiceDisabled || !s.disables && !s.userDisable:
			w.checkElsewhere(&st, s, x)
			w.checkWithoutExtras(&st, s)
		}
	}
	w.checkRelapses(&st)
}

// checkElsewhere checks that a service serves if a node without its defects is left.
func (w *world) checkElsewhere(st *executor.Status, s *service, x api.Service) {
	if h := w.nodeFor(st, s, s.needed(), nil); h != nil && !w.steady(s) {
		w.violation("runs elsewhere", "%s is %s and does not serve steadily, although it could on %s",
			s.name, x.StateName, h.name)
	}
}

// checkWithoutExtras checks that the first server of a service runs undisturbed if only its extras have defects.
func (w *world) checkWithoutExtras(st *executor.Status, s *service) {
	if len(s.extras) == 0 || slices.ContainsFunc(w.hosts, func(h *host) bool {
		key := s.name + "/" + s.server
		return h.parts[key] == up && w.sim.Now()-h.changedAt[key] > s.steadyAfter()
	}) {
		return
	}
	rest := slices.DeleteFunc(slices.Clone(s.members), func(id string) bool { return slices.Contains(s.extras, id) })
	if h := w.nodeFor(st, s, rest, nil); h != nil {
		w.violation("runs without", "%s of %s does not run steadily, although it could on %s",
			s.server, s.name, h.name)
	}
}

// loadExtras finds the first server of a service, and the resources that it can run without: servers in independent
// subtrees beside or below it, whose failures the configuration does not pass on to the service.
func (s *service) loadExtras(top *resource.Node) {
	isServer := func(n *resource.Node) bool {
		return slices.Contains([]string{"script", "systemd"}, n.Resource.Rule.Type)
	}
	passesOn := func(n *resource.Node) bool { return n.Recovery != "" || n.MaxRestarts > 0 && !n.NonCritical }
	var server *resource.Node
	s.server, s.extras = "", nil
	top.All(func(n *resource.Node) {
		s.disables = s.disables || n.Recovery.Disables()
		switch {
		case !isServer(n):
			return
		case server == nil && below(n, func(x *resource.Node) bool { return x.NonCritical }):
			return
		case server == nil:
			server, s.server = n, n.ID()
		case n.Independent && !below(n, passesOn) && !n.HasChildren():
			s.extras = append(s.extras, n.ID())
		}
	})
}

// needed returns the members that clients need.
func (s *service) needed() []string {
	return slices.DeleteFunc(slices.Clone(s.members), func(part string) bool {
		return !slices.Contains(s.vital, s.name+"/"+part)
	})
}

// checkUnfenced checks that a service with hardrecovery, which could not be stopped on a host, keeps nothing from
// running. Other faults may have made it unsafe to fence.
func (w *world) checkUnfenced(st *executor.Status, s *service, h *host) {
	if !s.hardRecovery || h == nil || !w.canFence(h.id) || !w.onlyDefects() {
		return
	}
	if other := w.nodeFor(st, s, s.needed(), h); other != nil && len(s.Require)+len(s.Depend)+len(s.Promotes) == 0 {
		w.violation("fenced for a stop", "%s is failed on %s, although it could run on %s", s.name, h.name, other.name)
	}
	for _, o := range w.services {
		if (s.avoids(o) || o.avoids(s)) && o.allows(h.id) && stateOf(st, o.name) == api.ServiceStopped &&
			!slices.ContainsFunc(w.defects, func(d *defect) bool { return slices.Contains(o.members, d.Resource) }) {
			w.violation("fenced for a stop", "%s waits for %s, which is failed on %s", o.name, s.name, h.name)
		}
	}
}

// onlyDefects reports whether the run has no other faults.
func (w *world) onlyDefects() bool { return w.cfg.RandomDefects == 100 }

// checkRelapses checks that no copy stays promoted that has promoted itself.
func (w *world) checkRelapses(st *executor.Status) {
	for _, d := range w.databases {
		for _, r := range d.replicas {
			s := w.service(r.service())
			if r.relapsed && w.sim.Now()-r.relapsedAt > s.steadyAfter() && stateOf(st, s.name) == api.ServiceStarted {
				w.violation("two promoted", "%s has promoted itself on %s, and stays so", d.part, r.h.name)
			}
		}
	}
}

// nodeFor returns a host other than except on which some parts of a service would stay up, or nil.
func (w *world) nodeFor(st *executor.Status, s *service, parts []string, except *host) *host {
	for _, h := range w.hosts {
		if h != except && w.worksOn(st, s, h, parts) {
			return h
		}
	}
	return nil
}

// canFence reports whether the other nodes can fence a node, and have quorum without it.
func (w *world) canFence(id cluster.NodeID) bool {
	conf := w.conf()
	votes := conf.DeviceVotes()
	for _, n := range conf.Nodes {
		if n.ID != int(id) {
			votes += n.Votes
		}
	}
	n := conf.NodeByID(int(id))
	return n != nil && len(n.Methods) > 0 && votes >= conf.Quorum(votes)
}

// worksOn reports whether a service may run on a host, and some of its parts would stay up there.
func (w *world) worksOn(st *executor.Status, s *service, h *host, parts []string) bool {
	for _, d := range w.databases {
		if !slices.Contains(s.Promotes, d.family) {
			continue
		}
		if d.score == "" {
			return false // only the pair knows who has the data
		}
		if h.hasDefect(d.part, actionPromote) {
			return false
		}
	}
	actions := []string{actionStart, actionCheck}
	if s.touches(h) { // what runs is not stopped on the chance that the rest starts then
		actions = append(actions, actionRestart)
	}
	if slices.ContainsFunc(parts, func(part string) bool { return h.hasDefect(part, actions...) }) {
		return false
	}
	return w.eligible(st, s, h) && !slices.ContainsFunc(w.services, func(o *service) bool {
		restless := w.sim.Now()-o.clients.actedAt < o.steadyAfter() || w.blind(o)
		return o != s && s.relatesTo(o) && (o.only == 0 || o.only == h.id) && restless
	})
}

// hasDefect reports whether one of some actions keeps a resource from running on a host.
func (h *host) hasDefect(part string, actions ...string) bool {
	return slices.ContainsFunc(h.w.defects, func(d *defect) bool {
		return d.affects(h, part) && slices.Contains(actions, d.Action) && !d.blinds() && !d.Once
	})
}

// relatesTo reports whether the place of a service depends on what another one does.
func (s *service) relatesTo(o *service) bool {
	return slices.Contains(s.Depend, o.family) || slices.Contains(s.Promotes, o.family) ||
		slices.ContainsFunc(s.Require, func(c resource.Condition) bool { return c.Service == o.family }) ||
		s.exclusive+o.exclusive > 0 || len(s.Uses) > 0 && len(o.Uses) > 0
}
