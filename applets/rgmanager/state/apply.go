package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file is the entry of the state machine. Each message is applied in two steps: dispatch makes the changes that
// the message itself calls for, and settle then carries out their consequences for all services. A look at all
// services is expensive, so a handler may narrow it with Effects.SoleAffected or skip it with Effects.NoneAffected.
//
// The parts of the state machine share the context of the message that is being applied. Apply sets now and from, and
// a handler sets cause and agentError, which the decisions and log lines that follow then quote.
//
// An epoch numbers the tasks of a service, and a series its runs of health checks. Both let late reports be ignored.
//
// The policy is the part of cluster.conf that the members have agreed on, and a record is the state of one service. A
// task is the one piece of work that a service needs next, and a service without one is "at rest". Its Lack names the
// independent subtrees that it runs without; Lack.Retried says that one of them is to be started again. s.out collects
// the effects, which are what the nodes have to do after the message.

// Apply changes the state by a message of the member from, which has arrived in view. It returns the message; what is
// left to do is in TakeEffects. Bytes that cannot be decoded change nothing, and give an error as in Decode.
func (s *State) Apply(from cluster.Member, view cluster.View, b []byte) (Message, error) {
	s.out.SoleAffected, s.out.Resigned, s.out.NoneAffected = nil, nil, false
	m, stamp, err := s.Decode(b)
	// The byte at offset 3 is the type of the message; see Stamp.encode.
	if errors.Is(err, ErrMessage) && len(b) > 3 {
		return nil, fmt.Errorf("message %d of node %d: %w", b[3], from.Node, err)
	}
	if err != nil {
		return nil, err
	}
	s.now, s.from = stamp.At, from
	s.cause, s.agentError = record.Cause{}, ""
	// Nothing is started between the loss of a member and the ViewMsg that reports it.
	s.viewPending = slices.ContainsFunc(s.Nodes, func(n *Node) bool { return n.Member && !view.Has(n.Process()) })
	s.dispatch(s.WithPresentNames(m), view)
	if !s.settled || len(s.dirty) > 0 { // Work is left over, whatever this message has done.
		s.out.NoneAffected = false
	}
	if !s.out.NoneAffected {
		s.settle()
	}
	return m, nil
}

// dispatch passes a message to the function for its type.
func (s *State) dispatch(m Message, view cluster.View) {
	switch m := m.(type) {
	case ViewMsg:
		s.membership.applyView(m, view)
	case JoinMsg:
		s.membership.applyJoin(m)
	case ConfigMsg:
		s.applyConfig(m.Policy)
	case ConfigLoadedMsg:
		s.applyConfigLoaded(m)
	case SafeMsg:
		s.membership.applySafe(m)
	case ReportMsg:
		if m.Kind == ReportProbed {
			s.applyProbed(m)
		} else {
			s.applyReport(m)
		}
	case RequestMsg:
		from := record.Requester{Member: s.from, ID: m.ID, By: m.By, Operation: m.Operation}
		s.cause = s.causeOf(from, m.Request)
		if why := s.AdoptionRefusal(m.Request); why != "" {
			s.reply(from, Reply{Result: api.ResultAgain, Reason: why})
			return
		}
		s.isolateRequest(m.Request)
		s.requests.request(from, m.Request)
	case LeavingMsg:
		s.membership.applyLeaving()
	case ReleaseMsg:
		s.membership.applyRelease(m)
	case RetryMsg:
		s.applyRetry()
	case PingMsg:
		s.membership.applyPing(view)
	case SuccessorMsg:
		s.Successors.applySuccessor(m)
	case HeartbeatMsg, ClockMsg:
		s.out.NoneAffected = true
	case ValidateMsg:
		s.out.NoneAffected = s.Version >= isolatedMoveVersion
	case ValidatedMsg:
		s.out.NoneAffected = s.Version >= isolatedMoveVersion
		s.applyValidated(m)
	case PairMsg:
		s.Pairs.applyPair(m)
	case PositionMsg:
		s.Pairs.applyPosition(m)
	case HealthMsg:
		s.Pairs.applyHealth(m)
	case HealthCheckMsg:
		s.applyHealthCheck(m)
	case Readiness:
		s.applyReadiness(m)
	}
}

