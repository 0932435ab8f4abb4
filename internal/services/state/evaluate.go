package state

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
	"github.com/haobox/haobox/platform"
)

// availability says what has just become of a node.
type availability bool

const (
	mayTakeServices availability = true  // it has joined, or a restriction has ended: running services may move
	takesNoServices availability = false // it has gone, is leaving, or is known to be off or idle
)

// placeServices starts and moves services after the availability of the node id has changed. id is 0 if the cause
// concerns no single node.
func (s *State) placeServices(id cluster.NodeID, change availability) {
	up := change == mayTakeServices
	s.retryRefreshes(true)
	if s.Locked || !slices.ContainsFunc(s.Nodes, s.usable) {
		return
	}
	if s.Policy.Central {
		final := s.runTriggers(trigger{Class: classNode, NodeID: int(id), NodeState: nodeStateNumber(up)})
		if final {
			return
		}
	}
	records := s.OrderedRecords()
	if s.relations.inUse {
		s.placeInTurn(records, id, up)
		return
	}
	plan := s.planStarts(records)
	for i, r := range records {
		if r.Task != NoTask || s.Unmanaged(r) {
			continue
		}
		switch {
		case r.State == api.ServiceStopped:
			obstacle := s.startObstacle(r)
			_, planned := plan[r]
			if planned != (obstacle == noObstacle) { // this loop has stopped or moved its dependency
				plan = s.planStarts(records[i:])
			}
			if obstacle == noObstacle {
				s.startAsPlaced(r, plan[r])
			} else {
				s.deferStart(r, obstacle)
			}
		case up && s.onStandby(r):
			s.moveAway(r)
		case up:
			s.failBack(r, id, false)
		}
	}
}

// placeInTurn is placeServices for services that name each other: each one sees where those before it have gone.
func (s *State) placeInTurn(records []*Record, id cluster.NodeID, up bool) {
	for _, r := range records {
		r.resting = false
	}
	for _, r := range records {
		switch {
		case r.Task != NoTask || s.Unmanaged(r):
			continue
		case r.State == api.ServiceStopped:
			s.startIfPossible(r)
		case !up || s.PolicyOf(r).CopyOf != "":
			continue
		case s.onStandby(r):
			s.moveAway(r)
		default:
			s.failBack(r, id, false)
			if id == 0 { // it may have missed a change while it was not managed
				s.tell(changed, r)
			}
		}
	}
}

// nodeStateNumber returns the state of a node as event scripts see it.
func nodeStateNumber(up bool) int {
	if up {
		return 1
	}
	return 0
}

// startIfPossible starts a stopped service if it may and can.
func (s *State) startIfPossible(r *Record) {
	obstacle := s.startObstacle(r)
	switch {
	case obstacle != noObstacle:
		s.deferStart(r, obstacle)
	case s.PolicyOf(r).Copies > 0:
		s.startBestCopies(r)
	default:
		s.startAsPlaced(r, s.placeAgain(r))
	}
}

// startObstacle is what keeps a service from starting, whichever node would run it.
type startObstacle uint8

const (
	noObstacle        startObstacle = iota
	notStartable                    // it is not stopped, or is busy, frozen, removed or locked
	autostartOff                    // it is new, and waits to be enabled
	locationUnknown                 // it may be running on a node that is missing
	dependencyMissing               // the service that it needs is not started
	configPending                   // it is new, and its failover domain lacks the configuration
	predecessorBusy                 // another service must start or stop first
	enoughCopies                    // it is a copy, and enough others run
	backingOff                      // it has failed again and again on all nodes that may run it
)

// startObstacle returns the first obstacle of a service. It changes nothing.
func (s *State) startObstacle(r *Record) startObstacle {
	switch {
	case r.State != api.ServiceStopped || r.Task != NoTask || s.Unmanaged(r) || r.Removed || s.Locked:
		return notStartable
	case r.isNew() && !s.PolicyOf(r).Autostart && !r.LocationKnown:
		return autostartOff
	case s.MayRunUnseen(r):
		return locationUnknown
	case !s.DependencyMet(r):
		return dependencyMissing
	case s.awaitsConfig(r):
		return configPending
	case s.Predecessor(r) != nil:
		return predecessorBusy
	case s.Spare(r):
		return enoughCopies
	case s.backsOff(r):
		return backingOff
	}
	return noObstacle
}

