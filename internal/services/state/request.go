package state

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
	"github.com/haobox/haobox/platform"
)

// request serves a request, or queues it if its service is busy.
func (s *State) request(q queued) {
	if res, over := s.route(q); over {
		var owner cluster.NodeID
		if r := s.Records[q.Service]; r != nil {
			owner = r.Owner
		}
		s.Replies = append(s.Replies, reply{To: q.From, ID: q.ID, Result: res, Owner: owner})
	}
}

// route passes a request to its handler. over reports whether the result is known.
func (s *State) route(q queued) (res api.Result, over bool) {
	switch q.Kind {
	case Lock, Unlock:
		s.setLocked(q.Kind == Lock)
		return api.ResultOK, true
	case AssumeIdleRequest:
		return s.assumeIdle(q), true
	case NodeStandby, NodeActive:
		return s.setStandby(q.Target, q.Kind == NodeStandby), true
	case Disarm, Arm:
		s.setDisarmed(q.Until, q.Service)
		return api.ResultOK, true
	case QueryLock:
		if s.Locked {
			return api.ResultYes, true
		}
		return api.ResultNo, true
	}
	return s.routeToService(q)
}

// routeToService is route for a request about one service.
func (s *State) routeToService(q queued) (res api.Result, over bool) {
	r := s.Records[q.Service]
	switch {
	case r == nil || r.Removed:
		return api.ResultNoService, true
	case s.viewPending:
		return api.ResultAgain, true
	case s.OwnerLost(r):
		return api.ResultFencePending, true
	case q.Kind == moveBetter:
		if r.Task == NoTask && !s.Frozen(r) && !s.Locked {
			s.cause = "node " + s.NodeName(q.Target) + " can run it"
			s.considerBetter(r, q.Target, true)
		}
		return 0, false
	case r.Task != NoTask:
		return r.enqueue(q)
	}
	return s.serve(r, q)
}

// enqueue makes a request wait for a busy service, or refuses it.
func (r *Record) enqueue(q queued) (res api.Result, over bool) {
	start := q.Kind == Enable || q.Kind == StartRequest || q.Kind == Relocate
	switch {
	case r.requestKind == Relocate && start:
		return api.ResultDeadlock, true
	case len(r.Queue) >= maxQueue:
		return api.ResultAgain, true
	}
	r.Queue = append(r.Queue, q)
	return 0, false
}

// setLocked forbids or allows the start of services.
func (s *State) setLocked(on bool) {
	if s.Locked == on {
		return
	}
	s.Locked = on
	if on {
		s.log(0, platform.LevelNotice, nil, "Resource Groups Locked")
		return
	}
	s.log(0, platform.LevelNotice, nil, "Resource Groups Unlocked")
	s.evaluate(0, true)
}

// assumeIdle takes an administrator's word that a node runs no services.
func (s *State) assumeIdle(q queued) api.Result {
	if n := s.Node(q.Target); n == nil || n.Member || n.ServicesKnown && !s.isHeir(n.ID) {
		return api.ResultInvalid
	}
	who := q.Service
	if who == "" {
		who = "somebody"
	}
	s.log(0, platform.LevelWarning, nil, "%s on %s says that %s runs no services",
		who, s.NodeName(q.From.Node), s.NodeName(q.Target))
	s.markIdle(q.Target, who+" says that "+s.NodeName(q.Target)+" runs no services")
	return api.ResultOK
}

// setStandby takes a node out of service, or back.
func (s *State) setStandby(id cluster.NodeID, on bool) api.Result {
	n := s.Node(id)
	if n == nil {
		return api.ResultNoNode
	}
	s.recordSetting(settingStandby, n.Name, on)
	if s.markStandby(n, on) {
		s.evaluate(id, true)
	}
	return api.ResultOK
}

// markStandby reports whether it has changed anything.
func (s *State) markStandby(n *Node, on bool) bool {
	if n.Standby == on {
		return false
	}
	n.Standby = on
	if on {
		s.logNode(0, n.ID, platform.LevelNotice, "Node %s is on standby: its services move away", n.Name)
		s.cause = "node " + n.Name + " is on standby"
	} else {
		s.logNode(0, n.ID, platform.LevelNotice, "Node %s is no longer on standby", n.Name)
		s.cause = "node " + n.Name + " is no longer on standby"
	}
	return true
}

