package state

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
	"github.com/haobox/haobox/platform"
)

// checkFailed takes the next step after a failed status check.
func (s *State) checkFailed(r *Record, m ReportMsg) {
	s.cause = "status check of " + r.Name + " failed" + s.agentReason
	switch p := s.PolicyOf(r); {
	case m.Code == CodeRecovered && !s.LastChance(r.Name):
		s.countFailedCheck(r, m.Resource, wholeService)
		s.addDecision(Decision{
			Service: r.Name, From: r.State, To: r.State, Why: "it was put right in place" + r.ordinal(),
		})
		r.Epoch++ // the report is taken
		r.FailureReason = ""
	case m.Lack.Subtrees != "":
		s.subtreesFailed(r, m.Resource, m.Lack)
	case s.beginProbes(r, 0):
		return
	case p.CopyOf != "" && (m.Code == CodeGiveUp || p.Sensor):
		s.countFailedCheck(r, m.Resource, wholeService)
		s.addDecision(Decision{Service: r.Name, From: r.State, To: api.ServiceStopped, Why: "it is tried again later"})
		s.leaveOwner(r)
	default:
		s.countFailedCheck(r, m.Resource, wholeService)
		r.ownRecovery = m.Recovery
		s.stop(r, AfterStopRecover, api.ServiceRecoverable)
	}
}

// recoverStopped runs the events for a failed service, and then its recovery policy.
func (s *State) recoverStopped(r *Record, owner cluster.NodeID) {
	if s.Policy.Central && !r.Removed {
		// The table of events comes first.
		r.resetAttempt()
		final := s.runTriggers(trigger{Class: classService, Service: r.Name, ServiceState: int(api.ServiceRecovering)})
		if r.State != api.ServiceRecovering || r.Task != NoTask {
			return
		}
		if final {
			s.update(r, func() { r.State = api.ServiceStopped })
			s.addDecision(
				Decision{
					Service: r.Name, From: api.ServiceRecovering, To: api.ServiceStopped,
					Why: "an event leaves the default policy out",
				})
			return
		}
	}
	s.recover(r, owner)
}

// recover applies the recovery policy to a service that has failed on a node and was stopped there.
func (s *State) recover(r *Record, owner cluster.NodeID) {
	p := s.PolicyOf(r)
	if r.Removed {
		s.dropRecord(r)
		return
	}
	policy, exhausted := p.recovery(r.ownRecovery), s.exhausted(r, owner)
	why := "recovery policy " + policy.String() + r.ordinal()
	r.resetAttempt()
	if policy == recoverFence { // fencing would not have helped
		policy = recoverRestart
	}
	if exhausted {
		s.giveUpOn(r, owner)
	}
	if policy == recoverRestart || policy == recoverRestartDisable {
		r.restartTimes = slices.DeleteFunc(r.restartTimes, func(t int64) bool {
			return p.RestartExpire > 0 && s.now-t >= int64(p.RestartExpire)
		})
		limited := p.MaxRestarts != 0 && len(r.restartTimes) >= p.MaxRestarts
		exceeded := limited || exhausted
		switch {
		case exceeded && policy == recoverRestartDisable:
			s.log(owner, platform.LevelNotice, r, "Restart threshold for %s exceeded; disabling", r.Name)
			policy = recoverDisable
			if limited {
				why += fmt.Sprintf(", and max_restarts is %d", p.MaxRestarts)
			}
		case exceeded:
			s.log(owner, platform.LevelNotice, r, "Restart threshold for %s exceeded; attempting to relocate", r.Name)
			policy = recoverRelocate
		}
	}
	switch {
	case policy == recoverDisable:
		s.disable(r, owner, why, api.ResultOK)
	case !s.DependencyMet(r):
		s.log(owner, platform.LevelInfo, r, "Dependency for %s missing during recovery; marking as stopped", r.Name)
		s.update(r, func() { r.State = api.ServiceStopped })
		s.addDecision(Decision{
			Service: r.Name, From: api.ServiceRecovering, To: api.ServiceStopped, Why: s.MissingDependency(r),
		})
		s.replyToRequester(r, api.ResultDepend)
	case policy == recoverRelocate:
		r.restartTimes = nil
		r.Tried = []cluster.NodeID{owner}
		if exhausted {
			r.Tried = r.brokenNodes()
		} else if s.Policy.Central {
			r.Tried, r.origin = nil, owner // the last owner comes last
		}
		s.startOnNextNode(r)
	default:
		if p.MaxRestarts > 0 {
			r.restartTimes = append(r.restartTimes, s.now)
		}
		if !s.mayRestartOn(r, owner) {
			r.Tried = []cluster.NodeID{owner}
			s.startOnNextNode(r)
			return
		}
		r.AfterStop = AfterStopRelocate
		s.startOn(r, owner, why)
	}
}

// disable leaves a service that failed, and was stopped, to a person.
func (s *State) disable(r *Record, owner cluster.NodeID, why string, res api.Result) {
	r.restartTimes = nil
	s.recordSetting(SettingDisabled, r.Name, true)
	s.update(r, func() { r.State = api.ServiceDisabled })
	s.log(owner, platform.LevelNotice, r, "Service %s is disabled", r.Name)
	s.addDecision(Decision{Service: r.Name, From: api.ServiceRecovering, To: api.ServiceDisabled, Why: why})
	s.replyToRequester(r, res)
	r.resetAttempt()
}

