package executor

import (
	"fmt"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// start gives a service to a node, as a decision of its own.
func (s *state) start(r *record, id cluster.NodeID, why string, all []scheduler.Candidate) {
	if s.keepDisabled(r) || s.look(r, id) {
		return
	}
	was := r.State
	s.decide(Decision{Service: r.Name, From: was, To: api.ServiceStarting, Node: id, Why: why, Candidates: all})
	text := "Starting stopped service %s"
	switch was {
	case api.ServiceRecovering:
		text = "Recovering failed service %s"
	case api.ServiceDisabled, api.ServiceUninitialized:
		text = "Starting disabled service %s"
	}
	s.log(id, LevelNotice, r, text, r.Name)
	restarts := uint32(0)
	if was == api.ServiceRecovering {
		restarts = r.Restarts + 1
	}
	s.set(r, func() { r.State, r.Owner, r.Restarts = api.ServiceStarting, id, restarts })
	r.Instance, r.RetryAt, r.FailedOn = s.node(id).Instance, 0, 0
	s.give(r, taskStart)
}

func (s *state) startOn(r *record, id cluster.NodeID, why string) {
	_, all := s.candidates(r, nil)
	s.start(r, id, why, all)
}

// stop makes the owner stop a service; state is Stopping, or Error as a part of
// a recovery.
func (s *state) stop(r *record, next then, state api.ServiceState) {
	s.log(r.Owner, LevelNotice, r, "Stopping service %s", r.Name)
	s.set(r, func() { r.State = state })
	r.Then = next
	s.give(r, taskStop)
}

func (s *state) migrate(r *record, id cluster.NodeID) {
	r.endWalk()
	r.Target = id
	s.log(r.Owner, LevelNotice, r, "Migrating %s to %s", r.Name, s.nodeName(id))
	s.set(r, func() { r.State = api.ServiceMigrating })
	s.give(r, taskMigrate)
}

// taskDone takes the result of the owner's task.
func (s *state) taskDone(r *record, m doneMsg) {
	t := r.Task
	s.cause, r.Task, r.Cause = r.Cause, noTask, ""
	switch t {
	case taskStart:
		if m.ok && m.reason != "" { // an heir says how long it took
			s.decide(
				Decision{Service: r.Name, From: r.State, To: api.ServiceStarted, Node: r.Owner, Why: Line(m.reason)})
		}
		s.startDone(r, m.ok)
	case taskStop:
		s.stopDone(r, m.ok)
	case taskMigrate:
		s.migrateDone(r, m.ok, int(m.code))
	case taskConvalesce:
		if m.ok {
			s.set(r, func() { r.Flags &^= api.FlagPartial })
			s.answer(r, api.ResultOK)
		} else {
			s.answer(r, api.ResultFail)
		}
	}
}

func (s *state) startDone(r *record, ok bool) {
	if ok {
		home, asker := r.Home, r.Kind
		r.Known, r.RetryAt = true, 0
		s.serial++
		r.StartedAt = s.serial
		s.set(r, func() { r.State = api.ServiceStarted })
		s.log(r.Owner, LevelNotice, r, "Service %s started", r.Name)
		if r.Origin != 0 && r.Origin != r.Owner {
			s.log(r.Origin, LevelNotice, r, "Service %s is now running on member %d", r.Name, r.Owner)
		}
		res := api.ResultOK
		if home && asker != 0 {
			res = api.ResultRestored
		}
		s.answer(r, res)
		r.Reason = ""
		r.endWalk()
		s.started(r)
		if !home && s.onStandby(r) && !s.frozen(r) { // since it began to start
			s.moveAway(r)
		}
		return
	}
	s.log(r.Owner, LevelWarning, r, "#68: Failed to start %s; return value: 1", r.Name)
	s.cause = "start of " + r.Name + " on " + s.nodeName(r.Owner) + " failed" + s.reason
	r.Known = true
	r.Tried = append(r.Tried, r.Owner)
	s.stop(r, thenRelocate, api.ServiceRecoverable)
}

// stopDone is what follows a stop.
func (s *state) stopDone(r *record, ok bool) {
	defer func() { r.Looked = false }()
	owner, recovering := r.Owner, r.State == api.ServiceRecoverable
	if !ok {
		s.stopFailed(r)
		return
	}
	end := api.ServiceStopped
	switch {
	case r.Then == thenDisabled:
		end = api.ServiceDisabled
	case recovering:
		end = api.ServiceRecovering
	}
	r.Known, r.Instance = true, 0
	if r.WasFailed {
		r.FailedOn = 0
	}
	s.set(r, func() { r.LastOwner, r.Owner, r.State = owner, 0, end; r.Flags &^= api.FlagPartial })
	s.log(owner, LevelNotice, r, "Service %s is %s", r.Name, end)
	if r.Then == thenRemove && !r.Removed && s.version >= 3 { // it is back in the configuration
		r.Then = thenEvaluate
	}
	switch r.Then {
	case thenStopped, thenDisabled:
		if r.Then == thenDisabled {
			r.RestartTimes = nil
		}
		s.decide(Decision{Service: r.Name, From: api.ServiceStopping, To: end, Why: "stopped on " + s.nodeName(owner)})
		s.answer(r, api.ResultOK)
		r.Reason = ""
		r.endWalk()
	case thenEvaluate:
		r.endWalk()
		s.consider(r)
	case thenRemove:
		s.drop(r)
	case thenRestart:
		r.Then = thenRelocate
		if s.mayKeep(r, owner) && s.canDepend(r) {
			s.startOn(r, owner, "restart was asked for")
		} else {
			r.Tried = append(r.Tried, owner)
			s.walk(r)
		}
	case thenRelocate:
		s.relocateStopped(r, owner, recovering)
	case thenRecover:
		s.recoverStopped(r, owner)
	}
}

// migrateDone takes the agent's status: 150 still running here, 6 does not
// know how, 7 not migrated for another reason without harm (rgmanager's vm).
func (s *state) migrateDone(r *record, ok bool, code int) {
	owner, target := r.Owner, r.Target
	if !ok {
		s.log(owner, LevelErr, r, "Migration of %s to %s failed; return code %d", r.Name, s.nodeName(target), code)
		res := api.ResultFail
		switch code {
		case 7:
		case 6:
			res = api.ResultInvalid
		case 150:
			res = api.ResultRestored
		default:
			s.markFailed(r, api.ResultFail)
			return
		}
		s.set(r, func() { r.State = api.ServiceStarted })
		s.decide(Decision{
			Service: r.Name, From: api.ServiceMigrating, To: api.ServiceStarted, Node: owner,
			Why: fmt.Sprintf("the migration failed with %d and it still runs", code),
		})
		s.answer(r, res)
		r.endWalk()
		return
	}
	s.log(owner, LevelNotice, r, "Migration of %s to %s completed", r.Name, s.nodeName(target))
	n := s.node(target)
	s.set(r, func() { r.LastOwner, r.Owner, r.State = owner, target, api.ServiceStarted })
	r.Instance = n.Instance
	r.Epoch++
	s.decide(Decision{
		Service: r.Name, From: api.ServiceMigrating, To: api.ServiceStarted, Node: target,
		Why: "migrated from " + s.nodeName(owner),
	})
	s.answer(r, api.ResultOK)
	r.endWalk()
}

// endTask forgets what the owner had to do, and what should have followed.
func (s *state) endTask(r *record) {
	s.endLook(r)
	s.answer(r, api.ResultAgain)
	r.endWalk()
}

// drop forgets a service that is no longer in any configuration.
func (s *state) drop(r *record) {
	s.answer(r, api.ResultNoService)
	for _, q := range r.Queue {
		s.replies = append(s.replies, reply{to: q.From, id: q.id, result: api.ResultNoService})
	}
	delete(s.records, r.Name)
	s.order = nil
	s.changes = append(s.changes, Changed{Old: r.Service})
}
