package state

import (
	"fmt"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/scheduler"
	"github.com/haobox/haobox/platform"
)

// start gives a service to a node, unless it must stay disabled or has to be probed for first.
func (s *State) start(r *Record, id cluster.NodeID, why string, all []scheduler.Candidate) {
	disabled := s.keepDisabled(r)
	if disabled {
		return
	}
	probing := s.beginProbes(r, id)
	if probing {
		return
	}
	was := r.State
	s.addDecision(Decision{Service: r.Name, From: was, To: api.ServiceStarting, Node: id, Why: why, Candidates: all})
	text := "Starting stopped service %s"
	switch was {
	case api.ServiceRecovering:
		text = "Recovering failed service %s"
	case api.ServiceDisabled, api.ServiceUninitialized:
		text = "Starting disabled service %s"
	}
	s.log(id, platform.LevelNotice, r, text, r.Name)
	restarts := uint32(0)
	if was == api.ServiceRecovering {
		restarts = r.Restarts + 1
	}
	s.update(r, func() { r.State, r.Owner, r.Restarts = api.ServiceStarting, id, restarts })
	r.OwnerInstance, r.RetryAt, r.StopFailedOn = s.Node(id).Instance, 0, 0
	r.MoveAt, r.awaited, r.resting = 0, 0, false
	s.assignTask(r, TaskStart)
}

// startOn is start for a node that the scheduler has not chosen.
func (s *State) startOn(r *Record, id cluster.NodeID, why string) {
	s.start(r, id, why, s.Place(r, 0).Candidates)
}

// stop tells the owner to stop a service. Until it has, the service is shown as stopping, or as recoverable during a
// recovery.
func (s *State) stop(r *Record, next AfterStop, state api.ServiceState) {
	s.log(r.Owner, platform.LevelNotice, r, "Stopping service %s", r.Name)
	s.update(r, func() { r.State = state })
	r.AfterStop = next
	s.assignTask(r, TaskStop)
}

// migrate tells the owner to migrate a virtual machine to a node.
func (s *State) migrate(r *Record, id cluster.NodeID) {
	r.resetAttempt()
	r.Target = id
	s.log(r.Owner, platform.LevelNotice, r, "Migrating %s to %s", r.Name, s.NodeName(id))
	s.update(r, func() { r.State = api.ServiceMigrating })
	s.assignTask(r, TaskMigrate)
}

// taskDone takes the result of the owner's task.
func (s *State) taskDone(r *Record, m ReportMsg) {
	t := r.Task
	s.cause, r.Task, r.taskCause = r.taskCause, NoTask, ""
	switch t {
	case TaskStart:
		if m.OK && m.Reason != "" && !m.Lack.Retried { // an heir says how long it took
			s.addDecision(
				Decision{
					Service: r.Name, From: r.State, To: api.ServiceStarted, Node: r.Owner, Why: OneLine(m.Reason),
				})
		}
		s.startDone(r, m.OK, m.Lack)
	case TaskStop:
		s.stopDone(r, m.OK)
	case TaskMigrate:
		s.migrateDone(r, m.OK, int(m.Code))
	case TaskConvalesce:
		s.repairDone(r, m)
	}
}

// startDone takes the end of a start. After a failure the service is stopped, and the next node is tried.
func (s *State) startDone(r *Record, ok bool, lack resource.Lack) {
	r.LocationKnown = true
	switch {
	case !ok:
		s.log(r.Owner, platform.LevelWarning, r, "#68: Failed to start %s; return value: 1", r.Name)
		s.cause = "start of " + r.Name + " on " + s.NodeName(r.Owner) + " failed" + s.agentReason
		s.countFailedStart(r, wholeService)
		s.leaveOwner(r)
		return
	case lack.Retried:
		s.cause = "start of " + lack.Subtrees + " on " + s.NodeName(r.Owner) + " failed" + s.agentReason
		s.countFailedStart(r, lack.Critical)
		if s.moveForSubtrees(r, lack) {
			return
		}
	}
	home := r.backAtOrigin
	s.startCount++
	r.startSerial = s.startCount
	s.update(r, func() { r.State = api.ServiceStarted })
	s.log(r.Owner, platform.LevelNotice, r, "Service %s started", r.Name)
	if r.origin != 0 && r.origin != r.Owner {
		s.log(r.origin, platform.LevelNotice, r, "Service %s is now running on member %d", r.Name, r.Owner)
	}
	s.notify(r, after, TaskStart, r.Owner)
	if len(s.PolicyOf(r).Prefer) > 0 && r.serving.request == nil && !home {
		s.tell(changed, r) // its conditions may have changed during the start
	}
	res := api.ResultOK
	switch {
	case lack.Critical > 0:
		res = api.ResultFail
	case home && r.serving.request != nil:
		res = api.ResultRestored
	}
	s.replyToRequester(r, res)
	s.noteLack(r, lack)
	r.resetAttempt()
	s.startDependents(r)
	if !home && s.onStandby(r) && !s.Unmanaged(r) { // since it began to start
		s.moveAway(r)
	}
}

// leaveOwner stops a service that does not start on its owner, so that the next node is tried.
func (s *State) leaveOwner(r *Record) {
	r.Tried = append(r.Tried, r.Owner)
	s.stop(r, AfterStopRelocate, api.ServiceRecoverable)
}

