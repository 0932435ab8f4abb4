package state

import (
	"cmp"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file uses these terms:
//
//   - A condition is an entry of require or prefer. It is about node attributes, or says that another service must
//     (or, if negated, must not) run on the same node.
//   - The dependents of a service are the services that name it. A dependent gives way by stopping.
//   - An instance is the part of a clone on one node, and the base name is that of the clone in cluster.conf.
//   - An ordered service has depend_mode="ordered". A sensor has only ping resources.
//   - A successor is a node that was chosen in advance to take a service over. It reserves capacity for that.
//   - The owner of a service is the node that may run it. It is 0 if there is none.
//   - A role is a service that promotes an instance of a clone, such as the primary of a database.
//   - A soft dependency or condition must hold only for a start. A hard one must hold while the service runs.

// Constraints evaluates the location, colocation and ordering constraints between services: depend, require, prefer,
// after and uses. If two services conflict, the one that names the other gives way. A service waits only for one that
// is on one side of it in the order of the policy, so no two services wait for each other. Constraints changes
// nothing.
type Constraints struct {
	*Store
	attributes *Attributes
	pairs      *Pairs
	promotion  *Promotion
	clones     *Clones
}

// assumptions describe the situation for which the scheduler is asked. The zero value is the present one.
type assumptions struct {
	// lost is a node that is taken to be off, or 0.
	lost cluster.NodeID
	// asSuccessor says that a successor would start the service while corosync delivers no messages. No other service
	// can be told to give way then.
	asSuccessor bool
	// switchover asks where a running primary could move to. The primary can wait until a standby has caught up.
	switchover bool
	// unreserved says that successors reserve no capacity.
	unreserved bool
}

// rater returns the function that rates nodes for a service. It returns nil if the service has no constraints, and no
// other service names it. That function gets a node, and the placements that the same plan has made earlier.
func (cs *Constraints) rater(r *Record, o assumptions) func(cluster.NodeID, []scheduler.Placement) scheduler.Rating {
	p := cs.PolicyOf(r)
	if !p.hasRelations() && len(cs.relations.namedBy[p.BaseName()]) == 0 {
		return nil
	}
	return func(id cluster.NodeID, earlier []scheduler.Placement) (x scheduler.Rating) {
		// ranks has one bit for each condition that holds. An earlier condition has a higher bit, so it outweighs all
		// later ones.
		ranks := func(list []resource.Condition) (bits uint32) {
			for i, c := range list[:min(len(list), resource.MaxConditions)] {
				if cs.holds(c, id, countStarting, o, earlier) {
					bits |= 1 << (resource.MaxConditions - 1 - i)
				}
			}
			return bits
		}
		unmet := slices.IndexFunc(p.Require, func(c resource.Condition) bool {
			if !cs.holds(c, id, countOnlyUp, o, earlier) {
				return true
			}
			// An instance that runs there is not enough if it is a standby that lags, or fails its health check.
			return cs.pairs.readsStale(r, c, id) || cs.needsUnhealthyInstance(r, c, id)
		})
		x.Unmet = uint8(min(unmet+1, 255)) // It counts the conditions from 1, and is 0 if all are met.
		x.Prefer, x.PreferAtStart = ranks(p.Prefer), ranks(p.PreferAtStart)
		x.Score, x.NotPromotable = cs.promotion.promotionScore(r, id, o.switchover)
		x.Free = cs.freeCapacity(r, id, o.unreserved)
		joining, leaving := cs.countDependents(r, id)
		x.Dependents = joining - leaving
		cannotDisplace := o.asSuccessor && leaving > 0
		x.Crowded = cannotDisplace || cs.stuckBeside(r, id)
		return x
	}
}

// These are the values for the argument early of holds. They say from when on a service counts as present on a node.
const (
	countStarting = true  // from the beginning of its start
	countOnlyUp   = false // from the end of its start
)

// holds reports whether a condition is true on the node id. early is countStarting or countOnlyUp. For a negated
// condition, early makes no difference: the named service counts for as long as the node owns it, or after a failed
// stop there.
//
// If the owner of the named service is assumed to be lost, the service counts on the node that would get it. That is
// its node among the earlier placements of the same plan, or else its successor.
func (cs *Constraints) holds(
	c resource.Condition, id cluster.NodeID, early bool, o assumptions, earlier []scheduler.Placement,
) bool {
	if c.Service == "" {
		return c.Holds(func(name string) (string, bool) { return cs.attributes.Value(id, name) })
	}
	x := cs.RecordOn(c.Service, id)
	if x == nil {
		return c.Not
	}
	isInstance := cs.PolicyOf(x).InstanceOf != ""
	ownerLost := o.lost != 0 && x.Owner == o.lost
	if ownerLost && !isInstance {
		next := x.Successor
		if i := slices.IndexFunc(earlier, func(p scheduler.Placement) bool { return p.Service == x.Name }); i >= 0 {
			next = earlier[i].Node
		}
		runsThere := next == id
		return runsThere != c.Not
	}
	if c.Not {
		return x.Owner != id && x.StopFailedOn != id
	}
	if x.Owner != id {
		return false
	}
	if x.State == api.ServiceStarting {
		// The start of an instance proves nothing: a ping is started again and again while its hosts are silent.
		return early && !isInstance
	}
	return isUp(x.State)
}

// isUp reports whether a service in this state does its work.
func isUp(state api.ServiceState) bool {
	return state == api.ServiceStarted || state == api.ServiceMigrating
}

// freeCapacity returns how much the other services and successors leave on a node, for each kind that a service uses.
func (cs *Constraints) freeCapacity(r *Record, id cluster.NodeID, unreserved bool) []int64 {
	wanted := cs.PolicyOf(r).Uses
	if len(wanted) == 0 {
		return nil
	}
	left := make([]int64, len(wanted))
	add := func(all []resource.Amount, sign int64) {
		for _, u := range all {
			if k := slices.IndexFunc(wanted, func(w resource.Amount) bool { return w.Name == u.Name }); k >= 0 {
				left[k] += sign * u.Count
			}
		}
	}
	add(cs.Policy.node(id).Capacity, 1)
	for _, name := range cs.relations.namedBy[capacitySubject] { // These are all services that use capacity.
		o := cs.Records[name]
		if o == nil || o == r {
			continue
		}
		runsThere := o.Owner == id || o.StopFailedOn == id
		reserves := o.Successor == id && !unreserved
		if runsThere || reserves {
			add(cs.PolicyOf(o).Uses, -1)
		}
	}
	return left
}

// countDependents counts the services that require r and could run on a node, and those that would have to leave it.
func (cs *Constraints) countDependents(r *Record, id cluster.NodeID) (joining, leaving int) {
	base := cs.PolicyOf(r).BaseName()
	for _, f := range cs.dependents(base) {
		p := cs.PolicyOf(f)
		together, apart := p.Required()
		// together and apart name the services that f must, and must not, share a node with. barred reports whether
		// one of its other conditions keeps f off the node.
		barred := func(c resource.Condition) bool {
			return c.Service != base && !cs.holds(c, id, countStarting, assumptions{}, nil)
		}
		follows := slices.Contains(together, base) && f.State != api.ServiceDisabled
		switch {
		case slices.Contains(apart, base) && f.Owner == id:
			leaving++
		case !follows || !cs.allowedOn(p, id):
			continue
		case !slices.ContainsFunc(p.Require, barred):
			joining++
		}
	}
	return joining, leaving
}

// allowedOn reports whether the configuration lets a service run on a node, whatever its conditions say.
func (s *Store) allowedOn(p *ServicePolicy, id cluster.NodeID) bool {
	if p.InstanceOn != 0 && p.InstanceOn != id {
		return false
	}
	return s.Policy.Domain(p.Domain).Allows(id)
}

// Excluding returns the services of cluster.conf that must not run beside r.
func (cs *Constraints) Excluding(r *Record) (all []string) {
	base := cs.PolicyOf(r).BaseName()
	for _, f := range cs.dependents(base) {
		if _, apart := cs.PolicyOf(f).Required(); slices.Contains(apart, base) {
			all = append(all, cs.PolicyOf(f).BaseName())
		}
	}
	return all
}

// unmetCondition says which required condition no longer holds where a service runs, or returns "".
func (cs *Constraints) unmetCondition(r *Record) string {
	for _, c := range cs.PolicyOf(r).Require {
		switch {
		case c.Soft:
			continue
		case !cs.holds(c, r.Owner, countOnlyUp, assumptions{}, nil):
			return "the condition " + c.String() + " no longer holds on " + cs.NodeName(r.Owner)
		case cs.pairs.readsStale(r, c, r.Owner):
			return "the standby of " + c.Service + " on " + cs.NodeName(r.Owner) + " is disconnected or lagging"
		case cs.needsUnhealthyInstance(r, c, r.Owner):
			return c.Service + " is not passing its health check on " + cs.NodeName(r.Owner)
		}
	}
	return ""
}

// Blocker returns a service that must stop before the owner begins to start or stop r, or nil. A start waits for the
// dependents that must not share the node with r. A stop waits for the dependents that need r.
//
// The blocker always comes later than r in the order of the services, so no two wait for each other. r does not wait
// for a dependent that the cluster will not stop now, because that wait might never end.
func (cs *Constraints) Blocker(r *Record) *Record {
	if r.Task != record.TaskStart && r.Task != record.TaskStop {
		return nil
	}
	base := cs.PolicyOf(r).BaseName()
	for _, f := range cs.dependents(base) {
		switch {
		case f.Owner == 0, cs.OwnerLost(f):
			continue
		case cs.Unmanaged(f) && f.Task == record.NoTask: // It is left to an administrator.
			continue
		case cs.index[f.Name] <= cs.index[r.Name]:
			continue
		case r.Task == record.TaskStop && f.HealthCheck.StopRetryAt != 0: // Its stop has failed, and is retried later.
			continue
		}
		p := cs.PolicyOf(f)
		together, apart := p.Required()
		inTheWay := f.Owner == r.Owner && slices.Contains(apart, base)
		if r.Task == record.TaskStop {
			colocated := f.Owner == r.Owner && slices.Contains(together, base)
			inTheWay = colocated || p.stopsBefore(base)
		}
		if inTheWay {
			return f
		}
	}
	return nil
}

// stopsBefore reports whether a service that p depends on waits with its stop until p has stopped.
func (p *ServicePolicy) stopsBefore(base string) bool {
	if !p.StopsFirst || p.DependSoft {
		return false
	}
	return slices.Contains(p.Depend, base)
}

// startsSoon reports whether a service is starting, or will start after its present task. The repeated start of a
// sensor does not count, because it fails again and again while the ping targets are silent.
func (cs *Constraints) startsSoon(r *Record) bool {
	p := cs.PolicyOf(r)
	switch r.Task {
	case record.TaskStart:
		retriedSensor := p.Sensor && r.LastOwner != 0
		return !retriedSensor
	case record.TaskProbe:
		return r.Owner == 0
	case record.TaskStop:
		return !r.StopsForGood() && p.InstanceOf == ""
	}
	return false
}

// Predecessor returns a service that the stopped service r must wait for before it starts, or nil. In this order, that
// is:
//
//  1. the old form of r, if r has become a clone or has ceased to be one;
//  2. a prerequisite that has yet to pass its health check;
//  3. an instance that r needs on its last node, and that is being restarted;
//  4. a service that is about to start, if r names it in "after" or promotes it;
//  5. an instance in its first start, if it affects which node is the best for r.
func (cs *Constraints) Predecessor(r *Record) *Record {
	p := cs.PolicyOf(r)
	if x := cmp.Or(cs.clones.formerSelf(r), cs.unprovenPrerequisite(r)); x != nil {
		return x
	}
	if !p.hasRelations() {
		return nil
	}
	if x := cs.restartingBelow(r); x != nil {
		return x
	}
	awaited := slices.Clone(p.After)
	for _, role := range p.Roles {
		if !role.Synchronous { // an instance that starts may get the best score
			awaited = append(awaited, role.Of)
		}
	}
	for _, base := range awaited {
		if x := cs.busyBefore(r, base, cs.startsSoon); x != nil {
			return x
		}
	}
	return cs.decisiveFirstStart(r)
}

// decisiveFirstStart returns an instance in its first start that affects which node is the best for r, or nil. If r
// did not wait for that instance, it would take any node when the cluster starts, and move a moment later.
func (cs *Constraints) decisiveFirstStart(r *Record) *Record {
	p := cs.PolicyOf(r)
	firstStart := func(x *Record) bool {
		return x.Task == record.TaskStart && x.LastOwner == 0 && cs.PolicyOf(x).InstanceOf != ""
	}
	conditions := slices.Concat(p.Prefer, p.PreferAtStart)
	domain := cs.Policy.Domain(p.Domain)
	ranksNodes := domain != nil && domain.Ordered
	choosesFirstNode := r.LastOwner == 0 && p.InstanceOf == "" && p.Roles == nil
	if ranksNodes && choosesFirstNode { // The best node of the domain may be about to meet a required condition.
		conditions = append(conditions, p.Require...)
	}
	for _, c := range conditions {
		if x := cs.busyBefore(r, c.Service, firstStart); x != nil {
			return x
		}
	}
	return nil
}

// busyBefore returns the service base, or one of its instances, if it is busy and r may wait for it. Otherwise it
// returns nil. r may wait only for a service that comes before it in the policy, and that has not lost its owner.
func (cs *Constraints) busyBefore(r *Record, base string, busy func(*Record) bool) *Record {
	for _, x := range cs.RecordsOf(base) {
		if cs.index[x.Name] >= cs.index[r.Name] {
			continue
		}
		if !cs.OwnerLost(x) && busy(x) {
			return x
		}
	}
	return nil
}

// restartingBelow returns an instance that is being restarted on the last node of an ordered service, and that the
// service needs there, directly or through other ordered ones. It returns nil if there is none.
func (cs *Constraints) restartingBelow(r *Record) *Record {
	p, id := cs.PolicyOf(r), cmp.Or(r.Owner, r.LastOwner)
	if !p.Ordered || !cs.usable(cs.Node(id)) {
		return nil
	}
	together, _ := p.Required()
	for _, base := range together {
		x := cs.RecordOn(base, id)
		switch {
		case x == nil || cs.PolicyOf(x).InstanceOf == "":
			continue
		case cs.index[x.Name] >= cs.index[r.Name], cs.OwnerLost(x):
			continue
		}
		starting := x.Task == record.TaskStart && !cs.PolicyOf(x).Sensor
		recovering := x.Task == record.TaskStop && x.AfterStop == record.AfterStopRecover
		if starting || recovering {
			return x
		}
		if below := cs.restartingBelow(x); below != nil {
			return below
		}
	}
	return nil
}

// Dependency returns the worst state of the services that r depends on, and the first that has it.
func (cs *Constraints) Dependency(r *Record) (worst scheduler.Dependency, name string) {
	for _, x := range cs.PolicyOf(r).Depend {
		d := cs.Records[x]
		if d == nil {
			continue
		}
		// After a restart of all daemons, a service that has no owner on record may still be running somewhere.
		neverOwned := d.Owner == 0 && d.LastOwner == 0
		switch {
		case d.State == api.ServiceStarted && cs.OwnerLost(d), neverOwned && cs.clones.MayRunUnseen(d):
			worst, name = scheduler.DependencyUnknown, cmp.Or(name, x)
		case d.State != api.ServiceStarted:
			return scheduler.DependencyDown, x
		}
	}
	return worst, name
}

func (cs *Constraints) dependency(r *Record) scheduler.Dependency {
	worst, _ := cs.Dependency(r)
	return worst
}

// neededBy returns the services whose stop would keep r from starting: its dependencies, and their hard ones.
func (cs *Constraints) neededBy(r *Record) map[*Record]bool {
	needed := map[*Record]bool{}
	for queue := []*Record{r}; len(queue) > 0; queue = queue[1:] {
		p := cs.PolicyOf(queue[0])
		if p.DependSoft && queue[0] != r {
			continue
		}
		for _, x := range cs.records(p.Depend) {
			if !needed[x] {
				needed[x] = true
				queue = append(queue, x)
			}
		}
	}
	return needed
}

// DependencyMet reports whether the dependency of a service lets it start.
func (cs *Constraints) DependencyMet(r *Record) bool { return cs.dependency(r).AllowsStart() }

// MissingDependency returns the text for a service whose dependency is not started.
func (cs *Constraints) MissingDependency(r *Record) string {
	_, name := cs.Dependency(r)
	return "needs " + name + ", which is not started"
}

// stopIsAwaited reports whether another service waits for the stop of r, or could not use its node without that stop.
func (cs *Constraints) stopIsAwaited(r *Record) bool {
	return slices.ContainsFunc(cs.OrderedRecords(), func(o *Record) bool {
		switch {
		case o == r, o.State == api.ServiceDisabled, o.Removed:
			return false
		case cs.Blocker(o) == r:
			return true
		}
		return cs.excludes(r, o) || cs.excludes(o, r)
	})
}

// excludes reports whether r requires that other does not run on its node.
func (cs *Constraints) excludes(r, other *Record) bool {
	_, apart := cs.PolicyOf(r).Required()
	return slices.Contains(apart, cs.PolicyOf(other).BaseName())
}

// stuckBeside reports whether a service that must give way to r could not be stopped on a node.
func (cs *Constraints) stuckBeside(r *Record, id cluster.NodeID) bool {
	return slices.ContainsFunc(cs.dependents(cs.PolicyOf(r).BaseName()), func(o *Record) bool {
		return o.StopFailedOn == id && cs.excludes(o, r)
	})
}