// relocateStopped moves on to the next node after a service has stopped on owner.
func (s *State) relocateStopped(r *Record, owner cluster.NodeID, recovering bool) {
	if recovering && len(r.Tried) > 0 {
		if s.disablesAfterStart(r) && !r.Removed && (r.origin == 0 || r.backAtOrigin) {
			// Not tried elsewhere, but a relocation that was asked for may go
			// back to where the service ran.
			s.disable(r, owner, "its start failed, and the recovery policy is "+s.PolicyOf(r).Recovery.String(),
				api.ResultFail)
			return
		}
		if s.PolicyOf(r).CopyOf == "" {
			s.log(owner, platform.LevelWarning, r, "#71: Relocating failed service %s", r.Name)
		}
	}
	s.startOnNextNode(r)
}

// disablesAfterStart reports whether the recovery policy disables a service whose start has
// failed. With restart-disable, a restart after a failed check moves on to another node.
func (s *State) disablesAfterStart(r *Record) bool {
	policy := s.PolicyOf(r).Recovery
	return policy == recoverDisable || policy == recoverRestartDisable && (r.Restarts == 0 || r.backAtOrigin)
}

// startOnNextNode continues an attempt: it starts a service on the preferred node, or else on the best one that has
// not been tried. When none is left, a relocation goes back to where it began.
func (s *State) startOnNextNode(r *Record) {
	r.AfterStop = AfterStopRelocate
	switch {
	case r.Removed:
		s.dropRecord(r)
		return
	case s.Locked, s.DisarmedUntil != 0 && !r.Finishing:
		s.giveUpStart(r, api.ResultAgain, "services are locked", nil)
		return
	case !s.DependencyMet(r):
		s.giveUpStart(r, api.ResultDepend, s.MissingDependency(r), nil)
		return
	}
	if r.origin != 0 && !slices.Contains(r.Tried, r.origin) && !r.backAtOrigin {
		// Not back to where it comes from, while there are others.
		r.Tried = append(r.Tried, r.origin)
	}
	placement := s.Place(r, r.Target)
	if placement.Node != 0 {
		s.start(r, placement.Node, "next node", placement.Candidates)
		return
	}
	if o := r.origin; o != 0 && !r.backAtOrigin {
		r.backAtOrigin = true
		r.Tried = slices.DeleteFunc(r.Tried, func(id cluster.NodeID) bool { return id == o })
		if s.mayRestartOn(r, o) {
			s.log(o, platform.LevelWarning, r, "#70: Failed to relocate %s; restarting locally", r.Name)
			s.startOn(r, o, "nobody else could start it")
			return
		}
	}
	res := api.ResultFail
	if !slices.ContainsFunc(placement.Candidates, func(c scheduler.Candidate) bool { return !c.Occupied() }) {
		res = api.ResultNotExclusive
	}
	s.giveUpStart(r, res, "no node could start it", placement.Candidates)
}

// giveUpStart ends an attempt without success. The service stays stopped until something changes or its pause is
// over.
func (s *State) giveUpStart(r *Record, res api.Result, why string, all []scheduler.Candidate) {
	was := r.State
	s.update(r, func() { r.State = api.ServiceStopped })
	s.countFailedAttempt(r)
	if len(r.Tried) > 0 {
		r.endRound()
	}
	r.RetryAt = s.now + s.retryDelay(r)
	if s.PolicyOf(r).CopyOf != "" && len(r.Tried) > 0 {
		why, all = "a copy does not move, and is tried again later", nil
	}
	s.addDecision(Decision{Service: r.Name, From: was, To: api.ServiceStopped, Why: why, Candidates: all})
	s.replyToRequester(r, res)
	r.resetAttempt()
}

// stopFailed leaves a service that could not be stopped to an administrator.
func (s *State) stopFailed(r *Record) {
	owner := r.Owner
	if r.retriesFailedStop {
		s.log(owner, platform.LevelAlert, r, "Marking %s as 'disabled', but some resources may still be allocated!",
			r.Name)
		was := r.State
		s.update(r, func() {
			r.LastOwner, r.Owner, r.State = owner, 0, api.ServiceDisabled
			r.Flags &^= api.FlagPartial
		})
		s.addDecision(Decision{
			Service: r.Name, From: was, To: api.ServiceDisabled, Why: "asked for, though its stop failed again",
		})
		s.replyToRequester(r, api.ResultWarning)
		r.resetAttempt()
		return
	}
	if len(r.Tried) > 0 {
		s.log(owner, platform.LevelCrit, r, "#13: Service %s failed to stop cleanly", r.Name)
	} else {
		s.log(owner, platform.LevelCrit, r, "#12: RG %s failed to stop; intervention required", r.Name)
	}
	res := api.ResultFail
	if r.AfterStop == AfterStopRelocate {
		res = api.ResultAbort
	}
	s.markFailed(r, res)
}

// markFailed notes that a service could not be stopped, so that no node may start it.
func (s *State) markFailed(r *Record, res api.Result) {
	owner, was := r.Owner, r.State
	if owner == 0 {
		owner = r.LastOwner
	}
	r.Task = NoTask
	s.update(r, func() { r.LastOwner, r.Owner, r.State = owner, 0, api.ServiceFailed; r.Flags &^= api.FlagPartial })
	r.StopFailedOn, r.LocationKnown, r.OwnerInstance = owner, true, 0
	s.log(owner, platform.LevelNotice, r, "Service %s is failed", r.Name)
	s.log(owner, platform.LevelAlert, r, "#2: Service %s returned failure code.  Last Owner: %s",
		r.Name, s.NodeName(owner))
	s.log(owner, platform.LevelAlert, r, "#4: Administrator intervention required.")
	s.addDecision(Decision{
		Service: r.Name, From: was, To: api.ServiceFailed,
		Why: "could not be stopped on " + s.NodeName(owner) + s.agentReason,
	})
	defer s.cancelStartsBeside(r, owner)
	s.replyToRequester(r, res)
	r.resetAttempt()
}