// setDisarmed begins or ends the time in which nothing is done about failures.
func (s *State) setDisarmed(until int64, by string) {
	armed := s.markDisarmed(until, by)
	s.recordSetting(SettingDisarmed, "", until != 0)
	if armed {
		s.evaluate(0, true)
	}
}

// markDisarmed reports whether it has ended that time.
func (s *State) markDisarmed(until int64, by string) (armed bool) {
	was := s.DisarmedUntil
	s.DisarmedUntil, s.DisarmedBy = until, by
	switch {
	case until != 0:
		s.log(0, platform.LevelWarning, nil, "Disarmed until %s: rgmanager does nothing about failures (%s)",
			time.Unix(until, 0).UTC().Format(time.RFC3339), by)
	case was != 0:
		s.log(0, platform.LevelNotice, nil, "Armed: rgmanager looks after the services again")
		s.cause, armed = "rgmanager is armed again", true
	}
	return armed
}

// holdRequest makes the request wait for the outcome of what it began.
func (r *Record) holdRequest(q queued) {
	r.requester, r.requestID, r.requestKind = q.From, q.ID, q.Kind
}

// serve begins a request on a service that is not busy. over says that the
// result is known already; the history has it if nothing was done.
func (s *State) serve(r *Record, q queued) (res api.Result, over bool) {
	asked := s.LastDecision + 1
	s.addDecision(Decision{
		Service: r.Name, From: r.State,
		Why: "asked to " + strings.TrimPrefix(q.Kind.word(), "user ") + s.where(q.Request),
	})
	res, over = s.begin(r, q)
	if over && res != api.ResultOK {
		s.amendDecision(asked, ": "+res.String())
	}
	return res, over
}

// cause is a request as the cause of what follows. Those of the table of events
// come from no node.
func (q queued) cause() string {
	if q.From.Node == 0 {
		return "request " + q.Kind.word()
	}
	return fmt.Sprintf("request %s from node %d", q.Kind.word(), q.From.Node)
}

// where says for which node something is asked, if for any.
func (s *State) where(q Request) string {
	switch {
	case q.Target == 0:
		return ""
	case q.Kind == Relocate || q.Kind == Migrate:
		return " to " + s.NodeName(q.Target)
	}
	return " on " + s.NodeName(q.Target)
}

func (s *State) begin(r *Record, q queued) (res api.Result, over bool) {
	frozen := s.Frozen(r)
	switch q.Kind {
	case Freeze, Unfreeze:
		return s.serveFreeze(r, q)
	case Enable, StartRequest:
		return s.serveEnable(r, q)
	}
	if frozen {
		return api.ResultFrozen, true
	}
	switch q.Kind {
	case Disable, UserStop:
		return s.serveStop(r, q)
	case Restart:
		return s.serveRestart(r, q)
	case Relocate:
		return s.serveRelocate(r, q)
	case Migrate:
		return s.serveMigrate(r, q)
	case Convalesce:
		return s.serveConvalesce(r, q)
	}
	return api.ResultInvalid, true
}

func (s *State) serveFreeze(r *Record, q queued) (api.Result, bool) {
	switch r.State {
	case api.ServiceStopped, api.ServiceStarted, api.ServiceDisabled:
	default:
		return api.ResultAgain, true
	}
	s.recordSetting(SettingFrozen, r.Name, q.Kind == Freeze)
	s.update(r, func() {
		if q.Kind == Freeze {
			r.Flags |= api.FlagFrozen
		} else {
			r.Flags &^= api.FlagFrozen
		}
	})
	if q.Kind == Unfreeze && r.State == api.ServiceStopped {
		s.consider(r)
	}
	return api.ResultOK, true
}

func (s *State) serveRestart(r *Record, q queued) (api.Result, bool) {
	switch r.State {
	case api.ServiceStarted:
		// Differs from rgmanager, whose lock holds back the start alone: it
		// stops the service, answers the same, and leaves it stopped
		// (clusvcadm(8), docs/adr/0013).
		if s.Locked {
			return api.ResultAgain, true
		}
		if res := s.restartable(r, q); res != api.ResultOK {
			return res, true
		}
		r.resetAttempt()
		r.holdRequest(q)
		s.Stop(r, afterStopRestart, api.ServiceStopping)
		return 0, false
	case api.ServiceStopped, api.ServiceRecovering, api.ServiceRecoverable:
		q.Kind = Enable
		return s.serveEnable(r, q)
	}
	return api.ResultFail, true
}