// applyConfig takes over a newer configuration.
func (s *State) applyConfig(p *Policy) {
	if p.Version < s.Policy.Version {
		return
	}
	if s.LacksFingerprints(p) {
		s.takeFingerprints(p)
	}
	if p.Version == s.Policy.Version && len(s.Policy.Nodes) > 0 {
		return // Only the empty policy of a new state gives way to one with the same version.
	}
	s.becauseOfConfig(p.Version, configApplied(p.Version))
	s.renameServices(p)
	before := s.Policy
	// The evaluator remembers the old policy, so that markConcerned can mark the services that the change concerns.
	markConcerned := s.evaluator.observeConfig()
	s.setPolicy(p)
	s.Pairs.forgetData()
	for _, x := range p.Nodes {
		s.ensureNode(x.ID).Name = x.Name
		if was := before.node(x.ID).Name; was != "" && was != x.Name {
			s.overrides.renameSettings(was, x.Name)
		}
	}
	for _, n := range s.Nodes {
		// A node that was never seen counts as having failed. It went, if at all, before this ring, so a report from
		// this ring on can prove it off.
		if !n.Member && n.GoneRing == 0 {
			n.GoneRing, n.GoneReason = s.Ring, cluster.Failed
		}
	}
	for i := range p.Services {
		name := p.Services[i].Name
		if s.Records[name] == nil {
			r := record.New(name)
			if before.Version != 0 {
				r.NoteAdded(s.event())
			}
			s.Records[name] = r
			s.order, s.loads = nil, nil // These caches lack the new record.
			s.out.Changes = append(s.out.Changes, ServiceChange{New: r.Service})
		}
	}
	for _, r := range s.OrderedRecords() {
		_, listed := s.index[r.Name]
		r.NoteListed(listed)
		if s.Records[r.FormerName] != nil {
			r.ForgetFormerName()
		}
	}
	markConcerned()
	for i := range before.Services {
		was := &before.Services[i]
		if r := s.Records[was.Name]; r != nil && s.PolicyOf(r).Health != was.Health {
			r.NoteChanged(s.event(), was.Health.Sum, s.PolicyOf(r).Health.Sum)
		}
	}
	s.overrides.forgetRemoved()
	// A service that was left out of the last policy for a fault may be back, so its settings are applied again.
	s.overrides.mergeSettings(nil)
	for _, n := range s.Nodes {
		// Nobody will ever fence a node that was removed, and a removal is refused while it may run something.
		if !n.ServicesKnown && s.isRemoved(n) {
			s.becauseOfConfig(p.Version, "node "+n.Name+" was removed")
			s.membership.markIdle(n.ID)
		}
	}
}

// applyConfigLoaded notes which configuration a member uses now, and gives it the services that wait for that.
func (s *State) applyConfigLoaded(m ConfigLoadedMsg) {
	n := s.Node(s.from.Node)
	if !n.Alive() || n.Instance != s.from.Instance {
		return
	}
	n.ConfigVersion, n.ConfigSum = m.Version, m.Sum
	if !s.usable(n) {
		return
	}
	s.becauseOfConfig(m.Version, configApplied(m.Version)+" on "+n.Name)
	s.evaluator.configLoaded()
}

// applyValidated records in the history why a node has refused a service.
func (s *State) applyValidated(m ValidatedMsg) {
	if r := s.Records[m.Service]; r != nil && !m.OK {
		s.because(api.CauseProbed, "the next node was checked before the move")
		s.addDecision(Decision{
			Service: r.Name, From: r.State, Why: s.NodeName(s.from.Node) + " cannot run it: " + OneLine(m.Reason),
		})
	}
}

