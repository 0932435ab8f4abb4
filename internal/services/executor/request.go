package executor

import (
	"fmt"
	"slices"
	"strings"
	"time"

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
func (s *state) route(q queued) (res Result, over bool) {
	switch q.Kind {
	case Lock, Unlock:
		s.setLocked(q.Kind == Lock)
		return OK, true
	case AssumeIdleRequest:
		return s.assumeIdle(q), true
	case NodeStandby, NodeActive:
		return s.setStandby(q.Target, q.Kind == NodeStandby), true
	case Disarm, Arm:
		s.setDisarmed(q.Until, q.Service)
		return OK, true
	case QueryLock:
		if s.locked {
			return Yes, true
		}
		return No, true
	}
	return s.routeToService(q)
}

// routeToService is route for a request about one service.
func (s *state) routeToService(q queued) (res Result, over bool) {
	r := s.records[q.Service]
	switch {
	case r == nil || r.Removed:
		return NoService, true
	case s.behind:
		return Again, true
	case s.ownerLost(r):
		return FencePending, true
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
func (r *record) enqueue(q queued) (res Result, over bool) {
	start := q.Kind == Enable || q.Kind == StartRequest || q.Kind == Relocate
	switch {
	case r.Kind == Relocate && start:
		return Deadlock, true
	case len(r.Queue) >= maxQueue:
		return Again, true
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
func (s *state) assumeIdle(q queued) Result {
	if n := s.node(q.Target); n == nil || n.Member || n.Known && !s.isHeir(n.ID) {
		return Invalid
	}
	who := q.Service
	if who == "" {
		who = "somebody"
	}
	s.log(0, LevelWarning, nil, "%s on %s says that %s runs no services",
		who, s.nodeName(q.From.Node), s.nodeName(q.Target))
	s.assume(q.Target, who+" says that "+s.nodeName(q.Target)+" runs no services")
	return OK
}

// setStandby takes a node out of service, or back.
func (s *state) setStandby(id cluster.NodeID, on bool) Result {
	n := s.node(id)
	if n == nil {
		return NoNode
	}
	s.choose(choiceStandby, n.Name, on)
	if s.markStandby(n, on) {
		s.evaluate(id, true)
	}
	return OK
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
func (s *state) serve(r *record, q queued) (res Result, over bool) {
	asked := s.nextDec + 1
	s.decide(Decision{
		Service: r.Name, From: r.State,
		Why: "asked to " + strings.TrimPrefix(q.Kind.word(), "user ") + s.where(q.Request),
	})
	res, over = s.begin(r, q)
	if over && res != OK {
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

func (s *state) begin(r *record, q queued) (res Result, over bool) {
	frozen := s.frozen(r)
	switch q.Kind {
	case Freeze, Unfreeze:
		return s.serveFreeze(r, q)
	case Enable, StartRequest:
		return s.serveEnable(r, q)
	}
	if frozen {
		return IsFrozen, true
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
	return Invalid, true
}

func (s *state) serveFreeze(r *record, q queued) (Result, bool) {
	switch r.State {
	case Stopped, Started, Disabled:
	default:
		return Again, true
	}
	s.choose(choiceFrozen, r.Name, q.Kind == Freeze)
	s.set(r, func() {
		if q.Kind == Freeze {
			r.Flags |= Frozen
		} else {
			r.Flags &^= Frozen
		}
	})
	if q.Kind == Unfreeze && r.State == Stopped {
		s.consider(r)
	}
	return OK, true
}

func (s *state) serveRestart(r *record, q queued) (Result, bool) {
	switch r.State {
	case Started:
		// Differs from rgmanager, whose lock holds back the start alone: it
		// stops the service, answers the same, and leaves it stopped
		// (clusvcadm(8), docs/adr/0013).
		if s.locked {
			return Again, true
		}
		if res := s.restartable(r, q); res != OK {
			return res, true
		}
		r.endWalk()
		r.wait(q)
		s.stop(r, thenRestart, Stopping)
		return 0, false
	case Stopped, Recover, Error:
		q.Kind = Enable
		return s.serveEnable(r, q)
	}
	return Fail, true
}

func (s *state) serveConvalesce(r *record, q queued) (Result, bool) {
	switch {
	case r.State == Starting, r.State == Stopping, r.State == Recover, r.State == Migrating, r.State == Error:
		return Again, true
	case r.State != Started:
		return Invalid, true
	case r.Flags&Partial == 0:
		return Running, true
	}
	r.wait(q)
	s.give(r, taskConvalesce)
	return 0, false
}

func (s *state) serveEnable(r *record, q queued) (Result, bool) {
	switch {
	case s.frozen(r):
		return IsFrozen, true
	case r.State == Failed:
		s.log(q.From.Node, LevelErr, r, "#43: Service %s has failed; can not start.", r.Name)
		return Fail, true
	case r.State == Migrating || r.State.Running() || r.State == Stopping || r.State == Checking:
		s.choose(choiceDisabled, r.Name, false) // a node that is away may have saved otherwise
		return Running, true
	case r.State == Disabled && q.Kind == StartRequest:
		return Fail, true
	case s.locked:
		return Again, true
	case !r.Known && len(s.unknownNodes()) > 0:
		return FencePending, true
	case !s.canDepend(r):
		return Depend, true
	}
	return s.enable(r, q)
}

// enable starts a service on the node that a request prefers, or else on the best one.
func (s *state) enable(r *record, q queued) (Result, bool) {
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
			return Fail, true
		case scheduler.NotMember, scheduler.NotQuorate, scheduler.NodeLeaving:
			if q.Target != 0 {
				return NoNode, true
			}
		}
	}
	if best == 0 && s.policy.Central && s.pol(r).Exclusive > 0 && s.displace(r) {
		s.choose(choiceDisabled, r.Name, false)
		s.set(r, func() { r.State = Stopped })
		r.wait(q)
		return 0, false
	}
	if best == 0 {
		if slices.ContainsFunc(all, scheduler.Candidate.Occupied) {
			return NotExclusive, true
		}
		return NotRunnable, true
	}
	s.choose(choiceDisabled, r.Name, false)
	r.wait(q)
	s.start(r, best, "enable was asked for", all)
	return 0, false
}

func (s *state) serveStop(r *record, q queued) (Result, bool) {
	next := thenStopped
	if q.Kind == Disable {
		next = thenDisabled
		s.choose(choiceDisabled, r.Name, true)
	}
	switch r.State {
	case Stopped, Recover, Error:
		r.RetryAt = 0
		if next == thenStopped {
			s.set(r, func() { r.State = Stopped })
			return OK, true
		}
		s.set(r, func() { r.State = Disabled })
		s.log(q.From.Node, LevelNotice, r, "Service %s is disabled", r.Name)
		return OK, true
	case Disabled, Uninitialized:
		if next == thenDisabled {
			s.log(q.From.Node, LevelNotice, r, "Disabling disabled service %s", r.Name)
		}
		if next != thenDisabled || r.FailedOn == 0 || s.isSilent(r.FailedOn) {
			return OK, true
		}
		// Its stop failed, and is tried once more.
	case Failed:
		if next != thenDisabled {
			return Fail, true
		}
		s.log(q.From.Node, LevelDebug, r, "Stopping failed service %s", r.Name)
	}
	if r.State == Failed || r.State == Disabled {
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
		s.stop(r, thenDisabled, Stopping)
		return 0, false
	}
	r.endWalk()
	r.wait(q)
	s.stop(r, next, Stopping)
	return 0, false
}

func (s *state) stopDoneFailed(r *record) {
	r.Then = thenDisabled
	s.stopDone(r, false)
}

func (s *state) serveRelocate(r *record, q queued) (Result, bool) {
	switch {
	case r.State == Disabled || r.State == Uninitialized:
		return Invalid, true
	case r.State == Failed:
		return Fail, true
	case s.locked:
		return Again, true
	case r.State != Started:
		q.Kind, q.Best = Enable, q.Target == 0
		return s.serveEnable(r, q)
	case q.Target == r.Owner:
		// Where it is to be, it is: a stop would only cost an outage.
		return OK, true
	}
	target := q.Target
	if target != 0 {
		switch s.may(r, target) {
		case scheduler.ExclusiveThere, scheduler.NotEmpty:
			return Depend, true
		case scheduler.Fits:
		default:
			target = 0
		}
	}
	if res := s.restartable(r, q); res != OK {
		return res, true
	}
	r.endWalk()
	r.wait(q)
	r.Target, r.Origin = target, r.Owner
	s.stop(r, thenRelocate, Stopping)
	return 0, false
}

// restartable says why nobody could start a service again after a request stopped it; OK
// if somebody can. Older members find that out when it is stopped.
func (s *state) restartable(r *record, q queued) Result {
	if s.version < 2 {
		return OK
	}
	if !s.canDepend(r) {
		return Depend
	}
	if next, _ := s.successor(q.Request, nil); next == 0 {
		return Restored
	}
	return OK
}

func (s *state) serveMigrate(r *record, q queued) (Result, bool) {
	n := s.node(q.Target)
	switch {
	case !s.pol(r).Migratory || n == nil:
		return Invalid, true
	case !s.usable(n):
		return NoNode, true
	case r.Owner == n.ID && r.State == Started:
		return OK, true
	case r.State != Started:
		switch r.State {
		case Starting, Stopping, Migrating, Recover, Error:
			return Again, true
		}
		return Fail, true
	case s.may(r, n.ID) != scheduler.Fits:
		return Depend, true
	}
	s.migrate(r, n.ID)
	r.wait(q)
	return 0, false
}