func (s *State) serveConvalesce(r *Record, q queued) (api.Result, bool) {
	switch {
	case r.State == api.ServiceStarting, r.State == api.ServiceStopping, r.State == api.ServiceRecovering,
		r.State == api.ServiceMigrating, r.State == api.ServiceRecoverable:
		return api.ResultAgain, true
	case r.State != api.ServiceStarted:
		return api.ResultInvalid, true
	case r.Flags&api.FlagPartial == 0:
		return api.ResultAlreadyRunning, true
	}
	r.holdRequest(q)
	s.assignTask(r, TaskConvalesce)
	return 0, false
}

func (s *State) serveEnable(r *Record, q queued) (api.Result, bool) {
	switch {
	case s.Frozen(r):
		return api.ResultFrozen, true
	case r.State == api.ServiceFailed:
		s.log(q.From.Node, platform.LevelErr, r, "#43: Service %s has failed; can not start.", r.Name)
		return api.ResultFail, true
	case r.State == api.ServiceMigrating || r.State.Running() || r.State == api.ServiceStopping ||
		r.State == api.ServiceChecking:
		s.recordSetting(SettingDisabled, r.Name, false) // a node that is away may have saved otherwise
		return api.ResultAlreadyRunning, true
	case r.State == api.ServiceDisabled && q.Kind == StartRequest:
		return api.ResultFail, true
	case s.Locked:
		return api.ResultAgain, true
	case !r.LocationKnown && len(s.UnknownNodes()) > 0:
		return api.ResultFencePending, true
	case !s.CanDepend(r):
		return api.ResultDepend, true
	}
	return s.enable(r, q)
}

// enable starts a service on the node that a request prefers, or else on the best one.
func (s *State) enable(r *Record, q queued) (api.Result, bool) {
	r.resetAttempt()
	target := q.Target
	if target == 0 && !q.Best {
		target = q.From.Node
	}
	placement := s.Place(r, target)
	if target != 0 {
		switch placement.Refusal(target) {
		case scheduler.NotInDomain:
			return api.ResultFail, true
		case scheduler.NotMember, scheduler.NotQuorate, scheduler.NodeLeaving:
			if q.Target != 0 {
				return api.ResultNoNode, true
			}
		}
	}
	if placement.Node == 0 {
		return s.enableWithoutNode(r, q, placement)
	}
	s.recordSetting(SettingDisabled, r.Name, false)
	r.holdRequest(q)
	s.start(r, placement.Node, "enable was asked for", placement.Candidates)
	return 0, false
}

// enableWithoutNode makes room for a service that no node may run, or refuses the request.
func (s *State) enableWithoutNode(r *Record, q queued, placement scheduler.Placement) (api.Result, bool) {
	if s.displace(r) {
		s.recordSetting(SettingDisabled, r.Name, false)
		s.update(r, func() { r.State = api.ServiceStopped })
		r.holdRequest(q)
		return 0, false
	}
	if slices.ContainsFunc(placement.Candidates, scheduler.Candidate.Occupied) {
		return api.ResultNotExclusive, true
	}
	return api.ResultNotRunnable, true
}

func (s *State) serveStop(r *Record, q queued) (api.Result, bool) {
	next := AfterStopStay
	if q.Kind == Disable {
		next = afterStopDisable
		s.recordSetting(SettingDisabled, r.Name, true)
	}
	switch r.State {
	case api.ServiceStopped, api.ServiceRecovering, api.ServiceRecoverable:
		r.RetryAt = 0
		if next == AfterStopStay {
			s.update(r, func() { r.State = api.ServiceStopped })
			return api.ResultOK, true
		}
		s.update(r, func() { r.State = api.ServiceDisabled })
		s.log(q.From.Node, platform.LevelNotice, r, "Service %s is disabled", r.Name)
		return api.ResultOK, true
	case api.ServiceDisabled, api.ServiceUninitialized:
		if next == afterStopDisable {
			s.log(q.From.Node, platform.LevelNotice, r, "Disabling disabled service %s", r.Name)
		}
		if next != afterStopDisable || r.StopFailedOn == 0 || s.isSilent(r.StopFailedOn) {
			return api.ResultOK, true
		}
		// Its stop failed, and is tried once more.
	case api.ServiceFailed:
		if next != afterStopDisable {
			return api.ResultFail, true
		}
		s.log(q.From.Node, platform.LevelDebug, r, "Stopping failed service %s", r.Name)
	}
	if r.State == api.ServiceFailed || r.State == api.ServiceDisabled {
		on := s.Node(r.StopFailedOn)
		r.resetAttempt()
		r.RetriesFailedStop = true
		r.holdRequest(q)
		if !on.Alive() {
			// Nobody can be asked to stop it: the person takes it on himself.
			s.update(r, func() { r.Owner = r.StopFailedOn })
			s.stopDoneFailed(r)
			return 0, false
		}
		s.update(r, func() { r.Owner = on.ID })
		r.OwnerInstance = on.Instance
		s.Stop(r, afterStopDisable, api.ServiceStopping)
		return 0, false
	}
	r.resetAttempt()
	r.holdRequest(q)
	s.Stop(r, next, api.ServiceStopping)
	return 0, false
}