// stopDone takes the end of a stop, and does what Record.AfterStop says.
func (s *State) stopDone(r *Record, ok bool) {
	defer func() { r.probed = false }()
	owner, recovering := r.Owner, r.State == api.ServiceRecoverable
	if !ok {
		s.countFailure(r)
		s.stopFailed(r)
		return
	}
	end := api.ServiceStopped
	switch {
	case r.AfterStop == AfterStopDisable:
		end = api.ServiceDisabled
	case recovering:
		end = api.ServiceRecovering
	}
	r.LocationKnown, r.OwnerInstance = true, 0
	if r.lentTo == owner { // it tells its pair before its report
		r.lentTo = 0
	}
	if r.retriesFailedStop {
		r.StopFailedOn = 0
		_, apart := s.PolicyOf(r).Required()
		for _, family := range apart { // they may have waited for this node
			s.tell(freed, s.Members(family)...)
		}
	}
	s.update(r, func() { r.LastOwner, r.Owner, r.State = owner, 0, end; r.Flags &^= api.FlagPartial })
	s.log(owner, platform.LevelNotice, r, "Service %s is %s", r.Name, end)
	s.notify(r, after, TaskStop, owner)
	r.resting = r.AfterStop == AfterStopStay && s.relations.inUse
	if r.AfterStop == AfterStopRemove && !r.Removed { // it is back in the configuration
		r.AfterStop = AfterStopEvaluate
	}
	switch r.AfterStop {
	case AfterStopStay, AfterStopDisable:
		if r.AfterStop == AfterStopDisable {
			r.restartTimes = nil
		}
		s.addDecision(
			Decision{Service: r.Name, From: api.ServiceStopping, To: end, Why: "stopped on " + s.NodeName(owner)})
		s.replyToRequester(r, api.ResultOK)
		r.FailureReason = ""
		r.forgive()
		r.resetAttempt()
	case AfterStopEvaluate:
		r.resetAttempt()
		s.startIfPossible(r)
	case AfterStopRemove:
		s.dropRecord(r)
	case AfterStopRestart:
		r.AfterStop = AfterStopRelocate
		if s.mayRestartOn(r, owner) && s.DependencyMet(r) {
			s.startOn(r, owner, "restart was asked for")
		} else {
			r.Tried = append(r.Tried, owner)
			s.startOnNextNode(r)
		}
	case AfterStopRelocate:
		s.relocateStopped(r, owner, recovering)
	case AfterStopRecover:
		s.recoverStopped(r, owner)
	}
}

// stay ends a relocation whose stop has not begun.
func (s *State) stay(r *Record) {
	s.cause, r.Task, r.taskCause = r.taskCause, NoTask, ""
	s.addDecision(Decision{
		Service: r.Name, From: r.State, To: api.ServiceStarted, Node: r.Owner, Why: "the next node did not catch up",
	})
	s.update(r, func() { r.State = api.ServiceStarted })
	s.replyToRequester(r, api.ResultRestored)
	r.FailureReason = ""
	r.resetAttempt()
}

// These are the exit statuses with which rgmanager's vm agent says that a migration has failed without harm.
const (
	migrationNotConfigured = 6   // the agent does not know how to migrate
	migrationRefused       = 7   // it has not migrated for another reason
	migrationStillHere     = 150 // the virtual machine still runs on its owner
)

// migrateDone takes the end of a migration. code is the agent's exit status.
func (s *State) migrateDone(r *Record, ok bool, code int) {
	owner, target := r.Owner, r.Target
	if !ok {
		s.log(owner, platform.LevelErr, r, "Migration of %s to %s failed; return code %d",
			r.Name, s.NodeName(target), code)
		var res api.Result
		switch code {
		case migrationRefused:
			res = api.ResultFail
		case migrationNotConfigured:
			res = api.ResultInvalid
		case migrationStillHere:
			res = api.ResultRestored
		default:
			s.markFailed(r, api.ResultFail)
			return
		}
		s.update(r, func() { r.State = api.ServiceStarted })
		s.addDecision(Decision{
			Service: r.Name, From: api.ServiceMigrating, To: api.ServiceStarted, Node: owner,
			Why: fmt.Sprintf("the migration failed with %d and it still runs", code),
		})
		s.replyToRequester(r, res)
		r.resetAttempt()
		return
	}
	s.log(owner, platform.LevelNotice, r, "Migration of %s to %s completed", r.Name, s.NodeName(target))
	n := s.Node(target)
	s.update(r, func() { r.LastOwner, r.Owner, r.State = owner, target, api.ServiceStarted })
	r.OwnerInstance = n.Instance
	r.Epoch++
	s.addDecision(Decision{
		Service: r.Name, From: api.ServiceMigrating, To: api.ServiceStarted, Node: target,
		Why: "migrated from " + s.NodeName(owner),
	})
	s.replyToRequester(r, api.ResultOK)
	r.resetAttempt()
}

// endTask forgets what the owner had to do, and what should have followed.
func (s *State) endTask(r *Record) {
	s.endProbes(r)
	s.replyToRequester(r, api.ResultAgain)
	r.resetAttempt()
}

// dropRecord forgets a service that is no longer in any configuration.
func (s *State) dropRecord(r *Record) {
	s.replyToRequester(r, api.ResultNoService)
	for _, q := range r.Queue {
		s.reply(q.from, Reply{Result: api.ResultNoService})
	}
	delete(s.Records, r.Name)
	s.order, s.loads = nil, nil
	s.out.Changes = append(s.out.Changes, ServiceChange{Old: r.Service})
	delete(s.news, r)
	if family := s.familyByName(r.Name); s.Version >= RolesVersion { // its successors have waited for this
		s.tell(changed, s.Members(family)...)
	}
}
