package state

import (
	"cmp"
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
func (s *State) request(from requester, q Request) {
	about, ok := q.(ServiceRequest)
	if !ok {
		s.reply(from, Reply{Result: s.serveCluster(from, q)})
		return
	}
	name, _ := about.Subject()
	res, done := s.route(s.Records[name], pendingRequest{from, about})
	if !done {
		return
	}
	a := Reply{Result: res}
	if r := s.Records[name]; r != nil {
		a = r.answer(res)
	}
	s.reply(from, a)
}

// answer returns the reply to a request that has ended at once.
func (r *Record) answer(res api.Result) Reply {
	a := Reply{Result: res, Owner: r.Owner}
	if res == api.ResultFrozen && r.Refresh.Phase == RefreshUndecided {
		a.Reason = "it " + r.Refresh.Doubt
	}
	return a
}

// serveCluster serves a request that is not about one service.
func (s *State) serveCluster(from requester, q Request) api.Result {
	switch q := q.(type) {
	case Lock:
		s.setLocked(true)
	case Unlock:
		s.setLocked(false)
	case QueryLock:
		if s.Locked {
			return api.ResultYes
		}
		return api.ResultNo
	case AssumeIdle:
		return s.assumeIdle(from.Node, q)
	case Standby:
		return s.setStandby(q.Node, true)
	case EndStandby:
		return s.setStandby(q.Node, false)
	case Disarm:
		s.setDisarmed(q.Until, q.RequestedBy)
	case Arm:
		s.setDisarmed(0, "")
	case Preview:
		s.preview()
	case SetAttribute:
		return s.setAttribute(q)
	case Dampen:
		return s.dampen(q)
	}
	return api.ResultOK
}

// route serves, queues or refuses a request about the service r, which may be nil. Here and below, done says that
// the result is known. Otherwise the reply follows when the work has ended.
func (s *State) route(r *Record, q pendingRequest) (res api.Result, done bool) {
	failback, isFailback := q.request.(Failback)
	switch {
	case r == nil || r.Removed:
		return api.ResultNoService, true
	case s.viewPending:
		return api.ResultAgain, true
	case s.OwnerLost(r):
		return api.ResultFencePending, true
	case isFailback:
		if r.Task == NoTask && !s.Unmanaged(r) && !s.Locked {
			s.cause = "node " + s.NodeName(failback.Node) + " can run it"
			s.failBack(r, failback.Node, true)
		}
		return 0, false
	case r.Task != NoTask && !(r.Refresh.Asking() && len(r.Queue) == 0 && needsNoAgent(q.request)):
		return r.enqueue(q)
	}
	return s.serve(r, q)
}

// needsNoAgent reports whether a request can be served during a refresh.
func needsNoAgent(q ServiceRequest) bool {
	switch q.(type) {
	case Freeze, Unfreeze, Refresh:
		return true
	}
	return false
}

// enqueue makes a request wait for a busy service, or refuses it.
func (r *Record) enqueue(q pendingRequest) (res api.Result, done bool) {
	_, relocating := r.serving.request.(Relocate)
	switch q.request.(type) {
	case Enable, Start, Relocate:
		if relocating {
			return api.ResultDeadlock, true
		}
	}
	if len(r.Queue) >= maxQueue {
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
	s.placeServices(0, mayTakeServices)
}

// assumeIdle takes an administrator's word that a node runs no services.
func (s *State) assumeIdle(via cluster.NodeID, q AssumeIdle) api.Result {
	if n := s.Node(q.Node); n == nil || n.Member || n.ServicesKnown && !s.isHeir(n.ID) {
		return api.ResultInvalid
	}
	who := cmp.Or(q.RequestedBy, "somebody")
	s.log(0, platform.LevelWarning, nil, "%s on %s says that %s runs no services",
		who, s.NodeName(via), s.NodeName(q.Node))
	s.markIdle(q.Node, who+" says that "+s.NodeName(q.Node)+" runs no services")
	return api.ResultOK
}

// setStandby takes a node out of service, or back.
func (s *State) setStandby(id cluster.NodeID, on bool) api.Result {
	n := s.Node(id)
	if n == nil {
		return api.ResultNoNode
	}
	s.recordSetting(SettingStandby, n.Name, on)
	if s.markStandby(n, on) {
		s.placeServices(id, mayTakeServices)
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
		s.placeServices(0, mayTakeServices)
	}
}

// markDisarmed reports whether it has ended that time.
func (s *State) markDisarmed(until int64, by string) (armed bool) {
	was := s.DisarmedUntil
	s.DisarmedUntil, s.DisarmedBy = until, by
	switch {
	case until != 0:
		if was == 0 {
			s.letMovesFinish()
		}
		s.log(0, platform.LevelWarning, nil, "Disarmed until %s: rgmanager does nothing about failures (%s)",
			time.Unix(until, 0).UTC().Format(time.RFC3339), by)
	case was != 0:
		s.log(0, platform.LevelNotice, nil, "Armed: rgmanager looks after the services again")
		s.cause, armed = "rgmanager is armed again", true
		s.endFinishing()
		s.refreshAll()
	}
	return armed
}

// serve begins a request on a service that is not busy, and adds it to the history.
func (s *State) serve(r *Record, q pendingRequest) (res api.Result, done bool) {
	asked := s.LastDecision + 1
	s.addDecision(Decision{
		Service: r.Name, From: r.State,
		Why: "asked to " + strings.TrimPrefix(q.request.String(), "user ") + s.destination(q.request),
	})
	res, done = s.begin(r, q)
	if done && res != api.ResultOK {
		s.amendDecision(asked, ": "+res.String())
	}
	return res, done
}

// destination returns " to NODE" or " on NODE" if a request names a node, and otherwise "".
func (s *State) destination(q ServiceRequest) string {
	_, node := q.Subject()
	if node == 0 {
		return ""
	}
	switch q.(type) {
	case Relocate, Migrate:
		return " to " + s.NodeName(node)
	}
	return " on " + s.NodeName(node)
}

// begin passes a request to the function for its type.
func (s *State) begin(r *Record, q pendingRequest) (res api.Result, done bool) {
	switch q.request.(type) {
	case Freeze:
		return s.serveFreeze(r, true), true
	case Unfreeze:
		return s.serveFreeze(r, false), true
	case Refresh:
		s.refresh(r)
		return api.ResultOK, true
	}
	switch promote, isPromote := q.request.(Promote); {
	case s.LeftAlone(r) || s.DisarmedUntil != 0:
		return api.ResultFrozen, true
	case s.Unmanaged(r) && isPromote:
		return s.acceptPromoted(r, promote), true
	case s.Unmanaged(r) && q.request != (Disable{r.Name}): // with that, a person takes an undecided service over
		return api.ResultFrozen, true
	}
	if _, moves := q.request.(Relocate); q.from.Node != 0 && (r.Owner == 0 || moves) {
		r.forgive() // a person may have repaired it
		r.fencings = nil
	}
	switch req := q.request.(type) {
	case Enable:
		return s.serveEnable(r, q.from, req)
	case Start:
		if r.State == api.ServiceDisabled {
			return api.ResultFail, true
		}
		return s.serveEnable(r, q.from, Enable(req))
	case Disable:
		return s.serveDisable(r, q)
	case Stop:
		return s.serveStop(r, q)
	case Restart:
		return s.serveRestart(r, q.from, req)
	case Relocate:
		return s.serveRelocate(r, q.from, req)
	case Migrate:
		return s.serveMigrate(r, q.from, req)
	case Convalesce:
		return s.serveConvalesce(r, q)
	case Promote:
		return s.servePromote(r, q.from, req)
	}
	return api.ResultInvalid, true
}

// serveFreeze freezes or unfreezes a service.
func (s *State) serveFreeze(r *Record, freeze bool) api.Result {
	if r.State != api.ServiceStopped && r.State != api.ServiceStarted && r.State != api.ServiceDisabled {
		return api.ResultAgain
	}
	s.recordSetting(SettingFrozen, r.Name, freeze)
	s.setFrozen(r, freeze)
	if !freeze && r.State == api.ServiceStopped {
		r.resting = false
		s.startIfPossible(r)
	}
	return api.ResultOK
}

// setFrozen sets or clears api.FlagFrozen. A thaw is followed by a refresh.
func (s *State) setFrozen(r *Record, freeze bool) {
	if !freeze && r.frozen() {
		s.refresh(r)
	}
	s.update(r, func() { r.Flags = withFlag(r.Flags, api.FlagFrozen, freeze) })
}

func (s *State) serveRestart(r *Record, from requester, q Restart) (api.Result, bool) {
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
		r.serving = pendingRequest{from, q}
		s.stop(r, AfterStopRestart, api.ServiceStopping)
		return 0, false
	case api.ServiceStopped, api.ServiceRecovering, api.ServiceRecoverable:
		return s.serveEnable(r, from, Enable{q.Service, q.Node, q.ByDomain})
	}
	return api.ResultFail, true
}

func (s *State) serveConvalesce(r *Record, q pendingRequest) (api.Result, bool) {
	switch {
	case r.State == api.ServiceStarting, r.State == api.ServiceStopping, r.State == api.ServiceRecovering,
		r.State == api.ServiceMigrating, r.State == api.ServiceRecoverable:
		return api.ResultAgain, true
	case r.State != api.ServiceStarted:
		return api.ResultInvalid, true
	case r.Flags&api.FlagPartial == 0:
		return api.ResultAlreadyRunning, true
	}
	r.serving = q
	s.repair(r, RepairAll)
	return 0, false
}

func (s *State) serveEnable(r *Record, from requester, q Enable) (api.Result, bool) {
	switch {
	case r.State == api.ServiceFailed:
		s.log(from.Node, platform.LevelErr, r, "#43: Service %s has failed; can not start.", r.Name)
		return api.ResultFail, true
	case r.Lack.Retried:
		return s.serveConvalesce(r, pendingRequest{from, q})
	case r.State == api.ServiceMigrating || r.State.Running() || r.State == api.ServiceStopping ||
		r.State == api.ServiceChecking:
		s.recordSetting(SettingDisabled, r.Name, false) // a node that is away may have saved otherwise
		return api.ResultAlreadyRunning, true
	case s.Locked:
		return api.ResultAgain, true
	case s.MayRunUnseen(r):
		return api.ResultFencePending, true
	case !s.DependencyMet(r):
		return api.ResultDepend, true
	case s.formerSelf(r) != nil:
		return api.ResultAgain, true
	case s.PolicyOf(r).CopyOf != "":
		return s.enableCopy(r, pendingRequest{from, q}, q.Node)
	}
	return s.enable(r, from, q)
}

// enable starts a service on the node that a request prefers, or else on the best one.
func (s *State) enable(r *Record, from requester, q Enable) (api.Result, bool) {
	r.resetAttempt()
	target := q.Node
	if p := s.PolicyOf(r); target == 0 && !q.ByDomain && len(p.Roles)+len(p.Prefer)+len(p.PreferAtStart) == 0 {
		target = from.Node
	}
	if q.Node == 0 && s.unready(r, target) { // Nobody has asked for that node.
		target = 0
	}
	placement := s.Place(r, target)
	if target != 0 {
		switch placement.Refusal(target) {
		case scheduler.NotInDomain:
			return api.ResultFail, true
		case scheduler.NotMember, scheduler.NotQuorate, scheduler.NodeLeaving:
			if q.Node != 0 {
				return api.ResultNoNode, true
			}
		}
	}
	if placement.Node == 0 {
		return s.enableWithoutNode(r, pendingRequest{from, q}, placement)
	}
	s.recordSetting(SettingDisabled, r.Name, false)
	r.serving = pendingRequest{from, q}
	s.start(r, placement.Node, "enable was asked for", placement.Candidates)
	return 0, false
}

// enableWithoutNode makes room for a service that no node may run, or refuses the request.
func (s *State) enableWithoutNode(r *Record, q pendingRequest, placement scheduler.Placement) (api.Result, bool) {
	makingRoom := s.displace(r)
	if makingRoom {
		s.recordSetting(SettingDisabled, r.Name, false)
		s.update(r, func() { r.State = api.ServiceStopped })
		r.serving = q
		return 0, false
	}
	if slices.ContainsFunc(placement.Candidates, scheduler.Candidate.Occupied) {
		return api.ResultNotExclusive, true
	}
	if s.PolicyOf(r).Synchronous() != "" { // status then says which data it waits for
		s.recordSetting(SettingDisabled, r.Name, false)
		s.update(r, func() { r.State = api.ServiceStopped })
		r.resting = false
	}
	return api.ResultNotRunnable, true
}

func (s *State) serveStop(r *Record, q pendingRequest) (api.Result, bool) {
	switch r.State {
	case api.ServiceStopped, api.ServiceRecovering, api.ServiceRecoverable:
		r.RetryAt, r.resting = 0, s.relations.inUse
		s.update(r, func() { r.State = api.ServiceStopped })
		return api.ResultOK, true
	case api.ServiceDisabled, api.ServiceUninitialized:
		return api.ResultOK, true
	case api.ServiceFailed:
		return api.ResultFail, true
	}
	r.resetAttempt()
	r.serving = q
	s.stop(r, AfterStopStay, api.ServiceStopping)
	return 0, false
}

func (s *State) serveDisable(r *Record, q pendingRequest) (api.Result, bool) {
	s.recordSetting(SettingDisabled, r.Name, true)
	switch r.State {
	case api.ServiceStopped, api.ServiceRecovering, api.ServiceRecoverable:
		r.RetryAt = 0
		s.update(r, func() { r.State = api.ServiceDisabled })
		s.log(q.from.Node, platform.LevelNotice, r, "Service %s is disabled", r.Name)
		return api.ResultOK, true
	case api.ServiceDisabled, api.ServiceUninitialized:
		s.log(q.from.Node, platform.LevelNotice, r, "Disabling disabled service %s", r.Name)
		if r.StopFailedOn == 0 {
			return api.ResultOK, true
		}
	case api.ServiceFailed:
		s.log(q.from.Node, platform.LevelDebug, r, "Stopping failed service %s", r.Name)
	}
	r.resetAttempt()
	r.serving = q
	if r.State == api.ServiceFailed || r.State == api.ServiceDisabled {
		s.retryFailedStop(r)
	} else {
		s.stop(r, AfterStopDisable, api.ServiceStopping)
	}
	return 0, false
}

// retryFailedStop asks the node on which a stop has failed to try again. The service is disabled either way.
func (s *State) retryFailedStop(r *Record) {
	n := s.Node(r.StopFailedOn)
	r.retriesFailedStop = true
	s.update(r, func() { r.Owner = r.StopFailedOn })
	if !n.Alive() {
		// Nobody can be asked to stop it, so the person takes the risk.
		r.AfterStop = AfterStopDisable
		s.stopDone(r, false)
		return
	}
	r.OwnerInstance = n.Instance
	s.stop(r, AfterStopDisable, api.ServiceStopping)
}

func (s *State) serveRelocate(r *Record, from requester, q Relocate) (api.Result, bool) {
	switch {
	case r.State == api.ServiceDisabled || r.State == api.ServiceUninitialized || s.PolicyOf(r).CopyOf != "":
		return api.ResultInvalid, true
	case r.State == api.ServiceFailed:
		return api.ResultFail, true
	case s.Locked:
		return api.ResultAgain, true
	case r.State != api.ServiceStarted:
		return s.serveEnable(r, from, Enable{Service: q.Service, Node: q.Node, ByDomain: q.Node == 0})
	case q.Node == r.Owner:
		// Where it is to be, it is: a stop would only cost an outage.
		return api.ResultOK, true
	}
	target := q.Node
	if target != 0 {
		refusal := s.refusal(r, target)
		switch refusal {
		case scheduler.ExclusiveThere, scheduler.NotEmpty, scheduler.ConditionFalse, scheduler.NotEligible,
			scheduler.NoRoom:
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
	r.serving = pendingRequest{from, q}
	r.Target, r.origin = target, r.Owner
	s.stop(r, AfterStopRelocate, api.ServiceStopping)
	return 0, false
}

// restartable returns api.ResultOK if a node could start a service again after a request has stopped it, and otherwise
// why none could.
func (s *State) restartable(r *Record, q ServiceRequest) api.Result {
	if !s.DependencyMet(r) {
		return api.ResultDepend
	}
	if next, _ := s.NextOwner(q, nil); next == 0 {
		return api.ResultRestored
	}
	return api.ResultOK
}

func (s *State) serveMigrate(r *Record, from requester, q Migrate) (api.Result, bool) {
	n := s.Node(q.Node)
	switch {
	case !s.PolicyOf(r).Migratory || n == nil:
		return api.ResultInvalid, true
	case !s.usable(n):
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
	r.serving = pendingRequest{from, q}
	return 0, false
}

// NextOwner returns the node that would start a service after a request has stopped it, or 0. The nodes in not are
// left out. stops is false for a request that would stop nothing now.
func (s *State) NextOwner(q ServiceRequest, not []cluster.NodeID) (next cluster.NodeID, stops bool) {
	name, target := q.Subject()
	r := s.Records[name]
	if r == nil || !s.movable(r) {
		return 0, false
	}
	switch q.(type) {
	case Failback:
		if !s.shouldFailBack(r, target) {
			return 0, false
		}
		return target, true
	case Restart:
		if s.mayRestartOn(r, r.Owner) {
			return r.Owner, true
		}
		target = 0
	case Relocate:
		if target == r.Owner {
			return 0, false
		}
	default:
		return 0, false
	}
	return s.placeAfterStop(r, not, target, outlook{switchover: true}), true
}

// movable reports whether a service is running and a request may stop it now.
func (s *State) movable(r *Record) bool {
	return r.State == api.ServiceStarted && r.Task == NoTask && !r.Removed && !s.Unmanaged(r) &&
		!s.viewPending && !s.Locked &&
		!s.OwnerLost(r)
}

// cause describes a request as the cause of what follows.
func (from requester) cause(q Request) string {
	if from.Node == 0 {
		return fmt.Sprintf("request %s", q)
	}
	return fmt.Sprintf("request %s from node %d", q, from.Node)
}
