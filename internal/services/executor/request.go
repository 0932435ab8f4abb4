package executor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// request serves a request, or queues it if its service is busy.
func (s *state) request(q queued) {
	if res, over := s.route(q); over {
		var owner cluster.NodeID
		if r := s.records[q.Service]; r != nil {
			owner = r.Owner
		}
		s.replies = append(s.replies, reply{to: q.From, id: q.id, result: res, owner: owner})
	}
}

// route passes a request to its handler. over reports whether the result is known.
func (s *state) route(q queued) (res api.Result, over bool) {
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
		if s.locked {
			return api.ResultYes, true
		}
		return api.ResultNo, true
	}
	return s.routeToService(q)
}

// routeToService is route for a request about one service.
func (s *state) routeToService(q queued) (res api.Result, over bool) {
	r := s.records[q.Service]
	switch {
	case r == nil || r.Removed:
		return api.ResultNoService, true
	case s.behind:
		return api.ResultAgain, true
	case s.ownerLost(r):
		return api.ResultFencePending, true
	case q.Kind == moveBetter:
		if r.Task == noTask && !s.frozen(r) && !s.locked {
			s.cause = "node " + s.nodeName(q.Target) + " can run it"
			s.considerBetter(r, q.Target, true)
		}
		return 0, false
	case r.Task != noTask:
		return r.enqueue(q)
	}
	return s.serve(r, q)
}

// enqueue makes a request wait for a busy service, or refuses it.
func (r *record) enqueue(q queued) (res api.Result, over bool) {
	start := q.Kind == Enable || q.Kind == StartRequest || q.Kind == Relocate
	switch {
	case r.Kind == Relocate && start:
		return api.ResultDeadlock, true
	case len(r.Queue) >= maxQueue:
		return api.ResultAgain, true
	}
	r.Queue = append(r.Queue, q)
	return 0, false
}

// setLocked forbids or allows the start of services.
func (s *state) setLocked(on bool) {
	if s.locked == on {
		return
	}
	s.locked = on
	if on {
		s.log(0, LevelNotice, nil, "Resource Groups Locked")
		return
	}
	s.log(0, LevelNotice, nil, "Resource Groups Unlocked")
	s.evaluate(0, true)
}

// assumeIdle takes an administrator's word that a node runs no services.
func (s *state) assumeIdle(q queued) api.Result {
	if n := s.node(q.Target); n == nil || n.Member || n.Known && !s.isHeir(n.ID) {
		return api.ResultInvalid
	}
	who := q.Service
	if who == "" {
		who = "somebody"
	}
	s.log(0, LevelWarning, nil, "%s on %s says that %s runs no services",
		who, s.nodeName(q.From.Node), s.nodeName(q.Target))
	s.assume(q.Target, who+" says that "+s.nodeName(q.Target)+" runs no services")
	return api.ResultOK
}

// setStandby takes a node out of service, or back.
func (s *state) setStandby(id cluster.NodeID, on bool) api.Result {
	n := s.node(id)
	if n == nil {
		return api.ResultNoNode
	}
	s.choose(choiceStandby, n.Name, on)
	if s.markStandby(n, on) {
		s.evaluate(id, true)
	}
	return api.ResultOK
}

// markStandby reports whether it has changed anything.
func (s *state) markStandby(n *node, on bool) bool {
	if n.Standby == on {
		return false
	}
	n.Standby = on
	if on {
		s.logNode(0, n.ID, LevelNotice, "Node %s is on standby: its services move away", n.Name)
		s.cause = "node " + n.Name + " is on standby"
	} else {
		s.logNode(0, n.ID, LevelNotice, "Node %s is no longer on standby", n.Name)
		s.cause = "node " + n.Name + " is no longer on standby"
	}
	return true
}

// setDisarmed begins or ends the time in which nothing is done about failures.
func (s *state) setDisarmed(until int64, by string) {
	armed := s.markDisarmed(until, by)
	s.choose(choiceDisarmed, "", until != 0)
	if armed {
		s.evaluate(0, true)
	}
}

// markDisarmed reports whether it has ended that time.
func (s *state) markDisarmed(until int64, by string) (armed bool) {
	was := s.disarmed
	s.disarmed, s.disarmedBy = until, by
	switch {
	case until != 0:
		s.log(0, LevelWarning, nil, "Disarmed until %s: rgmanager does nothing about failures (%s)",
			time.Unix(until, 0).UTC().Format(time.RFC3339), by)
	case was != 0:
		s.log(0, LevelNotice, nil, "Armed: rgmanager looks after the services again")
		s.cause, armed = "rgmanager is armed again", true
	}
	return armed
}

