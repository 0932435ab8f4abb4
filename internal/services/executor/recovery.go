package executor

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// recoverStopped runs the events for a failed service, and then its recovery policy.
func (s *state) recoverStopped(r *record, owner cluster.NodeID) {
	if s.policy.Central && !r.Removed {
		// The table of events comes first.
		r.endWalk()
		final := s.fire(trigger{Class: classService, Service: r.Name, ServiceState: int(api.ServiceRecovering)})
		if r.State != api.ServiceRecovering || r.Task != noTask {
			return
		}
		if final {
			s.set(r, func() { r.State = api.ServiceStopped })
			s.decide(
				Decision{
					Service: r.Name, From: api.ServiceRecovering, To: api.ServiceStopped,
					Why: "an event leaves the default policy out",
				})
			return
		}
	}
	s.recover(r, owner)
}

// recover is what the recovery policy does with a service that failed on a node
// and was stopped there.
func (s *state) recover(r *record, owner cluster.NodeID) {
	p := s.pol(r)
	if r.Removed {
		s.drop(r)
		return
	}
	r.endWalk()
	policy, why := p.Recovery, "recovery policy "+p.Recovery.String()
	if policy == recoverRestart || policy == recoverRestartDisable {
		r.RestartTimes = slices.DeleteFunc(r.RestartTimes, func(t int64) bool {
			return p.RestartExpire > 0 && s.now-t >= int64(p.RestartExpire)
		})
		switch {
		case p.MaxRestarts == 0 || len(r.RestartTimes) < p.MaxRestarts:
		case policy == recoverRestartDisable:
			s.log(owner, LevelNotice, r, "Restart threshold for %s exceeded; disabling", r.Name)
			policy = recoverDisable
			why += fmt.Sprintf(", and max_restarts is %d", p.MaxRestarts)
		default:
			s.log(owner, LevelNotice, r, "Restart threshold for %s exceeded; attempting to relocate", r.Name)
			policy = recoverRelocate
		}
	}
	switch {
	case policy == recoverDisable:
		s.disable(r, owner, why, api.ResultOK)
	case !s.canDepend(r):
		s.log(owner, LevelInfo, r, "Dependency for %s missing during recovery; marking as stopped", r.Name)
		s.set(r, func() { r.State = api.ServiceStopped })
		s.decide(Decision{Service: r.Name, From: api.ServiceRecovering, To: api.ServiceStopped, Why: s.whyNeeds(r)})
		s.answer(r, api.ResultDepend)
	case policy == recoverRelocate:
		r.RestartTimes = nil
		r.Tried = []cluster.NodeID{owner}
		if s.policy.Central {
			r.Tried, r.Origin = nil, owner // the last owner comes last
		}
		s.walk(r)
	default:
		if p.MaxRestarts > 0 {
			r.RestartTimes = append(r.RestartTimes, s.now)
		}
		if !s.mayKeep(r, owner) {
			r.Tried = []cluster.NodeID{owner}
			s.walk(r)
			return
		}
		r.Then = thenRelocate
		s.startOn(r, owner, why)
	}
}

// disable leaves a service that failed, and was stopped, to a person.
func (s *state) disable(r *record, owner cluster.NodeID, why string, res api.Result) {
	r.RestartTimes = nil
	s.choose(choiceDisabled, r.Name, true)
	s.set(r, func() { r.State = api.ServiceDisabled })
	s.log(owner, LevelNotice, r, "Service %s is disabled", r.Name)
	s.decide(Decision{Service: r.Name, From: api.ServiceRecovering, To: api.ServiceDisabled, Why: why})
	s.answer(r, res)
	r.endWalk()
}

// relocateStopped moves on to the next node after a service has stopped on owner.
func (s *state) relocateStopped(r *record, owner cluster.NodeID, recovering bool) {
	if recovering && len(r.Tried) > 0 {
		if s.disablesAfterStart(r) && !r.Removed && (r.Origin == 0 || r.Home) {
			// Not tried elsewhere, but a relocation that was asked for may go
			// back to where the service ran.
			s.disable(r, owner, "its start failed, and the recovery policy is "+s.pol(r).Recovery.String(),
				api.ResultFail)
			return
		}
		s.log(owner, LevelWarning, r, "#71: Relocating failed service %s", r.Name)
	}
	s.walk(r)
}