// applyRetry considers the services whose RetryAt or MoveAt has come.
func (s *State) applyRetry() {
	s.Attributes.releaseDue()
	s.because(api.CauseRetry, "a retry was due")
	s.refresher.retryDueRefreshes()
	for _, r := range s.OrderedRecords() {
		if s.isDue(r.RetryAt) && r.StoppedAtRest() {
			s.lifecycle.startIfPossible(r)
			if r.RetryAt <= s.now { // The attempt has set no later time, so the service now waits for an event.
				r.CancelRetry()
			}
		}
		subtreesDue := r.Lack.Retried && s.isDue(r.RetryAt)
		if subtreesDue && r.Task == record.NoTask {
			s.lifecycle.retrySubtrees(r)
		}
		if s.isDue(r.MoveAt) && r.StartedAtRest() {
			s.evaluator.moveIfSteady(r)
		}
		if r.HealthCheck.StopRetryAt <= s.now && r.Task == record.NoTask {
			r.AllowStop()
		}
		if s.isDue(r.HealthCheck.Recovery.ReviewAt) {
			s.HealthChecks.reviewFailingCheck(r)
			s.because(api.CauseRetry, "a retry was due") // The review may have set a cause of its own.
		}
	}
}

// applyHealthCheck takes the result of a health check. It ignores those of earlier series.
func (s *State) applyHealthCheck(m HealthCheckMsg) {
	r := s.Records[m.Service]
	if r == nil || r.HealthCheck.Series != m.Series {
		return
	}
	if !s.Watched(r) || s.sender() == nil { // Its health is not being checked now, or the sender has gone.
		return
	}
	if s.isolated(r) {
		s.out.SoleAffected = r
	}
	s.HealthChecks.apply(r, m.Report)
}

// applyReport takes the report of an owner. It ignores those of other processes and of earlier epochs.
func (s *State) applyReport(m ReportMsg) {
	r := s.Records[m.Service]
	if r == nil || !r.OwnedBy(s.from) {
		return
	}
	if r.Epoch != m.Epoch {
		return // It is about a task or a check that is over.
	}
	if s.isolated(r) {
		s.out.SoleAffected = r
	}
	somethingFailed := !m.OK || m.Lack.Retried
	if text := OneLine(m.Reason); somethingFailed && text != "" {
		s.agentError = text
		r.NoteReason(s.NodeName(r.Owner) + s.agentReason())
	}
	// A storage fault cannot be a side effect of a stop for a health check, so the full recovery policy applies again.
	if m.Storage {
		r.EndDisruption()
	}
	// With CodeStays, the owner has not begun the stop: the next node did not catch up, or the check that was the
	// reason passes again. With CodeFence, it offers to be fenced after a failed stop or check.
	stopDeclined := m.Kind == ReportDone && m.Code == CodeStays
	stoppingPrimary := r.Task == record.TaskStop && s.PolicyOf(r).Synchronous() != ""
	switch {
	case m.Code == CodeFence && s.Placer.fencingHelps(r, m):
		s.lifecycle.fenceOwner(r)
	case stopDeclined && stoppingPrimary:
		s.lifecycle.stay(r)
	case stopDeclined && s.RecoveryMayBeCanceled(r):
		s.lifecycle.cancelRecovery(r)
	case m.Kind == ReportDone:
		s.lifecycle.taskDone(r, m)
	case r.State == api.ServiceStarted:
		s.applyObservation(r, m)
	}
}

// applyObservation takes what the owner has noticed about a started service.
func (s *State) applyObservation(r *Record, m ReportMsg) {
	switch m.Kind {
	case ReportCheckFailed:
		if s.mayActOn(r) {
			s.lifecycle.checkFailed(r, m)
		}
	case ReportPartial: // The subtrees that do not run are other ones than the record says.
		if r.Task == record.NoTask {
			s.lifecycle.lackChanged(r, m.Lack)
		}
	case ReportHeld: // All checks still pass, some time after the last start or repair.
		r.MarkHeld(s.event())
	case ReportChanged: // The service needs a restart for its new configuration.
		if s.mayActOn(r) {
			s.becauseOfConfig(s.Policy.Version, "its configuration changed")
			r.NoteStopForChange()
			s.lifecycle.stop(r, record.AfterStopEvaluate)
		}
	}
}

// isolatedMoveVersion is the first version of the protocol in which a validation and a failback do not settle all
// services. The members must agree on that, because what settle does also depends on the time of the message.
const isolatedMoveVersion = 10

// isolateRequest keeps settle from looking at all services if a request stops or fails back one that is isolated. A
// stop of the cluster sends one such request for each service, and so does the return of a node for each of its own.
func (s *State) isolateRequest(q Request) {
	var r *Record
	switch q := q.(type) {
	case Stop:
		r = s.Records[q.Service]
	case Failback:
		if s.Version >= isolatedMoveVersion {
			r = s.Records[q.Service]
		}
	}
	if r != nil && s.isolated(r) {
		s.out.SoleAffected = r
	}
}

