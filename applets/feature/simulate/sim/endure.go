package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file checks what must run while defects (lasting faults of resource agents) are still present, and all other
// faults have ended. The main rule: if some node could run a service despite the defects, the service must end up
// serving steadily. The members of a service are its resources that can have a defect. A service is "blind" if a
// defective check hides its failure; nothing is expected of it then.
//
// A "part" is one resource of a service. A "server" is a resource of the type script or systemd, and the "extras" are
// the servers that a service can run without. A service is "steady" when it has run for so long (steadyAfter) that a
// defect would have ended it. The first argument of violation names the rule that is broken.

// endure lets the cluster live with its defects after all other faults have ended, and then mends them.
func (w *world) endure() {
	if len(w.defects) == 0 {
		return
	}
	// Give the simulated administrator time to undo earlier requests, and a loop of restarts time to show.
	w.run(w.elapsed() + peopleLimit + loopWindow)
	var slowest time.Duration
	for _, s := range w.services {
		slowest = max(slowest, s.steadyAfter())
	}
	// Allow for a service that is tried a few times on every host before it finds one where it works.
	limit := w.cfg.Settle + time.Duration(shownRepeats*len(w.hosts))*slowest
	for end := w.elapsed() + limit; w.elapsed() < end; {
		if w.res.Stopped || w.passes(w.check.checkEndured) { // passes is a trial, which records no violation.
			break
		}
		w.run(w.elapsed() + healthCheckInterval)
	}
	w.check.checkEndured()
	const keepNone = 0
	w.mendDefects(keepNone)
}

// checkEndured checks that every service runs, as far as the defects allow.
func (ck *checker) checkEndured() {
	if i := slices.IndexFunc(ck.w.hosts, func(h *host) bool { return !h.ready() }); i >= 0 {
		ck.w.violation("back again", "%s is not a working member while defects last", ck.w.hosts[i].name)
		return
	}
	st := ck.w.hosts[0].rgmanager.Core().Status() // All hosts are working members, so any of them can tell.
	for _, x := range st.Services {
		s := ck.w.service(x.Name)
		if s == nil || !s.autostart {
			continue
		}
		mayBeDisabled := s.disables || s.userDisable // Its recovery policy or a person may have disabled it.
		switch {
		case ck.blind(s):
			continue
		case x.State == api.ServiceFailed:
			ck.checkUnfenced(&st, s, ck.w.host(x.LastOwner))
		case s.disables && x.Flags&api.FlagPartial != 0:
			continue // It runs without a failed subtree, and a policy that disables does not move it for that.
		case x.State != api.ServiceDisabled || !mayBeDisabled:
			ck.checkElsewhere(&st, s, x)
			ck.checkWithoutExtras(&st, s)
		}
	}
	ck.checkRelapses(&st)
}

// checkElsewhere checks that a service serves if a node without its defects is left.
func (ck *checker) checkElsewhere(st *executor.Status, s *service, x api.Service) {
	if h := ck.nodeFor(st, s, s.needed(), nil); h != nil && !ck.steady(s) {
		ck.w.violation("runs elsewhere", "%s is %s and does not serve steadily, although it could on %s",
			s.name, x.StateName, h.name)
	}
}

// checkWithoutExtras checks that the first server of a service runs undisturbed if only its extras have defects.
func (ck *checker) checkWithoutExtras(st *executor.Status, s *service) {
	key := s.name + "/" + s.server
	serverIsSteadyOn := func(h *host) bool {
		return h.parts[key] == up && ck.w.sim.Now()-h.changedAt[key] > s.steadyAfter()
	}
	if len(s.extras) == 0 || slices.ContainsFunc(ck.w.hosts, serverIsSteadyOn) {
		return
	}
	rest := slices.DeleteFunc(slices.Clone(s.members), func(id string) bool { return slices.Contains(s.extras, id) })
	if h := ck.nodeFor(st, s, rest, nil); h != nil {
		ck.w.violation("runs without", "%s of %s does not run steadily, although it could on %s",
			s.server, s.name, h.name)
	}
}

