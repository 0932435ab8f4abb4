package state

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
	"github.com/haobox/haobox/platform"
)

// evaluate looks at all services after a node came (up), went, or became safe.
func (s *State) evaluate(id cluster.NodeID, up bool) {
	if s.Locked || len(s.usableNodes()) == 0 {
		return
	}
	if s.Policy.Central && s.runTriggers(trigger{Class: classNode, NodeID: int(id), NodeState: number(up)}) {
		return
	}
	l := s.Loads()
	for _, r := range s.OrderedRecords() {
		if r.Task != NoTask || s.Frozen(r) {
			continue
		}
		switch {
		case r.State == api.ServiceStopped:
			s.considerWith(r, &l)
		case up && s.onStandby(r):
			s.moveAway(r)
		case up:
			s.considerBetter(r, id, s.Version < 2)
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
func (s *State) consider(r *Record) {
	l := s.Loads()
	s.considerWith(r, &l)
}

func (s *State) considerWith(r *Record, l *Load) {
	p := s.PolicyOf(r)
	if r.State != api.ServiceStopped || r.Task != NoTask || s.Frozen(r) || r.Removed || s.Locked {
		return
	}
	if r.Transition == 0 && !p.Autostart && !r.LocationKnown {
		s.update(r, func() { r.State = api.ServiceDisabled })
		s.addDecision(Decision{Service: r.Name, From: api.ServiceStopped, To: api.ServiceDisabled, Why: "autostart is off"})
		return
	}
	if blocked := s.UnknownNodes(); !r.LocationKnown && len(blocked) > 0 {
		s.addDecision(Decision{Service: r.Name, From: api.ServiceStopped, To: api.ServiceStopped,
			Why: "it is not known whether it runs on " + s.NodeNames(blocked) +
				", which is not there and not known to be off"})
		return
	}
	if !s.CanDepend(r) {
		s.log(s.LowestMember(), platform.LevelDebug, r, "Skipping RG %s: Dependency missing", r.Name)
		s.addDecision(Decision{Service: r.Name, From: api.ServiceStopped, To: api.ServiceStopped, Why: s.MissingDependency(r)})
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
func (s *State) awaitConfig(r *Record) bool {
	if s.Version < 3 || r.Transition != 0 || r.RetryAt != 0 && r.RetryAt <= s.now {
		return false
	}
	d := s.Policy.Domain(s.PolicyOf(r).Domain)
	if d == nil || !slices.ContainsFunc(d.Nodes, func(x scheduler.DomainNode) bool {
		n := s.Node(x.ID)
		return n.Alive() && n.ConfigVersion < s.Policy.Version
	}) {
		return false
	}
	if r.RetryAt == 0 {
		r.RetryAt = s.now + configWait
	}
	return true
}

// startOnBest starts a stopped service on the best node, and adds it to the load.
func (s *State) startOnBest(r *Record, l *Load) {
	p := s.PolicyOf(r)
	best, all := s.Candidates(r, l)
	if best == 0 && s.Policy.Central && p.Exclusive > 0 && s.displace(r) {
		return
	}
	if best == 0 {
		if slices.ContainsFunc(all, scheduler.Candidate.Occupied) {
			r.RetryAt = s.now + int64(RetryAfter.Seconds())
		}
		s.addDecision(Decision{
			Service: r.Name, From: api.ServiceStopped, To: api.ServiceStopped, Why: "no node may run it",
			Candidates: all,
		})
		if !r.displacing {
			s.replyToRequester(r, api.ResultNotExclusive)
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
func (s *State) dependOK(r *Record) bool {
	dep := s.PolicyOf(r).Depend
	if dep == "" {
		return true
	}
	d := s.Records[dep]
	return d == nil || d.State == api.ServiceStarted
}

// CanDepend is dependOK for a start: what ran on a node that is gone counts no
// more.
func (s *State) CanDepend(r *Record) bool {
	d := s.Records[s.PolicyOf(r).Depend]
	return s.dependOK(r) && (d == nil || !s.OwnerLost(d))
}

// onStandby: a service works on a node that is to run none.
func (s *State) onStandby(r *Record) bool {
	return r.State == api.ServiceStarted && !s.OwnerLost(r) && s.Node(r.Owner).Standby
}

// moveAway moves a service from a node on standby as soon as another one can run it.
// What has to be stopped for that moves when a node has said so: its owner asks.
func (s *State) moveAway(r *Record) {
	best, _ := s.Candidates(r, nil)
	switch {
	case best == 0:
		s.addDecision(Decision{
			Service: r.Name, From: r.State, To: r.State,
			Why: "no other node may run it: it stays on " + s.NodeName(r.Owner) + ", which is on standby",
		})
	case s.PolicyOf(r).Migratory:
		s.addDecision(Decision{
			Service: r.Name, From: r.State, To: api.ServiceMigrating, Node: best,
			Why: s.NodeName(r.Owner) + " is on standby",
		})
		s.migrate(r, best)
	default:
		s.Moves = append(s.Moves, Request{Kind: Relocate, Service: r.Name})
	}
}

// considerBetter moves a service to a node that came and is liked better. What has to be
// stopped for that moves when the node has said that it can run it: its owner asks.
func (s *State) considerBetter(r *Record, id cluster.NodeID, asked bool) {
	if !s.better(r, id) {
		return
	}
	word := "Relocating"
	migrate := s.PolicyOf(r).Migratory
	if !migrate && !asked {
		s.Moves = append(s.Moves, Request{Kind: moveBetter, Service: r.Name, Target: id})
		return
	}
	if migrate {
		word = "Migrating"
	}
	s.log(r.Owner, platform.LevelNotice, r, "%s %s to better node %s", word, r.Name, s.NodeName(id))
	_, all := s.Candidates(r, nil)
	s.addDecision(Decision{
		Service: r.Name, From: r.State, To: api.ServiceStopping, Node: id,
		Why: "its failover domain likes " + s.NodeName(id) + " better", Candidates: all,
	})
	if migrate {
		s.migrate(r, id)
		return
	}
	r.resetAttempt()
	r.Target, r.origin = id, r.Owner
	s.Stop(r, afterStopRelocate, api.ServiceStopping)
}

// startDependents considers what depends on a service that came up.
func (s *State) startDependents(r *Record) {
	s.cause = r.Name + " started"
	if !s.dependedOn[r.Name] {
		return
	}
	for _, o := range s.OrderedRecords() {
		if s.PolicyOf(o).Depend == r.Name && o.State == api.ServiceStopped {
			s.consider(o)
		}
	}
}

// isolated reports whether a report about a service cannot affect any other one. Most
// commands are such reports, and with thousands of services they must not cost a look
// at each.
func (s *State) isolated(r *Record) bool {
	return s.settled && !s.Policy.Central && !s.dependedOn[r.Name] && !r.Removed && len(r.Queue) == 0
}

// settle does what follows from the state by itself, until nothing does.
func (s *State) settle() {
	for range len(s.Records) + 2 {
		again := false
		var triggered []ServiceChange
		if s.Policy.Central {
			triggered, s.ChangesSeen = s.Changes[min(s.ChangesSeen, len(s.Changes)):], len(s.Changes)
		}
		for _, c := range triggered {
			if c.Old.State != c.New.State && s.serviceEvent(c.New) {
				again = true
			}
		}
		affected := s.OrderedRecords()
		if s.Only != nil {
			affected = []*Record{s.Only}
		}
		for _, r := range affected {
			if s.settleService(r) {
				again = true
			}
		}
		s.settled = !again
		if s.settled {
			return
		}
	}
}

// settleService does for one service what follows by itself; false for nothing.
func (s *State) settleService(r *Record) bool {
	if r.Task != NoTask || s.OwnerLost(r) {
		return false
	}
	if s.keepDisabled(r) || r.State == api.ServiceStarted && s.stopIfUnwanted(r) {
		return true
	}
	if r.Removed && r.State != api.ServiceStarted && r.State != api.ServiceFailed {
		s.DropRecord(r)
		return true
	}
	if len(r.Queue) > 0 {
		q := r.Queue[0]
		r.Queue = r.Queue[1:]
		s.cause = q.cause()
		if res, over := s.serve(r, q); over {
			s.Replies = append(s.Replies, reply{To: q.From, ID: q.ID, Result: res, Owner: r.Owner})
		}
		return true
	}
	return false
}

// stopIfUnwanted stops a started service that was removed, whose owner is leaving, or
// whose dependency is missing. It reports whether it did.
func (s *State) stopIfUnwanted(r *Record) bool {
	p := s.PolicyOf(r)
	switch owner := s.Node(r.Owner); {
	case r.Removed && s.DisarmedUntil == 0:
		s.cause = "it was removed from the configuration"
		r.Flags &^= api.FlagFrozen
		s.Stop(r, AfterStopRemove, api.ServiceStopping)
		return true
	case owner.Leaving && !s.Frozen(r):
		s.cause = "node " + owner.Name + " leaves"
		s.Stop(r, afterStopEvaluate, api.ServiceStopping)
		return true
	case !s.Frozen(r) && !s.dependOK(r) && !(p.DependSoft && (s.Policy.Central || s.Version >= 4)):
		s.log(r.Owner, platform.LevelWarning, r, "Stopping service %s: Dependency missing", r.Name)
		s.cause = s.MissingDependency(r)
		s.addDecision(Decision{Service: r.Name, From: r.State, To: api.ServiceStopping, Why: s.cause})
		s.Stop(r, afterStopEvaluate, api.ServiceStopping)
		return true
	}
	return false
}

func (s *State) MissingDependency(r *Record) string {
	return "needs " + s.PolicyOf(r).Depend + ", which is not started"
}

// RetryAfter is how long a service waits that no node could start, before it
// is tried again without any other reason. Ours; rgmanager waits for the next
// change of members.
const RetryAfter = 60 * time.Second