// deferStart records why a service does not start now.
func (s *State) deferStart(r *Record, obstacle startObstacle) {
	decide := func(to api.ServiceState, why string) {
		s.addDecision(Decision{Service: r.Name, From: api.ServiceStopped, To: to, Why: why})
	}
	switch obstacle {
	case autostartOff:
		s.update(r, func() { r.State = api.ServiceDisabled })
		decide(api.ServiceDisabled, "autostart is off")
	case locationUnknown:
		decide(api.ServiceStopped, "it is not known whether it runs on "+s.NodeNames(s.UnknownNodes())+
			", which is not there and not known to be off")
	case dependencyMissing:
		s.log(s.LowestMember(), platform.LevelDebug, r, "Skipping RG %s: Dependency missing", r.Name)
		decide(api.ServiceStopped, s.MissingDependency(r))
	case predecessorBusy:
		decide(api.ServiceStopped, "waits for "+s.Predecessor(r).Name)
	case configPending:
		if r.RetryAt == 0 {
			r.RetryAt = s.now + configWait
		}
	}
}

// configWait is how long a new service waits for the nodes of its failover domain to load
// the configuration, in seconds. Ours: they do within one.
const configWait = 5

// awaitsConfig reports whether a new service waits for that. Otherwise it would start on
// the first node that has the configuration, and with nofailback stay there.
func (s *State) awaitsConfig(r *Record) bool {
	if !r.isNew() || r.RetryAt != 0 && r.RetryAt <= s.now {
		return false
	}
	behind := func(n *Node) bool { return n.Alive() && n.ConfigVersion < s.Policy.Version }
	p := s.PolicyOf(r)
	if p.related() && p.Copies >= 0 { // any node may be the best one
		return slices.ContainsFunc(s.Nodes, behind)
	}
	d := s.Policy.Domain(p.Domain)
	return d != nil && p.CopyOf == "" &&
		slices.ContainsFunc(d.Nodes, func(x scheduler.DomainNode) bool { return behind(s.Node(x.ID)) })
}

// startAsPlaced starts a stopped service on the node that the scheduler chose, or records
// that there is none.
func (s *State) startAsPlaced(r *Record, placement scheduler.Placement) {
	if placement.Node != 0 {
		why := "best node of its failover domain"
		if s.PolicyOf(r).Domain == "" {
			why = "best node, it has no failover domain"
		}
		if p := s.PolicyOf(r); p.CopyOf != "" {
			why = "the node of this copy"
		} else if p.related() {
			why = "best node"
		}
		s.start(r, placement.Node, why, placement.Candidates)
		return
	}
	makingRoom := s.displace(r)
	if makingRoom {
		return
	}
	if slices.ContainsFunc(placement.Candidates, scheduler.Candidate.Occupied) {
		r.RetryAt = s.now + int64(RetryAfter.Seconds())
	}
	s.addDecision(Decision{
		Service: r.Name, From: api.ServiceStopped, To: api.ServiceStopped, Why: "no node may run it",
		Candidates: placement.Candidates,
	})
	if !r.displacing {
		s.replyToRequester(r, api.ResultNotExclusive)
	}
}

// onStandby reports whether a service is running on a node that is on standby.
func (s *State) onStandby(r *Record) bool {
	return r.State == api.ServiceStarted && !s.OwnerLost(r) && s.Node(r.Owner).Standby
}