// wait makes the request wait for the outcome of what it began.
func (r *record) wait(q queued) { r.Asker, r.Ask, r.Kind = q.From, q.id, q.Kind }

// serve begins a request on a service that is not busy. over says that the
// result is known already; the history has it if nothing was done.
func (s *state) serve(r *record, q queued) (res api.Result, over bool) {
	asked := s.nextDec + 1
	s.decide(Decision{
		Service: r.Name, From: r.State,
		Why: "asked to " + strings.TrimPrefix(q.Kind.word(), "user ") + s.where(q.Request),
	})
	res, over = s.begin(r, q)
	if over && res != api.ResultOK {
		s.amend(asked, ": "+res.String())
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
func (s *state) where(q Request) string {
	switch {
	case q.Target == 0:
		return ""
	case q.Kind == Relocate || q.Kind == Migrate:
		return " to " + s.nodeName(q.Target)
	}
	return " on " + s.nodeName(q.Target)
}

func (s *state) begin(r *record, q queued) (res api.Result, over bool) {
	frozen := s.frozen(r)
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

func (s *state) serveFreeze(r *record, q queued) (api.Result, bool) {
	switch r.State {
	case api.ServiceStopped, api.ServiceStarted, api.ServiceDisabled:
	default:
		return api.ResultAgain, true
	}
	s.choose(choiceFrozen, r.Name, q.Kind == Freeze)
	s.set(r, func() {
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

func (s *state) serveRestart(r *record, q queued) (api.Result, bool) {
	switch r.State {
	case api.ServiceStarted:
		// Differs from rgmanager, whose lock holds back the start alone: it
		// stops the service, answers the same, and leaves it stopped
		// (clusvcadm(8), docs/adr/0013).
		if s.locked {
			return api.ResultAgain, true
		}
		if res := s.restartable(r, q); res != api.ResultOK {
			return res, true
		}
		r.endWalk()
		r.wait(q)
		s.stop(r, thenRestart, api.ServiceStopping)
		return 0, false
	case api.ServiceStopped, api.ServiceRecovering, api.ServiceRecoverable:
		q.Kind = Enable
		return s.serveEnable(r, q)
	}
	return api.ResultFail, true
}

func (s *state) serveConvalesce(r *record, q queued) (api.Result, bool) {
	switch {
	case r.State == api.ServiceStarting, r.State == api.ServiceStopping, r.State == api.ServiceRecovering,
		r.State == api.ServiceMigrating, r.State == api.ServiceRecoverable:
		return api.ResultAgain, true
	case r.State != api.ServiceStarted:
		return api.ResultInvalid, true
	case r.Flags&api.FlagPartial == 0:
		return api.ResultAlreadyRunning, true
	}
	r.wait(q)
	s.give(r, taskConvalesce)
	return 0, false
}

func (s *state) serveEnable(r *record, q queued) (api.Result, bool) {
	switch {
	case s.frozen(r):
		return api.ResultFrozen, true
	case r.State == api.ServiceFailed:
		s.log(q.From.Node, LevelErr, r, "#43: Service %s has failed; can not start.", r.Name)
		return api.ResultFail, true
	case r.State == api.ServiceMigrating || r.State.Running() || r.State == api.ServiceStopping ||
		r.State == api.ServiceChecking:
		s.choose(choiceDisabled, r.Name, false) // a node that is away may have saved otherwise
		return api.ResultAlreadyRunning, true
	case r.State == api.ServiceDisabled && q.Kind == StartRequest:
		return api.ResultFail, true
	case s.locked:
		return api.ResultAgain, true
	case !r.Known && len(s.unknownNodes()) > 0:
		return api.ResultFencePending, true
	case !s.canDepend(r):
		return api.ResultDepend, true
	}
	return s.enable(r, q)
}

// enable starts a service on the node that a request prefers, or else on the best one.
func (s *state) enable(r *record, q queued) (api.Result, bool) {
	r.endWalk()
	target := q.Target
	if target == 0 && !q.Best {
		target = q.From.Node
	}
	best, all := s.candidates(r, nil)
	if target != 0 && target != best {
		switch s.may(r, target) {
		case scheduler.Fits:
			best = target
		case scheduler.NotInDomain:
			return api.ResultFail, true
		case scheduler.NotMember, scheduler.NotQuorate, scheduler.NodeLeaving:
			if q.Target != 0 {
				return api.ResultNoNode, true
			}
		}
	}
	if best == 0 && s.policy.Central && s.pol(r).Exclusive > 0 && s.displace(r) {
		s.choose(choiceDisabled, r.Name, false)
		s.set(r, func() { r.State = api.ServiceStopped })
		r.wait(q)
		return 0, false
	}
	if best == 0 {
		if slices.ContainsFunc(all, scheduler.Candidate.Occupied) {
			return api.ResultNotExclusive, true
		}
		return api.ResultNotRunnable, true
	}
	s.choose(choiceDisabled, r.Name, false)
	r.wait(q)
	s.start(r, best, "enable was asked for", all)
	return 0, false
}

func (s *state) serveStop(r *record, q queued) (api.Result, bool) {
	next := thenStopped
	if q.Kind == Disable {
		next = thenDisabled
		s.choose(choiceDisabled, r.Name, true)
	}
	switch r.State {
	case api.ServiceStopped, api.ServiceRecovering, api.ServiceRecoverable:
		r.RetryAt = 0
		if next == thenStopped {
			s.set(r, func() { r.State = api.ServiceStopped })
			return api.ResultOK, true
		}
		s.set(r, func() { r.State = api.ServiceDisabled })
		s.log(q.From.Node, LevelNotice, r, "Service %s is disabled", r.Name)
		return api.ResultOK, true
	case api.ServiceDisabled, api.ServiceUninitialized:
		if next == thenDisabled {
			s.log(q.From.Node, LevelNotice, r, "Disabling disabled service %s", r.Name)
		}
		if next != thenDisabled || r.FailedOn == 0 || s.isSilent(r.FailedOn) {
			return api.ResultOK, true
		}
		// Its stop failed, and is tried once more.
	case api.ServiceFailed:
		if next != thenDisabled {
			return api.ResultFail, true
		}
		s.log(q.From.Node, LevelDebug, r, "Stopping failed service %s", r.Name)
	}
	if r.State == api.ServiceFailed || r.State == api.ServiceDisabled {
		on := s.node(r.FailedOn)
		r.endWalk()
		r.WasFailed = true
		r.wait(q)
		if !on.alive() {
			// Nobody can be asked to stop it: the person takes it on himself.
			s.set(r, func() { r.Owner = r.FailedOn })
			s.stopDoneFailed(r)
			return 0, false
		}
		s.set(r, func() { r.Owner = on.ID })
		r.Instance = on.Instance
		s.stop(r, thenDisabled, api.ServiceStopping)
		return 0, false
	}
	r.endWalk()
	r.wait(q)
	s.stop(r, next, api.ServiceStopping)
	return 0, false
}

func (s *state) stopDoneFailed(r *record) {
	r.Then = thenDisabled
	s.stopDone(r, false)
}

func (s *state) serveRelocate(r *record, q queued) (api.Result, bool) {
	switch {
	case r.State == api.ServiceDisabled || r.State == api.ServiceUninitialized:
		return api.ResultInvalid, true
	case r.State == api.ServiceFailed:
		return api.ResultFail, true
	case s.locked:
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
		switch s.may(r, target) {
		case scheduler.ExclusiveThere, scheduler.NotEmpty:
			return api.ResultDepend, true
		case scheduler.Fits:
		default:
			target = 0
		}
	}
	if res := s.restartable(r, q); res != api.ResultOK {
		return res, true
	}
	r.endWalk()
	r.wait(q)
	r.Target, r.Origin = target, r.Owner
	s.stop(r, thenRelocate, api.ServiceStopping)
	return 0, false
}

// restartable says why nobody could start a service again after a request stopped it; OK
// if somebody can. Older members find that out when it is stopped.
func (s *state) restartable(r *record, q queued) api.Result {
	if s.version < 2 {
		return api.ResultOK
	}
	if !s.canDepend(r) {
		return api.ResultDepend
	}
	if next, _ := s.successor(q.Request, nil); next == 0 {
		return api.ResultRestored
	}
	return api.ResultOK
}

func (s *state) serveMigrate(r *record, q queued) (api.Result, bool) {
	n := s.node(q.Target)
	switch {
	case !s.pol(r).Migratory || n == nil:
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
	case s.may(r, n.ID) != scheduler.Fits:
		return api.ResultDepend, true
	}
	s.migrate(r, n.ID)
	r.wait(q)
	return 0, false
}