func (s *State) stopDoneFailed(r *Record) {
	r.AfterStop = afterStopDisable
	s.stopDone(r, false)
}

func (s *State) serveRelocate(r *Record, q queued) (api.Result, bool) {
	switch {
	case r.State == api.ServiceDisabled || r.State == api.ServiceUninitialized:
		return api.ResultInvalid, true
	case r.State == api.ServiceFailed:
		return api.ResultFail, true
	case s.Locked:
		return api.ResultAgain, true
	case r.State != api.ServiceStarted:
		q.Kind, q.Best = Enable, q.Target == 0
		return s.serveEnable(r, q)
	case q.Target == r.Owner:
		// Where it is to be, it is: a stop would only cost an outage.
		return api.ResultOK, true
	}
	target := q.Target
	if target != 0 {
		refusal := s.refusal(r, target)
		if refusal == scheduler.ExclusiveThere || refusal == scheduler.NotEmpty {
			return api.ResultDepend, true
		}
		if refusal != scheduler.Fits {
			target = 0
		}
	}
	if res := s.restartable(r, q); res != api.ResultOK {
		return res, true
	}
	r.resetAttempt()
	r.holdRequest(q)
	r.Target, r.origin = target, r.Owner
	s.Stop(r, afterStopRelocate, api.ServiceStopping)
	return 0, false
}

// restartable says why nobody could start a service again after a request stopped it; OK
// if somebody can. Older members find that out when it is stopped.
func (s *State) restartable(r *Record, q queued) api.Result {
	if s.Version < 2 {
		return api.ResultOK
	}
	if !s.CanDepend(r) {
		return api.ResultDepend
	}
	if next, _ := s.NextOwner(q.Request, nil); next == 0 {
		return api.ResultRestored
	}
	return api.ResultOK
}

func (s *State) serveMigrate(r *Record, q queued) (api.Result, bool) {
	n := s.Node(q.Target)
	switch {
	case !s.PolicyOf(r).Migratory || n == nil:
		return api.ResultInvalid, true
	case !s.Usable(n):
		return api.ResultNoNode, true
	case r.Owner == n.ID && r.State == api.ServiceStarted:
		return api.ResultOK, true
	case r.State != api.ServiceStarted:
		switch r.State {
		case api.ServiceStarting, api.ServiceStopping, api.ServiceMigrating, api.ServiceRecovering,
			api.ServiceRecoverable:
			return api.ResultAgain, true
		}
		return api.ResultFail, true
	case s.refusal(r, n.ID) != scheduler.Fits:
		return api.ResultDepend, true
	}
	s.migrate(r, n.ID)
	r.holdRequest(q)
	return 0, false
}

// NextOwner is the node that would start a service after a request stopped it, 0 for
// none; stops is false for a request that stops nothing now. Nodes in not are left out.
func (s *State) NextOwner(q Request, not []cluster.NodeID) (next cluster.NodeID, stops bool) {
	r := s.Records[q.Service]
	if r == nil || !s.movable(r) {
		return 0, false
	}
	switch {
	case q.Kind == moveBetter && s.shouldFailBack(r, q.Target):
		return q.Target, true
	case q.Kind == Restart && s.mayRestartOn(r, r.Owner):
		return r.Owner, true
	case q.Kind != Restart && q.Kind != Relocate, q.Kind == Relocate && q.Target == r.Owner:
		return 0, false
	}
	if q.Kind == Restart {
		return s.placeAfterStop(r, not, 0), true
	}
	return s.placeAfterStop(r, not, q.Target), true
}

// movable reports whether a service is running and a request may stop it now.
func (s *State) movable(r *Record) bool {
	return r.State == api.ServiceStarted && r.Task == NoTask && !r.Removed && !s.Frozen(r) && !s.viewPending && !s.Locked &&
		!s.OwnerLost(r)
}