// moveAway moves a service off a node on standby if another node can run it. A service that has to be stopped for that
// moves only after that node has validated it; see Effects.Moves.
func (s *State) moveAway(r *Record) {
	if s.PolicyOf(r).CopyOf != "" {
		return // stopIfUnwanted stops it
	}
	best := s.Place(r, 0).Node
	switch {
	case best == 0 && s.PolicyOf(r).StopsOnStandby:
		return // likewise
	case best == 0:
		s.addDecision(Decision{
			Service: r.Name, From: r.State, To: r.State,
			Why: "no other node may run it: it stays on " + s.NodeName(r.Owner) + ", which is on standby",
		})
	case len(s.Node(best).Readiness.Of(r.Name)) > 0 && !s.PolicyOf(r).StopsOnStandby:
		s.addDecision(Decision{
			Service: r.Name, From: r.State, To: r.State,
			Why: "it stays on " + s.NodeName(r.Owner) + ", which is on standby: " + s.Node(best).doubtAbout(r),
		})
	case s.PolicyOf(r).Migratory:
		s.addDecision(Decision{
			Service: r.Name, From: r.State, To: api.ServiceMigrating, Node: best,
			Why: s.NodeName(r.Owner) + " is on standby",
		})
		s.migrate(r, best)
	default:
		s.out.Moves = append(s.out.Moves, Relocate{Service: r.Name})
	}
}

// failBack moves a service to a node that has come and that its failover domain prefers. A service that has to
// be stopped for that moves only once the node has validated it.
func (s *State) failBack(r *Record, id cluster.NodeID, validated bool) {
	if !s.shouldFailBack(r, id) {
		mayBecomeFit := s.PolicyOf(r).related() || s.unready(r, id)
		if mayBecomeFit && scheduler.DomainPrefers(s.schedulerNodes(), s.schedulerService(r), id) {
			r.awaited = id
		}
		return
	}
	word := "Relocating"
	migrate := s.PolicyOf(r).Migratory
	if !migrate && !validated {
		s.out.Moves = append(s.out.Moves, Failback{Service: r.Name, Node: id})
		return
	}
	if migrate {
		word = "Migrating"
	}
	s.log(r.Owner, platform.LevelNotice, r, "%s %s to better node %s", word, r.Name, s.NodeName(id))
	why := "its failover domain likes " + s.NodeName(id) + " better"
	if service := s.schedulerService(r); len(s.PolicyOf(r).Prefer) > 0 &&
		service.Standing(id, nil).Prefer != service.Standing(r.Owner, nil).Prefer {
		why = "its conditions prefer " + s.NodeName(id)
	}
	r.MoveAt, r.awaited = 0, 0
	s.addDecision(Decision{
		Service: r.Name, From: r.State, To: api.ServiceStopping, Node: id, Why: why,
		Candidates: s.Place(r, 0).Candidates,
	})
	if migrate {
		s.migrate(r, id)
		return
	}
	r.resetAttempt()
	r.Target, r.origin = id, r.Owner
	s.stop(r, AfterStopRelocate, api.ServiceStopping)
}

// startDependents considers what depends on a service that came up.
func (s *State) startDependents(r *Record) {
	s.cause = r.Name + " started"
	if !s.dependedOn[r.Name] {
		return
	}
	for _, o := range s.OrderedRecords() {
		if slices.Contains(s.PolicyOf(o).Depend, r.Name) && o.State == api.ServiceStopped {
			s.startIfPossible(o)
		}
	}
}

// isolated reports whether a report about a service cannot affect any other one. Most
// commands are such reports, and with thousands of services they must not cost a look
// at each.
func (s *State) isolated(r *Record) bool {
	return s.settled && !s.Policy.Central && !s.dependedOn[r.Name] && !r.Removed && len(r.Queue) == 0 &&
		r.Refresh.Phase == NoRefresh &&
		!s.PolicyOf(r).related() && len(s.relations.namedBy[r.Name]) == 0
}