// isolated reports whether a message about a service cannot affect any other one. That is true of most messages, and
// with thousands of services they must not cost a look at each.
func (s *State) isolated(r *Record) bool {
	switch {
	case !s.settled, s.Policy.Central: // Work is left over, or an event script may act on any service.
		return false
	case r.Removed, len(r.Queue) > 0, r.Refresh.Phase != record.NoRefresh: // What follows may concern others.
		return false
	}
	return !s.PolicyOf(r).hasRelations() && len(s.relations.namedBy[r.Name]) == 0
}

// settle carries out the consequences of the present state. One consequence may cause another, so it goes over the
// services in rounds, until a round changes nothing. If it reaches the limit of rounds first, settled stays false, and
// the next message continues the work.
func (s *State) settle() {
	defer func() { clear(s.dirty) }()
	defer s.lifecycle.notifier.endRecoveries()
	if s.MaintenanceUntil != 0 {
		defer s.overrides.endFinishing()
	}
	// The limit only guards against an endless loop. It grows with the services, because each may make the next dirty.
	for range 4 * (len(s.Records) + 2 + refreshRounds) {
		again := false
		// With central processing, each change of a service's state runs the event scripts, and does so only once.
		var triggered []ServiceChange
		if s.Policy.Central {
			triggered = s.out.Changes[min(s.changesSeen, len(s.out.Changes)):]
			s.changesSeen = len(s.out.Changes)
		}
		for _, c := range triggered {
			if c.Old.State == c.New.State {
				continue
			}
			changed := s.evaluator.serviceEvent(c.New)
			again = again || changed
		}
		affected := s.OrderedRecords()
		if s.out.SoleAffected != nil {
			affected = []*Record{s.out.SoleAffected}
		}
		for _, r := range affected {
			changed := s.settleService(r)
			if !changed {
				changed = s.evaluator.reconsider(r)
			}
			again = again || changed
		}
		s.settled = !again
		if s.settled {
			return
		}
	}
}

// startIsAhead reports whether a request to start a service is still in progress, although the service has no task.
// The service then waits for another one to leave a node, for its first health check, or for reserved capacity.
func (s *State) startIsAhead(r *Record) bool {
	if s.awaitsRoom(r) || r.HealthCheck.Start.Waiting {
		return true
	}
	if r.StoppedByHand || s.LeftAlone(r) {
		return false // An administrator has intervened since the request, so free capacity would not start it.
	}
	return s.Successors.needsReservedRoom(r) && s.Successors.mayGetRoom(r)
}

// settleService does the next thing that follows from the state for one service, and reports whether there was any.
func (s *State) settleService(r *Record) bool {
	if r.HealthState != api.HealthUnknown && s.Unmanaged(r) {
		r.RecheckHealth(s.event())
	}
	refreshed := s.refresher.advanceRefresh(r)
	if refreshed {
		return true
	}
	if r.Task != record.NoTask || s.OwnerLost(r) {
		return false
	}
	startEnded := s.HealthChecks.endStart(r)
	if startEnded {
		return true
	}
	if r.Serving.Request != nil && !s.startIsAhead(r) {
		s.replyToRequester(r, api.ResultAgain) // No work is left that would end with the reply.
	}
	// Each of these three acts if it has a reason to, and reports whether it did.
	if s.lifecycle.keepDisabled(r) {
		return true
	}
	if s.evaluator.stopIfUnwanted(r) {
		return true
	}
	if s.evaluator.reevaluate(r) {
		return true
	}
	mayBeRunning := r.State == api.ServiceStarted || r.State == api.ServiceFailed || s.outlivesRemoval(r)
	if r.Removed && !mayBeRunning {
		s.lifecycle.dropRecord(r)
		return true
	}
	if q, ok := r.Dequeue(); ok {
		defer s.keepCause()()
		s.cause = s.causeOf(q.From, q.Request)
		res, done := s.requests.serve(r, q)
		if done {
			s.reply(q.From, replyFor(r, res))
		}
		return true
	}
	return false
}
