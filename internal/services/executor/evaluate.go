package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// evaluate looks at all services after a node came (up), went, or became safe.
func (s *state) evaluate(id cluster.NodeID, up bool) {
	if s.locked || len(s.usableNodes()) == 0 {
		return
	}
	if s.policy.Central && s.fire(trigger{Class: classNode, NodeID: int(id), NodeState: number(up)}) {
		return
	}
	l := s.loads()
	for _, r := range s.ordered() {
		if r.Task != noTask || s.frozen(r) {
			continue
		}
		switch {
		case r.State == api.ServiceStopped:
			s.considerWith(r, &l)
		case up && s.onStandby(r):
			s.moveAway(r)
		case up:
			s.considerBetter(r, id, s.version < 2)
		}
	}
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

// consider starts a stopped service if it may and can.
func (s *state) consider(r *record) {
	l := s.loads()
	s.considerWith(r, &l)
}

func (s *state) considerWith(r *record, l *load) {
	p := s.pol(r)
	if r.State != api.ServiceStopped || r.Task != noTask || s.frozen(r) || r.Removed || s.locked {
		return
	}
	if r.Transition == 0 && !p.Autostart && !r.Known {
		s.set(r, func() { r.State = api.ServiceDisabled })
		s.decide(Decision{Service: r.Name, From: api.ServiceStopped, To: api.ServiceDisabled, Why: "autostart is off"})
		return
	}
	if blocked := s.unknownNodes(); !r.Known && len(blocked) > 0 {
		s.decide(Decision{Service: r.Name, From: api.ServiceStopped, To: api.ServiceStopped,
			Why: "it is not known whether it runs on " + s.names(blocked) +
				", which is not there and not known to be off"})
		return
	}
	if !s.canDepend(r) {
		s.log(s.lowest(), LevelDebug, r, "Skipping RG %s: Dependency missing", r.Name)
		s.decide(Decision{Service: r.Name, From: api.ServiceStopped, To: api.ServiceStopped, Why: s.whyNeeds(r)})
		return
	}
	if !s.awaitConfig(r) {
		s.startOnBest(r, l)
	}
}

// configWait is how long a new service waits for the nodes of its failover domain to load
// the configuration, in seconds. Ours: they do within one.
const configWait = 5

// awaitConfig reports whether a new service waits for that. Otherwise it would start on
// the first node that has the configuration, and with nofailback stay there.
func (s *state) awaitConfig(r *record) bool {
	if s.version < 3 || r.Transition != 0 || r.RetryAt != 0 && r.RetryAt <= s.now {
		return false
	}
	d := s.policy.domain(s.pol(r).Domain)
	if d == nil || !slices.ContainsFunc(d.Nodes, func(x scheduler.DomainNode) bool {
		n := s.node(x.ID)
		return n.alive() && n.Config < s.policy.Version
	}) {
		return false
	}
	if r.RetryAt == 0 {
		r.RetryAt = s.now + configWait
	}
	return true
}

// startOnBest starts a stopped service on the best node, and adds it to the load.
func (s *state) startOnBest(r *record, l *load) {
	p := s.pol(r)
	best, all := s.candidates(r, l)
	if best == 0 && s.policy.Central && p.Exclusive > 0 && s.displace(r) {
		return
	}
	if best == 0 {
		if slices.ContainsFunc(all, scheduler.Candidate.Occupied) {
			r.RetryAt = s.now + int64(RetryAfter.Seconds())
		}
		s.decide(Decision{
			Service: r.Name, From: api.ServiceStopped, To: api.ServiceStopped, Why: "no node may run it",
			Candidates: all,
		})
		if !r.Claims {
			s.answer(r, api.ResultNotExclusive)
		}
		return
	}
	why := "best node of its failover domain"
	if p.Domain == "" {
		why = "best node, it has no failover domain"
	}
	s.start(r, best, why, all)
	l.running[best]++
	if p.Exclusive > 0 {
		l.exclusive[best]++
	}
}

// dependOK reports whether what a service needs is there.
func (s *state) dependOK(r *record) bool {
	dep := s.pol(r).Depend
	if dep == "" {
		return true
	}
	d := s.records[dep]
	return d == nil || d.State == api.ServiceStarted
}

// canDepend is dependOK for a start: what ran on a node that is gone counts no
// more.
func (s *state) canDepend(r *record) bool {
	d := s.records[s.pol(r).Depend]
	return s.dependOK(r) && (d == nil || !s.ownerLost(d))
}

// onStandby: a service works on a node that is to run none.
func (s *state) onStandby(r *record) bool {
	return r.State == api.ServiceStarted && !s.ownerLost(r) && s.node(r.Owner).Standby
}

// moveAway moves a service from a node on standby as soon as another one can run it.
// What has to be stopped for that moves when a node has said so: its owner asks.
func (s *state) moveAway(r *record) {
	best, _ := s.candidates(r, nil)
	switch {
	case best == 0:
		s.decide(Decision{
			Service: r.Name, From: r.State, To: r.State,
			Why: "no other node may run it: it stays on " + s.nodeName(r.Owner) + ", which is on standby",
		})
	case s.pol(r).Migratory:
		s.decide(Decision{
			Service: r.Name, From: r.State, To: api.ServiceMigrating, Node: best,
			Why: s.nodeName(r.Owner) + " is on standby",
		})
		s.migrate(r, best)
	default:
		s.moves = append(s.moves, Request{Kind: Relocate, Service: r.Name})
	}
}

// considerBetter moves a service to a node that came and is liked better. What has to be
// stopped for that moves when the node has said that it can run it: its owner asks.
func (s *state) considerBetter(r *record, id cluster.NodeID, asked bool) {
	if !s.better(r, id) {
		return
	}
	word := "Relocating"
	migrate := s.pol(r).Migratory
	if !migrate && !asked {
		s.moves = append(s.moves, Request{Kind: moveBetter, Service: r.Name, Target: id})
		return
	}
	if migrate {
		word = "Migrating"
	}
	s.log(r.Owner, LevelNotice, r, "%s %s to better node %s", word, r.Name, s.nodeName(id))
	_, all := s.candidates(r, nil)
	s.decide(Decision{
		Service: r.Name, From: r.State, To: api.ServiceStopping, Node: id,
		Why: "its failover domain likes " + s.nodeName(id) + " better", Candidates: all,
	})
	if migrate {
		s.migrate(r, id)
		return
	}
	r.endWalk()
	r.Target, r.Origin = id, r.Owner
	s.stop(r, thenRelocate, api.ServiceStopping)
}

// started considers what depends on a service that came up.
func (s *state) started(r *record) {
	s.cause = r.Name + " started"
	if !s.needed[r.Name] {
		return
	}
	for _, o := range s.ordered() {
		if s.pol(o).Depend == r.Name && o.State == api.ServiceStopped {
			s.consider(o)
		}
	}
}

// isolated reports whether a report about a service cannot affect any other one. Most
// commands are such reports, and with thousands of services they must not cost a look
// at each.
func (s *state) isolated(r *record) bool {
	return s.settled && !s.policy.Central && !s.needed[r.Name] && !r.Removed && len(r.Queue) == 0
}

// settle does what follows from the state by itself, until nothing does.
func (s *state) settle() {
	for range len(s.records) + 2 {
		again := false
		var triggered []Changed
		if s.policy.Central {
			triggered, s.fresh = s.changes[min(s.fresh, len(s.changes)):], len(s.changes)
		}
		for _, c := range triggered {
			if c.Old.State != c.New.State && s.serviceEvent(c.New) {
				again = true
			}
		}
		affected := s.ordered()
		if s.only != nil {
			affected = []*record{s.only}
		}
		for _, r := range affected {
			if s.follow(r) {
				again = true
			}
		}
		s.settled = !again
		if s.settled {
			return
		}
	}
}

// follow does for one service what follows by itself; false for nothing.
func (s *state) follow(r *record) bool {
	if r.Task != noTask || s.ownerLost(r) {
		return false
	}
	if s.keepDisabled(r) || r.State == api.ServiceStarted && s.stopIfUnwanted(r) {
		return true
	}
	if r.Removed && r.State != api.ServiceStarted && r.State != api.ServiceFailed {
		s.drop(r)
		return true
	}
	if len(r.Queue) > 0 {
		q := r.Queue[0]
		r.Queue = r.Queue[1:]
		s.cause = q.cause()
		if res, over := s.serve(r, q); over {
			s.replies = append(s.replies, reply{to: q.From, id: q.id, result: res, owner: r.Owner})
		}
		return true
	}
	return false
}

// stopIfUnwanted stops a started service that was removed, whose owner is leaving, or
// whose dependency is missing. It reports whether it did.
func (s *state) stopIfUnwanted(r *record) bool {
	p := s.pol(r)
	switch owner := s.node(r.Owner); {
	case r.Removed && s.disarmed == 0:
		s.cause = "it was removed from the configuration"
		r.Flags &^= api.FlagFrozen
		s.stop(r, thenRemove, api.ServiceStopping)
		return true
	case owner.Leaving && !s.frozen(r):
		s.cause = "node " + owner.Name + " leaves"
		s.stop(r, thenEvaluate, api.ServiceStopping)
		return true
	case !s.frozen(r) && !s.dependOK(r) && !(p.DependSoft && (s.policy.Central || s.version >= 4)):
		s.log(r.Owner, LevelWarning, r, "Stopping service %s: Dependency missing", r.Name)
		s.cause = s.whyNeeds(r)
		s.decide(Decision{Service: r.Name, From: r.State, To: api.ServiceStopping, Why: s.cause})
		s.stop(r, thenEvaluate, api.ServiceStopping)
		return true
	}
	return false
}
