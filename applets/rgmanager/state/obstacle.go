package state

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file says why a service does not start, and where it would start after a request. A Record is the replicated
// state of one service, and the policy is its configuration. An instance is the copy of a clone on one node.

// startObstacle is what keeps a service from starting, whichever node would run it.
type startObstacle uint8

const (
	noObstacle        startObstacle = iota
	notStartable                    // it is not stopped, or is busy, frozen, removed or locked
	autostartOff                    // it is new, and waits to be enabled
	locationUnknown                 // it may be running on a node that is missing
	dependencyMissing               // the service that it needs is not started
	configPending                   // it is new or changed, and some members lack the configuration
	predecessorBusy                 // another service must start or stop first
	enoughInstances                 // it is an instance, and enough others run
	backingOff                      // it has failed again and again on all nodes that may run it
)

// startObstacle returns the first obstacle of a service. It changes nothing.
func (pl *Placer) startObstacle(r *Record) startObstacle {
	neverEnabled := r.IsNew() && !pl.PolicyOf(r).Autostart
	switch {
	case !r.StoppedAtRest(), pl.Unmanaged(r), r.Removed, pl.Locked:
		return notStartable
	case neverEnabled && !r.LocationKnown: // A service whose location is known has had an owner.
		return autostartOff
	case pl.clones.MayRunUnseen(r):
		return locationUnknown
	case !pl.constraints.DependencyMet(r):
		return dependencyMissing
	case pl.awaitsConfig(r):
		return configPending
	case pl.constraints.Predecessor(r) != nil:
		return predecessorBusy
	case pl.clones.Surplus(r):
		return enoughInstances
	case pl.backsOff(r):
		return backingOff
	}
	return noObstacle
}

// configWait is how long a new or changed service waits for the members to load the configuration, in seconds. Ours:
// they do within one.
const configWait = 5

// awaitsConfig reports whether a new or changed service waits for the members to load the configuration. Without the
// wait, it would start on the first node that has the file, and with nofailback it would stay there. The wait ends at
// Record.RetryAt at the latest.
func (pl *Placer) awaitsConfig(r *Record) bool {
	switch {
	case pl.isDue(r.RetryAt):
		return false
	case r.Reevaluate.Changed: // A changed service waits for all members.
		return pl.loading()
	case !r.IsNew():
		return false
	}
	// A new service waits only for the nodes that could be preferred. The first of them is the node on which its
	// application was running before the cluster took it over, if there is one.
	behind := pl.lacksConfig
	if first := pl.firstNode(r); first != 0 && behind(pl.Node(first)) {
		return true
	}
	p := pl.PolicyOf(r)
	// With relations (rules that tie it to other services, to node attributes or to capacity), any node may be the
	// best one. A clone that runs on all nodes (resource.AllInstances, which is negative) has no choice to wait for.
	if p.hasRelations() && p.Instances >= 0 {
		return slices.ContainsFunc(pl.Nodes, behind)
	}
	d := pl.Policy.Domain(p.Domain)
	if d == nil || p.InstanceOf != "" {
		return false
	}
	return slices.ContainsFunc(d.Nodes, func(x scheduler.DomainNode) bool { return behind(pl.Node(x.ID)) })
}

// backsOff reports whether a stopped service must wait for its Record.RetryAt, whatever other services do. That is so
// after backoffRounds rounds of failures, unless a node where it has not failed could run it.
func (pl *Placer) backsOff(r *Record) bool {
	pausing := r.Rounds >= backoffRounds && r.RetryAt > pl.now
	if !pausing || pl.PolicyOf(r).Sensor { // A sensor has only ping resources, so its failures are no fault.
		return false
	}
	service := pl.schedulerService(r)
	for _, x := range r.FailedOn {
		// Clip makes append copy the list, so that it cannot write into an array that is shared.
		service.Tried = append(slices.Clip(service.Tried), x.Node)
	}
	return scheduler.Place(pl.schedulerNodes(), service, pl.running()).Node == 0
}

// restartable returns api.ResultOK if a node could start a service again after a request has stopped it, and otherwise
// why none could.
func (pl *Placer) restartable(r *Record, q ServiceRequest) api.Result {
	if !pl.constraints.DependencyMet(r) {
		return api.ResultDepend
	}
	if next, _ := pl.NextOwner(q, nil); next == 0 {
		return api.ResultRestored // It means "failed; service running on original owner".
	}
	return api.ResultOK
}

// NextOwner returns the node that would start a service after a request has stopped it, or 0. The nodes in not are
// left out. stops is false for a request that would stop nothing now.
func (pl *Placer) NextOwner(q ServiceRequest, not []cluster.NodeID) (next cluster.NodeID, stops bool) {
	name, target := q.Subject()
	r := pl.Records[name]
	if r == nil || !pl.movable(r) {
		return 0, false
	}
	if res, _ := pl.Refusal(q); res != api.ResultOK {
		return 0, false
	}
	switch q.(type) {
	case Failback:
		if !pl.shouldFailBack(r, target) {
			return 0, false
		}
		return target, true
	case Restart:
		if pl.mayRestartOn(r, r.Owner) {
			return r.Owner, true
		}
		target = 0 // The owner may not restart it, so it moves, and no node is preferred.
	case Relocate:
		if target == r.Owner {
			return 0, false
		}
	default:
		return 0, false
	}
	// With switchover, a standby that has yet to catch up counts too, because a running primary can wait for it.
	return pl.placeAfterStop(r, not, target, assumptions{switchover: true}), true
}

// movable reports whether a service is running and a request may stop it now.
func (pl *Placer) movable(r *Record) bool {
	switch {
	case !r.StartedAtRest(), r.Removed:
		return false
	case pl.Unmanaged(r), pl.Locked:
		return false
	}
	return !pl.viewPending && !pl.OwnerLost(r)
}
