package executor

import (
	"cmp"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/availability"
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file says what the clients of a service meet, as far as this node can tell. It decides nothing.
// The observations go into the record of each service's availability, so their causes are in the past tense.
//
// The "Seen" conditions are what this node knows. PresumedDown is a guess, because this node may be the one that is
// cut off. A "clone" runs as several instances, each with a record of its own, and a separate service promotes one of
// them to be the primary. A "successor" starts the service of a node that is proven off, before the state says so.

// CanObserve reports whether this node has a current view of the services, or else knows that it has no quorum.
func (rr *reporter) CanObserve() bool {
	switch { // There is no view before the first configuration, without corosync, or after this node has left.
	case rr.st.Policy.Version == 0, rr.engine.lost, rr.shutdown.left:
		return false
	case !rr.hasQuorum():
		return true
	}
	return rr.Ready() && !rr.pause.active
}

// RecordCount returns how many services and instances ObserveAll has to look at.
func (rr *reporter) RecordCount() int { return len(rr.st.Records) }

// ObserveAll returns the condition of each service of cluster.conf. It needs CanObserve.
func (rr *reporter) ObserveAll() []availability.Observation {
	all, observedClones := make([]availability.Observation, 0, len(rr.st.Records)), map[string]bool{}
	for _, r := range rr.st.OrderedRecords() {
		clone := rr.st.PolicyOf(r).InstanceOf
		if r.Removed || observedClones[clone] {
			continue
		}
		all = append(all, rr.observeService(r))
		if clone != "" { // The observation of its first instance covers the whole clone.
			observedClones[clone] = true
		}
	}
	return all
}

// Observe returns the condition of a service, or of the clone to which an instance belongs. It needs CanObserve.
func (rr *reporter) Observe(name string) (o availability.Observation, exists bool) {
	r := rr.st.Records[name]
	if r == nil || r.Removed {
		return o, false
	}
	return rr.observeService(r), true
}

// observeService takes a clone to serve while any instance does. If it is promotable, it also needs its primary.
func (rr *reporter) observeService(r *state.Record) availability.Observation {
	clone := rr.st.PolicyOf(r).InstanceOf
	if clone == "" {
		o := rr.observeRecord(r)
		// A new service may be moved on trial. Its availability counts only from the end of that.
		o.Formerly = r.FormerName
		o.OnTrial = api.Requester(r.Serving.From.By).IsTrial()
		return o
	}
	o := rr.observeBest(rr.st.RecordsOf(clone))
	if roles := rr.st.Promoters(clone); roles != nil && o.Condition == api.SeenUp {
		o = rr.observeBest(roles)
		if o.Condition == api.SeenDown || o.Condition == availability.Starting {
			o.Cause = "it had no primary: " + o.Cause
		}
	}
	o.Service, o.Formerly = clone, rr.st.FormerBaseName(r)
	return o
}

// bestFirst orders the conditions of the instances of a clone.
var bestFirst = []api.Condition{
	api.UpOnSuccessor, api.SeenUp, api.UncheckedOnSuccessor, api.SeenUnchecked, availability.Rechecking,
	api.PresumedDown, availability.Starting, api.SeenDown, api.SeenStopped,
}

// observeBest returns the observation of the instance in the best condition, with the nodes of all that serve.
func (rr *reporter) observeBest(instances []*state.Record) (best availability.Observation) {
	var nodes []cluster.NodeID
	for i, r := range instances {
		o := rr.observeRecord(r)
		nodes = append(nodes, o.Nodes...)
		order := slices.Index(bestFirst, o.Condition) - slices.Index(bestFirst, best.Condition)
		explainsMore := order == 0 && best.Cause == notPlaced
		better := order < 0 || explainsMore
		if i == 0 || better {
			best = o
		}
	}
	best.Nodes = nodes
	return best
}

// notPlaced is the cause of an outage for which the record has no better one.
const notPlaced = "no node could run it"

// observeRecord returns the condition of one service or instance. The first case that applies counts.
func (rr *reporter) observeRecord(r *state.Record) availability.Observation {
	s, o := rr.st, availability.Observation{Service: r.Name}
	switch {
	case rr.stoppedOnPurpose(r) && !rr.hasQuorum(): // The other nodes may have started it since.
		o.Condition, o.Cause = api.SeenUnchecked, "the cluster had no quorum"
	case rr.stoppedOnPurpose(r):
		o.Condition, o.Cause = api.SeenStopped, cmp.Or(r.TaskCause, "it was disabled")
	case s.MaintenanceUntil != 0 && s.LeftAlone(r):
		o.Condition, o.Cause = api.SeenUnchecked, "the cluster was in maintenance mode"
	case s.LeftAlone(r):
		o.Condition, o.Cause = api.SeenUnchecked, "it was frozen"
	case !rr.hasQuorum():
		o.Condition, o.Cause = api.PresumedDown, "the cluster had no quorum"
	case rr.services.takingOver(r.Name) && rr.services.locals[r.Name].Started():
		o.Condition = api.UpOnSuccessor
		if s.PolicyOf(r).Health.Check != "" {
			o.Condition, o.Cause = api.UncheckedOnSuccessor, "it had failed over, and was waiting for its health check"
		}
	case r.Owner != 0 && rr.away(r.Owner):
		o.Condition, o.Awaits = api.PresumedDown, r.Owner
		o.Cause = "node " + s.NodeName(r.Owner) + " stopped responding"
	case s.OwnerLost(r):
		o.Condition, o.Cause = api.SeenUnchecked, "rgmanager was not running on "+s.NodeName(r.Owner)
	case s.Unmanaged(r):
		o.Condition, o.Cause = availability.Rechecking, "the cluster was checking where it is running"
	case r.State == api.ServiceStarted, r.State == api.ServiceMigrating, rr.stopWaits(r):
		return rr.observeRunning(r)
	case r.State == api.ServiceDisabled: // If a person had disabled it, stoppedOnPurpose would have applied.
		o.Condition, o.Cause = api.SeenDown, "its recovery policy disabled it after a failure"
	case r.IsNew(), r.State == api.ServiceStarting && r.FailureReason == "":
		o.Condition, o.Cause = availability.Starting, "it had not started yet"
	default:
		o.Condition, o.Cause = api.SeenDown, cmp.Or(r.TaskCause, r.FailureReason, notPlaced)
	}
	return o
}

// stopWaits reports whether a healthy service is to stop, but goes on serving until something else has happened.
func (rr *reporter) stopWaits(r *state.Record) bool {
	if r.State != api.ServiceStopping || r.FailureReason != "" {
		return false
	}
	return rr.st.Constraints.Blocker(r) != nil || rr.st.Pairs.AwaitsSyncStandby(r)
}

// stoppedOnPurpose reports whether an administrator wants a service to be stopped. It is false for one that its
// recovery policy has disabled after a failure.
func (rr *reporter) stoppedOnPurpose(r *state.Record) bool {
	switch r.State {
	case api.ServiceDisabled:
		return len(r.FailedOn) == 0
	case api.ServiceStopped:
		neverEnabled := r.IsNew() && !rr.st.PolicyOf(r).Autostart
		return r.StoppedByHand || neverEnabled
	}
	return r.State == api.ServiceStopping && r.StopsForGood()
}

// observeRunning returns the condition of a service whose resources have been started. It is SeenDown unless a case
// below sets another one.
func (rr *reporter) observeRunning(r *state.Record) availability.Observation {
	s, o := rr.st, availability.Observation{Service: r.Name, Condition: api.SeenDown}
	// g has only what its method Unhealthy needs to put a failing health check into words.
	g := api.Service{State: api.ServiceStarted, OwnerName: s.NodeName(r.Owner), Health: s.HealthChecks.Of(r)}
	passes := g.Health.State == api.HealthPassing || g.Health.State == api.HealthUnknown
	o.WorksHere = r.Owner == rr.self.Node && passes
	// The task "convalesce" repairs some resources of a service that stays started.
	repairing := r.Task == record.TaskConvalesce && r.Repair == record.RepairFailed
	switch standby, step := s.Pairs.BlockingStandby(r), rr.updateStep(r); {
	case g.Health.State == api.HealthFailing && r.HealthCheck.Report.Inconclusive:
		o.Condition, o.Cause = api.SeenUnchecked, "its health check could not be run"
	case g.Unhealthy() != "":
		o.Cause = r.ShortName() + " " + g.Unhealthy()
	case g.Health.Recovering:
		o.Cause = "its health check had failed"
	case repairing && r.Flags&api.FlagPartial == 0: // A partial service was serving without those resources.
		o.Cause = r.TaskCause
	case step == "stop":
		o.Cause = "a configuration change stopped one of its resources"
	case standby != nil && rr.away(standby.ID):
		o.Condition, o.Awaits, o.Blocked = api.PresumedDown, standby.ID, true
		o.Cause = "commits were waiting for the synchronous standby " + standby.Name
	case r.HealthCheck.Start.Waiting:
		o.Condition, o.Cause = availability.Starting, "it had not passed its health check yet"
	case g.Health.State == api.HealthPending, step == "start":
		o.Condition, o.Cause = availability.Rechecking, "it had not been checked yet"
	default:
		o.Condition, o.Nodes = api.SeenUp, []cluster.NodeID{r.Owner}
	}
	return o
}

// updateStep returns the action with which this node is changing a service over to a new configuration, or "".
func (rr *reporter) updateStep(r *state.Record) string {
	if step := rr.services.locals[r.Name].stepFor(forUpdate); step != nil {
		return step.Action
	}
	return ""
}
