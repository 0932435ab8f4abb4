package state

import (
	"cmp"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// This file rates nodes by the conditions of a service, and keeps the order of starts and stops that they ask for.
// The service that names another one gives way. docs/adr/0101 has the reasons.

// steadyFor is how many seconds a preference must be steady before a service moves. Ours: a router that fails for
// all nodes is noticed by all of them in that time.
const steadyFor = 5

// outlook says of which moment the scheduler is asked.
type outlook struct {
	// lost is a node that is taken to be off, or 0.
	lost cluster.NodeID
	// asHeir says that the service would start without the agreed order, so that no other can give way.
	asHeir bool
	// switchover asks where a running primary could move to: it waits until that standby has caught up.
	switchover bool
}

// standing returns the function that rates nodes for a service, or nil if it needs none.
func (s *State) standing(r *Record, o outlook) func(cluster.NodeID, []scheduler.Placement) scheduler.Standing {
	p := s.PolicyOf(r)
	if !p.related() && len(s.relations.namedBy[p.Family()]) == 0 {
		return nil
	}
	return func(id cluster.NodeID, earlier []scheduler.Placement) (x scheduler.Standing) {
		ranks := func(list []condition) (bits uint32) {
			for i, c := range list[:min(len(list), resource.MaxConditions)] {
				if s.holds(c, id, true, o, earlier) {
					bits |= 1 << (resource.MaxConditions - 1 - i)
				}
			}
			return bits
		}
		unmet := slices.IndexFunc(p.Require, func(c condition) bool {
			return !s.holds(c, id, c.Not, o, earlier) || s.readsStale(r, c, id)
		})
		x.Unmet = uint8(min(unmet+1, 255))
		x.Prefer, x.PreferAtStart = ranks(p.Prefer), ranks(p.PreferAtStart)
		x.Score, x.Ineligible = s.eligibility(r, id, o.switchover)
		x.Free = s.free(r, id)
		joining, leaving := s.countDependents(r, id)
		x.Dependents, x.Crowded = joining-leaving, o.asHeir && leaving > 0 || s.stuckBeside(r, id)
		return x
	}
}

// holds reports whether a condition is true on a node. With early, a service counts from the beginning of its start.
// A negated one counts until the end of its stop.
func (s *State) holds(c condition, id cluster.NodeID, early bool, o outlook, earlier []scheduler.Placement) bool {
	if c.Service == "" {
		return c.Holds(func(name string) (string, bool) { return s.Attribute(id, name) })
	}
	x := s.On(c.Service, id)
	if x == nil {
		return c.Not
	}
	isCopy := s.PolicyOf(x).CopyOf != ""
	if o.lost != 0 && x.Owner == o.lost && !isCopy {
		next := x.Heir
		if i := slices.IndexFunc(earlier, func(p scheduler.Placement) bool { return p.Service == x.Name }); i >= 0 {
			next = earlier[i].Node
		}
		return c.Not != (next == id)
	}
	if c.Not {
		return x.Owner != id && x.StopFailedOn != id
	}
	// The start of a copy proves nothing: a ping is started again and again while its hosts are silent.
	return x.Owner == id && (isUp(x.State) || early && !isCopy && x.State == api.ServiceStarting)
}

// isUp reports whether a service in this state does its work.
func isUp(state api.ServiceState) bool {
	return state == api.ServiceStarted || state == api.ServiceMigrating
}

// free returns how much the other services and heirs leave on a node, for each kind that a service uses.
func (s *State) free(r *Record, id cluster.NodeID) []int64 {
	wanted := s.PolicyOf(r).Uses
	if len(wanted) == 0 {
		return nil
	}
	left := make([]int64, len(wanted))
	add := func(all []scheduler.Use, sign int64) {
		for _, u := range all {
			if k := slices.IndexFunc(wanted, func(w scheduler.Use) bool { return w.Name == u.Name }); k >= 0 {
				left[k] += sign * u.Count
			}
		}
	}
	add(s.Policy.node(id).Capacity, 1)
	for _, name := range s.relations.namedBy[capacitySubject] {
		if o := s.Records[name]; o != nil && o != r && (o.Owner == id || o.Heir == id || o.StopFailedOn == id) {
			add(s.PolicyOf(o).Uses, -1)
		}
	}
	return left
}

// countDependents counts the services that require r and could run on a node, and those that would have to leave it.
func (s *State) countDependents(r *Record, id cluster.NodeID) (joining, leaving int) {
	family := s.PolicyOf(r).Family()
	for _, f := range s.dependents(family) {
		p := s.PolicyOf(f)
		together, apart := p.Required()
		barred := func(c condition) bool { return c.Service != family && !s.holds(c, id, true, outlook{}, nil) }
		switch {
		case slices.Contains(apart, family) && f.Owner == id:
			leaving++
		case slices.Contains(together, family) && f.State != api.ServiceDisabled &&
			(p.CopyOn == 0 || p.CopyOn == id) && s.Policy.Domain(p.Domain).Allows(id) &&
			!slices.ContainsFunc(p.Require, barred):
			joining++
		}
	}
	return joining, leaving
}

// Excluding returns the services of cluster.conf that must not run beside r.
func (s *State) Excluding(r *Record) (all []string) {
	family := s.PolicyOf(r).Family()
	for _, f := range s.dependents(family) {
		if _, apart := s.PolicyOf(f).Required(); slices.Contains(apart, family) {
			all = append(all, s.PolicyOf(f).Family())
		}
	}
	return all
}

// unmet says which required condition no longer holds where a service runs, or returns "".
func (s *State) unmet(r *Record) string {
	for _, c := range s.PolicyOf(r).Require {
		switch {
		case c.soft:
			continue
		case !s.holds(c, r.Owner, false, outlook{}, nil):
			return "the condition " + c.String() + " no longer holds on " + s.NodeName(r.Owner)
		case s.readsStale(r, c, r.Owner):
			return "the standby of " + c.Service + " on " + s.NodeName(r.Owner) + " is cut off or lags"
		}
	}
	return ""
}

// Blocker returns a service that must stop before the owner begins the task of r, or nil. It is always one that comes
// later in the order of the services, so no two wait for each other. Nobody waits for one that is left to a person;
// see stuckBeside.
func (s *State) Blocker(r *Record) *Record {
	if !s.relations.inUse || r.Task != TaskStart && r.Task != TaskStop {
		return nil
	}
	family := s.PolicyOf(r).Family()
	for _, f := range s.dependents(family) {
		if f.Owner == 0 || s.OwnerLost(f) || s.Unmanaged(f) && f.Task == NoTask || s.index[f.Name] <= s.index[r.Name] {
			continue
		}
		p := s.PolicyOf(f)
		together, apart := p.Required()
		inTheWay := f.Owner == r.Owner && slices.Contains(apart, family)
		if r.Task == TaskStop {
			inTheWay = f.Owner == r.Owner && slices.Contains(together, family) ||
				p.StopsFirst && !p.DependSoft && slices.Contains(p.Depend, family)
		}
		if inTheWay {
			return f
		}
	}
	return nil
}

// Predecessor returns a service that a stopped one must wait for, although it does not need it, or nil.
func (s *State) Predecessor(r *Record) *Record {
	p := s.PolicyOf(r)
	if old := s.formerSelf(r); old != nil || !p.related() {
		return old
	}
	if x := s.restartingBelow(r); x != nil {
		return x
	}
	earlier := func(family string, busy func(*Record) bool) *Record {
		for _, x := range s.Members(family) {
			if s.index[x.Name] < s.index[r.Name] && !s.OwnerLost(x) && busy(x) {
				return x
			}
		}
		return nil
	}
	starts := func(x *Record) bool {
		return x.Task == TaskStart && !(s.PolicyOf(x).Sensor && x.LastOwner != 0) ||
			x.Task == TaskProbe && x.Owner == 0 ||
			x.Task == TaskStop && !x.stopsForGood() && s.PolicyOf(x).CopyOf == ""
	}
	awaited := slices.Clone(p.After)
	for _, role := range p.Roles {
		if !role.Synchronous { // a copy that starts may get the best score
			awaited = append(awaited, role.Of)
		}
	}
	for _, family := range awaited {
		if x := earlier(family, starts); x != nil {
			return x
		}
	}
	// Without this wait, a service would take any node when the cluster starts, and move a moment later.
	firstStart := func(x *Record) bool { return x.Task == TaskStart && x.LastOwner == 0 && s.PolicyOf(x).CopyOf != "" }
	conditions := slices.Concat(p.Prefer, p.PreferAtStart)
	if d := s.Policy.Domain(p.Domain); r.LastOwner == 0 && d != nil && d.Ordered && p.CopyOf == "" && p.Roles == nil {
		conditions = append(conditions, p.Require...)
	}
	for _, c := range conditions {
		if x := earlier(c.Service, firstStart); x != nil {
			return x
		}
	}
	return nil
}

// restartingBelow returns a copy that is being restarted on the last node of an ordered service, and that the service
// needs there, directly or through other ordered ones. It returns nil if there is none.
func (s *State) restartingBelow(r *Record) *Record {
	p, id := s.PolicyOf(r), cmp.Or(r.Owner, r.LastOwner)
	if !p.Ordered || !s.usable(s.Node(id)) {
		return nil
	}
	together, _ := p.Required()
	for _, family := range together {
		x := s.On(family, id)
		if x == nil || s.PolicyOf(x).CopyOf == "" || s.index[x.Name] >= s.index[r.Name] || s.OwnerLost(x) {
			continue
		}
		if x.Task == TaskStart && !s.PolicyOf(x).Sensor || x.Task == TaskStop && x.AfterStop == AfterStopRecover {
			return x
		}
		if below := s.restartingBelow(x); below != nil {
			return below
		}
	}
	return nil
}

// placeAgain places a stopped service. An ordered one goes back to its last node, unless its conditions or the
// promotion scores speak for another.
func (s *State) placeAgain(r *Record) scheduler.Placement {
	placement := s.Place(r, 0)
	last := slices.IndexFunc(placement.Candidates, func(c scheduler.Candidate) bool { return c.Node == r.LastOwner })
	if !s.PolicyOf(r).Ordered || last < 0 {
		return placement
	}
	switch placement.Candidates[last].Verdict {
	case scheduler.LowerPriority, scheduler.WorseForOthers, scheduler.BusierNode, scheduler.Fits:
		return s.Place(r, r.LastOwner)
	}
	return placement
}

// formerSelf returns the old form of a service that has got or lost its copies, while that may be running, or nil.
func (s *State) formerSelf(r *Record) *Record {
	if s.Version < RolesVersion {
		return nil
	}
	all := s.OrderedRecords()
	for _, old := range all[min(len(all), len(s.Policy.Services)):] { // the removed ones
		same := old.Name == s.PolicyOf(r).CopyOf || old != r && s.familyByName(old.Name) == r.Name
		if same && (old.Owner != 0 || old.StopFailedOn != 0) {
			return old
		}
	}
	return nil
}

// news says how much has changed for a service.
type news uint8

const (
	// freed means that something has made room. That is no reason to repeat a start that has just failed.
	freed news = iota + 1
	// changed means that a condition or the eligibility of a node has another value.
	changed
)

// tell makes settle reconsider some services.
func (s *State) tell(what news, records ...*Record) {
	for _, r := range records {
		if s.news == nil {
			s.news = map[*Record]news{}
		}
		s.news[r] = max(s.news[r], what)
	}
}

// tellDependents passes a change of a service on to those that it concerns.
func (s *State) tellDependents(r *Record, old Service) {
	if !s.relations.inUse || old.State == r.State && old.Owner == r.Owner {
		return
	}
	p := s.PolicyOf(r)
	what := freed
	if isUp(old.State) != isUp(r.State) || isUp(r.State) && old.Owner != r.Owner {
		what = changed
	}
	s.tell(what, s.dependents(p.Family())...)
	if r.Owner != 0 || old.Owner == 0 {
		return
	}
	for _, o := range s.dependents(capacitySubject) {
		if len(p.Uses) > 0 && o != r {
			s.tell(freed, o)
		}
	}
	if p.Copies > 0 {
		s.tell(freed, s.Members(p.CopyOf)...)
	}
}

// reconsider starts or moves a service that has news, and reports whether it had any.
func (s *State) reconsider(r *Record) bool {
	what := s.news[r]
	if what == 0 {
		return false
	}
	delete(s.news, r)
	if r.Task != NoTask || s.Unmanaged(r) || s.OwnerLost(r) {
		return true
	}
	switch {
	case r.State == api.ServiceStopped && !r.resting && (what == changed || r.RetryAt <= s.now):
		s.startIfPossible(r)
		if p := s.PolicyOf(r); p.Ordered && p.CopyOf != "" { // others may wait for a restart below it
			s.tell(freed, s.dependents(p.CopyOf)...)
		}
	case r.State != api.ServiceStarted || what != changed || s.PolicyOf(r).CopyOf != "":
		return true
	case s.onStandby(r):
		s.moveAway(r)
	case s.betterNode(r) != 0:
		r.MoveAt = s.now + steadyFor + 1 // now is cut to a second
	default:
		r.MoveAt = 0
	}
	return true
}

// betterNode returns the node that a running service should move to, or 0. That is one that its conditions prefer, or
// one that its failover domain prefers and that was not fit when it came.
func (s *State) betterNode(r *Record) cluster.NodeID {
	p := s.PolicyOf(r)
	for _, c := range p.Prefer {
		if x := s.Records[c.Service]; x != nil && (x.Task != NoTask || s.OwnerLost(x)) {
			return 0 // nobody knows where it will be
		}
	}
	if len(p.Prefer) > 0 {
		service := s.schedulerService(r)
		best := scheduler.Place(s.schedulerNodes(), service, s.running()).Node
		if best != 0 && !slices.Contains(r.brokenNodes(), best) &&
			service.Standing(best, nil).Prefer > service.Standing(r.Owner, nil).Prefer {
			return best
		}
	}
	if r.awaited != 0 && s.shouldFailBack(r, r.awaited) {
		return r.awaited
	}
	return 0
}

// moveIfSteady moves a running service whose Record.MoveAt has come.
func (s *State) moveIfSteady(r *Record) {
	r.MoveAt = 0
	if id := s.betterNode(r); id != 0 && !s.Unmanaged(r) && !s.Locked {
		s.failBack(r, id, false)
	}
}

// conditionOf returns the condition that a verdict is about, in the words of cluster.conf, or "".
func (s *State) conditionOf(service string, c scheduler.Candidate) string {
	i, known := s.index[service]
	if !known || c.Condition == 0 {
		return ""
	}
	p := &s.Policy.Services[i]
	list := map[scheduler.Verdict][]condition{
		scheduler.ConditionFalse: p.Require, scheduler.LessPreferred: p.Prefer,
		scheduler.LessPreferredAtStart: p.PreferAtStart,
	}[c.Verdict]
	if int(c.Condition) > len(list) {
		return ""
	}
	return list[c.Condition-1].String()
}