// disablesAfterStart reports whether the recovery policy disables a service whose start has
// failed. With restart-disable, a restart after a failed check moves on to another node.
func (s *state) disablesAfterStart(r *record) bool {
	switch s.pol(r).Recovery {
	case recoverDisable:
		return s.version >= 2
	case recoverRestartDisable:
		return s.version >= 4 && (r.Restarts == 0 || r.Home)
	}
	return false
}

// walk starts a service on the next node that is left: the preferred one, then
// the best. When none is left a relocation goes back to where it began.
func (s *state) walk(r *record) {
	r.Then = thenRelocate
	switch {
	case r.Removed:
		s.drop(r)
		return
	case s.locked, s.disarmed != 0:
		s.exhausted(r, api.ResultAgain, "services are locked", nil)
		return
	case !s.canDepend(r):
		s.exhausted(r, api.ResultDepend, s.whyNeeds(r), nil)
		return
	}
	if r.Origin != 0 && !slices.Contains(r.Tried, r.Origin) && !r.Home {
		// Not back to where it comes from, while there are others.
		r.Tried = append(r.Tried, r.Origin)
	}
	best, all := s.candidates(r, nil)
	if t := r.Target; t != 0 && !slices.Contains(r.Tried, t) && s.may(r, t) == scheduler.Fits {
		best = t
	}
	if best != 0 {
		s.start(r, best, "next node", all)
		return
	}
	if o := r.Origin; o != 0 && !r.Home {
		r.Home = true
		r.Tried = remove(r.Tried, o)
		if s.mayKeep(r, o) {
			s.log(o, LevelWarning, r, "#70: Failed to relocate %s; restarting locally", r.Name)
			s.startOn(r, o, "nobody else could start it")
			return
		}
	}
	res := api.ResultFail
	if !slices.ContainsFunc(all, func(c scheduler.Candidate) bool { return !c.Occupied() }) {
		res = api.ResultNotExclusive
	}
	s.exhausted(r, res, "no node could start it", all)
}

// exhausted ends a walk without success: it stays stopped, and is tried again
// when something changes or after RetryAfter.
func (s *state) exhausted(r *record, res api.Result, why string, all []scheduler.Candidate) {
	was := r.State
	s.set(r, func() { r.State = api.ServiceStopped })
	r.RetryAt = s.now + int64(RetryAfter.Seconds())
	s.decide(Decision{Service: r.Name, From: was, To: api.ServiceStopped, Why: why, Candidates: all})
	s.answer(r, res)
	r.endWalk()
}

// stopFailed leaves a service that could not be stopped to an administrator.
func (s *state) stopFailed(r *record) {
	owner := r.Owner
	if r.WasFailed {
		s.log(owner, LevelAlert, r, "Marking %s as 'disabled', but some resources may still be allocated!", r.Name)
		was := r.State
		s.set(r, func() { r.LastOwner, r.Owner, r.State = owner, 0, api.ServiceDisabled; r.Flags &^= api.FlagPartial })
		s.decide(Decision{
			Service: r.Name, From: was, To: api.ServiceDisabled, Why: "asked for, though its stop failed again",
		})
		s.answer(r, api.ResultWarning)
		r.endWalk()
		return
	}
	if len(r.Tried) > 0 {
		s.log(owner, LevelCrit, r, "#13: Service %s failed to stop cleanly", r.Name)
	} else {
		s.log(owner, LevelCrit, r, "#12: RG %s failed to stop; intervention required", r.Name)
	}
	res := api.ResultFail
	if r.Then == thenRelocate {
		res = api.ResultAbort
	}
	s.markFailed(r, res)
}

// markFailed: it could not be stopped, and nobody may start it.
func (s *state) markFailed(r *record, res api.Result) {
	owner, was := r.Owner, r.State
	if owner == 0 {
		owner = r.LastOwner
	}
	r.Task = noTask
	s.set(r, func() { r.LastOwner, r.Owner, r.State = owner, 0, api.ServiceFailed; r.Flags &^= api.FlagPartial })
	r.FailedOn, r.Known, r.Instance = owner, true, 0
	s.log(owner, LevelNotice, r, "Service %s is failed", r.Name)
	s.log(owner, LevelAlert, r, "#2: Service %s returned failure code.  Last Owner: %s", r.Name, s.nodeName(owner))
	s.log(owner, LevelAlert, r, "#4: Administrator intervention required.")
	s.decide(Decision{
		Service: r.Name, From: was, To: api.ServiceFailed,
		Why: "could not be stopped on " + s.nodeName(owner) + s.reason,
	})
	s.answer(r, res)
	r.endWalk()
}