// loadExtras finds the first server of a service, and the resources that it can run without: servers in independent
// subtrees beside or below it, whose failures the configuration does not pass on to the service.
func (s *service) loadExtras(top *resource.Node) {
	isServer := func(n *resource.Node) bool {
		return slices.Contains([]string{"script", "systemd"}, n.Resource.Rule.Type)
	}
	passesOn := func(n *resource.Node) bool {
		if n.Recovery != "" {
			return true
		}
		return n.MaxRestarts > 0 && !n.NonCritical
	}
	// below applies its test to the resource itself and to each of its ancestors.
	isExtra := func(n *resource.Node) bool { return n.Independent && !below(n, passesOn) && !n.HasChildren() }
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
		case isExtra(n):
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

// checkUnfenced checks a service with hardrecovery whose stop has failed on h. The cluster should have fenced h, so it
// is a violation if the service could run elsewhere, or if another service waits for it. The check is skipped if h
// cannot be fenced, or if other faults may have made fencing unsafe.
func (ck *checker) checkUnfenced(st *executor.Status, s *service, h *host) {
	if !s.hardRecovery || h == nil {
		return
	}
	otherTrouble := !ck.onlyDefects() || s.stopFailedInOutage
	if !ck.canFence(h.id) || otherTrouble {
		return
	}
	independent := len(s.Require) == 0 && len(s.Depend) == 0 && len(s.Promotes) == 0
	if other := ck.nodeFor(st, s, s.needed(), h); other != nil && independent {
		ck.w.violation("fenced for a stop", "%s is failed on %s, although it could run on %s", s.name, h.name,
			other.name)
	}
	for _, o := range ck.w.services {
		apart := s.avoids(o) || o.avoids(s)
		if !apart {
			continue
		}
		waits := o.allows(h.id) && stateOf(st, o.name) == api.ServiceStopped
		ownDefect := func(d *defect) bool { return slices.Contains(o.members, d.Resource) }
		if waits && !slices.ContainsFunc(ck.w.defects, ownDefect) {
			ck.w.violation("fenced for a stop", "%s waits for %s, which is failed on %s", o.name, s.name, h.name)
		}
	}
}

// onlyDefects reports whether the run has no other faults. RandomDefects is the percentage of faults that are defects.
func (ck *checker) onlyDefects() bool { return ck.w.cfg.RandomDefects == 100 }

// checkRelapses checks that no instance stays promoted that has promoted itself. One whose role has failed to stop is
// left to a person, and no other is promoted meanwhile.
func (ck *checker) checkRelapses(st *executor.Status) {
	for _, d := range ck.w.databases {
		for _, r := range d.replicas {
			s, role := ck.w.service(r.service()), ck.w.roleOn(r.h, d.clone)
			roleFailedHere := func(x api.Service) bool {
				return x.Name == role.name && x.State == api.ServiceFailed && x.LastOwner == r.h.id
			}
			if role != nil && slices.ContainsFunc(st.Services, roleFailedHere) {
				continue
			}
			overdue := r.relapsed && ck.w.sim.Now()-r.relapsedAt > s.steadyAfter()
			if overdue && stateOf(st, s.name) == api.ServiceStarted {
				ck.w.violation("two promoted", "%s has promoted itself on %s, and stays so", d.part, r.h.name)
			}
		}
	}
}

// nodeFor returns a host other than except on which some parts of a service would stay up, or nil.
func (ck *checker) nodeFor(st *executor.Status, s *service, parts []string, except *host) *host {
	for _, h := range ck.w.hosts {
		if h != except && ck.worksOn(st, s, h, parts) {
			return h
		}
	}
	return nil
}

// canFence reports whether the other nodes can fence a node, and have quorum without it.
func (ck *checker) canFence(id cluster.NodeID) bool {
	conf := ck.w.conf()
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
func (ck *checker) worksOn(st *executor.Status, s *service, h *host, parts []string) bool {
	for _, d := range ck.w.databases {
		if !slices.Contains(s.Promotes, d.clone) {
			continue
		}
		if d.synchronous() {
			return false // only the pair knows who has the data
		}
		if h.hasDefect(d.part, actionPromote) {
			return false
		}
	}
	if h.mayBeBarredFor(s) || h.wasLeftBy(st, s) {
		return false
	}
	actions := []string{actionStart, actionCheck}
	// If some of the service is on h already, its other parts must be restarted beside that. The cluster does not stop
	// what runs on the chance that a full start would work.
	if s.touches(h) {
		actions = append(actions, actionRestart)
	}
	if slices.ContainsFunc(parts, func(part string) bool { return h.hasDefect(part, actions...) }) {
		return false
	}
	// A related service that has not settled may keep s away from h, or keep stopping it.
	mayDisturb := func(o *service) bool {
		restless := ck.w.sim.Now()-o.clients.actedAt < o.steadyAfter() || ck.blind(o)
		return o != s && s.relatesTo(o) && o.canExistOn(h.id) && restless
	}
	return ck.eligible(st, s, h) && !slices.ContainsFunc(ck.w.services, mayDisturb)
}

// mayBeBarredFor reports whether failed stops of a service may have had a host fenced twice. The service then stays
// away from it for an hour.
func (h *host) mayBeBarredFor(s *service) bool {
	return s.hardRecovery && h.bootCount > 2 &&
		slices.ContainsFunc(s.members, func(part string) bool { return h.hasDefect(part, actionStop) })
}

// wasLeftBy reports whether a service runs without a subtree on another node, after it has failed on this host. It
// does not come back to see whether the host has been repaired, because each move interrupts the rest.
func (h *host) wasLeftBy(st *executor.Status, s *service) bool {
	return slices.Contains(s.clients.triedOn, h) && slices.ContainsFunc(st.Services, func(x api.Service) bool {
		return x.Name == s.name && x.Flags&api.FlagPartial != 0 && x.Owner != h.id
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
	if s.needs(o) {
		return true
	}
	if slices.ContainsFunc(s.Require, func(c resource.Condition) bool { return c.Service == o.confName }) {
		return true
	}
	if s.exclusive+o.exclusive > 0 { // One of the two wants a node for itself.
		return true
	}
	return len(s.Uses) > 0 && len(o.Uses) > 0
}

// needs reports whether a service depends on another one, or promotes it.
func (s *service) needs(o *service) bool {
	return slices.Contains(s.Depend, o.confName) || slices.Contains(s.Promotes, o.confName)
}