// settle does what follows from the state by itself, until nothing does.
func (s *State) settle() {
	defer func() { clear(s.news) }()
	if s.DisarmedUntil != 0 {
		defer s.endFinishing()
	}
	rounds := len(s.Records) + 2
	if s.Version >= RolesVersion {
		rounds += refreshRounds
	}
	if s.relations.inUse {
		rounds *= 4 // news need rounds of their own
	}
	for range rounds {
		again := false
		var triggered []ServiceChange
		if s.Policy.Central {
			triggered, s.changesSeen = s.out.Changes[min(s.changesSeen, len(s.out.Changes)):], len(s.out.Changes)
		}
		for _, c := range triggered {
			if c.Old.State == c.New.State {
				continue
			}
			changed := s.serviceEvent(c.New)
			again = again || changed
		}
		affected := s.OrderedRecords()
		if s.out.SoleAffected != nil {
			affected = []*Record{s.out.SoleAffected}
		}
		for _, r := range affected {
			changed := s.settleService(r) || s.reconsider(r)
			again = again || changed
		}
		s.settled = !again
		if s.settled {
			return
		}
	}
}

// settleService does the next thing that follows from the state for one service, and reports whether there was any.
func (s *State) settleService(r *Record) bool {
	refreshed := s.advanceRefresh(r)
	if refreshed {
		return true
	}
	if r.Task != NoTask || s.OwnerLost(r) {
		return false
	}
	disabled := s.keepDisabled(r)
	if disabled {
		return true
	}
	stopping := s.stopIfUnwanted(r)
	if stopping {
		return true
	}
	if r.Removed && r.State != api.ServiceStarted && r.State != api.ServiceFailed {
		s.dropRecord(r)
		return true
	}
	if len(r.Queue) > 0 {
		q := r.Queue[0]
		r.Queue = r.Queue[1:]
		s.cause = q.from.cause(q.request)
		res, done := s.serve(r, q)
		if done {
			s.reply(q.from, r.answer(res))
		}
		return true
	}
	return false
}

// stopIfUnwanted stops a started service that was removed, whose owner is leaving, or
// whose dependency is missing. It reports whether it did.
func (s *State) stopIfUnwanted(r *Record) bool {
	if r.State != api.ServiceStarted {
		return false
	}
	p := s.PolicyOf(r)
	owner := s.Node(r.Owner)
	switch {
	case r.Removed && s.DisarmedUntil == 0:
		s.cause = "it was removed from the configuration"
		r.Flags &^= api.FlagFrozen
		s.stop(r, AfterStopRemove, api.ServiceStopping)
		return true
	case owner.Leaving && !s.Unmanaged(r):
		s.cause = "node " + owner.Name + " leaves"
		s.stop(r, AfterStopEvaluate, api.ServiceStopping)
		return true
	case !s.Unmanaged(r) && s.dependency(r).ForcesStop(p.DependSoft):
		s.log(r.Owner, platform.LevelWarning, r, "Stopping service %s: Dependency missing", r.Name)
		s.cause = s.MissingDependency(r)
		s.addDecision(Decision{Service: r.Name, From: r.State, To: api.ServiceStopping, Why: s.cause})
		s.stop(r, AfterStopEvaluate, api.ServiceStopping)
		return true
	case !p.related() || s.Unmanaged(r):
		return false
	case s.unmet(r) != "":
		s.cause = s.unmet(r)
	case s.idlesOnStandby(r), p.StopsOnStandby && p.CopyOf == "" && s.onStandby(r) && s.Place(r, 0).Node == 0:
		s.cause = "node " + owner.Name + " is on standby"
	case p.Copies > 0 && s.Spare(r) && s.lastOfMany(r):
		s.cause = "it has too many copies"
	default:
		return false
	}
	s.addDecision(Decision{Service: r.Name, From: r.State, To: api.ServiceStopping, Why: s.cause})
	s.stop(r, AfterStopEvaluate, api.ServiceStopping)
	return true
}

// MissingDependency returns the text for a service whose dependency is not started.
func (s *State) MissingDependency(r *Record) string {
	_, name := s.Dependency(r)
	return "needs " + name + ", which is not started"
}

// RetryAfter is the longest that a service waits which no node could start, before it is tried again without any
// other reason. Ours; rgmanager waits for the next change of members.
const RetryAfter = 60 * time.Second
