package state

import (
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Apply changes the state by a message of the member from, which has arrived in view. It returns the message; what is
// left to do is in TakeEffects. Bytes that cannot be decoded change nothing, and give an error as in Decode.
func (s *State) Apply(from cluster.Member, view cluster.View, b []byte) (Message, error) {
	s.out.SoleAffected, s.out.Resigned, s.out.NoneAffected = nil, nil, false
	m, stamp, err := s.Decode(b)
	if errors.Is(err, ErrMessage) && len(b) > 3 {
		return nil, fmt.Errorf("message %d of node %d: %w", b[3], from.Node, err)
	}
	if err != nil {
		return nil, err
	}
	s.now, s.from, s.agentReason = stamp.At, from, ""
	s.viewPending = slices.ContainsFunc(s.Nodes, func(n *Node) bool { return n.Member && !view.Has(n.Process()) })
	s.dispatch(m, view)
	s.out.NoneAffected = s.out.NoneAffected && s.settled && len(s.news) == 0
	if !s.out.NoneAffected {
		s.settle()
	}
	return m, nil
}

// dispatch passes a message to the function for its type.
func (s *State) dispatch(m Message, view cluster.View) {
	switch m := m.(type) {
	case ViewMsg:
		s.applyView(m, view)
	case JoinMsg:
		s.applyJoin(m)
	case ConfigMsg:
		s.applyConfig(m.Policy)
	case ConfigLoadedMsg:
		s.applyConfigLoaded(m)
	case SafeMsg:
		s.applySafe(m)
	case AssumeIdleMsg:
		s.applyAssumeIdle(m.Node)
	case ReportMsg:
		if m.Kind == ReportProbed {
			s.applyProbed(m)
		} else {
			s.applyReport(m)
		}
	case RequestMsg:
		from := requester{s.from, m.ID}
		s.cause = from.cause(m.Request)
		if why := s.AdoptionRefusal(m.Request); why != "" {
			s.reply(from, Reply{Result: api.ResultAgain, Reason: why})
			return
		}
		s.request(from, m.Request)
	case LeavingMsg:
		s.applyLeaving()
	case ReleaseMsg:
		s.applyRelease(m)
	case RetryMsg:
		s.applyRetry()
	case PingMsg:
		s.applyPing(view)
	case HeirMsg:
		s.applyHeir(m)
	case HeartbeatMsg:
		s.out.NoneAffected = true
	case ValidatedMsg:
		s.applyValidated(m)
	case PairMsg:
		s.applyPair(m)
	case HoldingMsg:
		s.applyHolding(m)
	case HealthMsg:
		s.applyHealth(m)
	case Readiness:
		s.applyReadiness(m)
	}
}

// applyConfig takes over a newer configuration.
func (s *State) applyConfig(p *Policy) {
	if p.Version < s.Policy.Version || p.Version == s.Policy.Version && len(s.Policy.Nodes) > 0 {
		return
	}
	before := s.Policy
	s.setPolicy(p)
	s.cause = fmt.Sprintf("configuration %d", p.Version)
	s.forgetData()
	for _, x := range p.Nodes {
		s.ensureNode(x.ID).Name = x.Name
		if was := before.node(x.ID).Name; was != "" && was != x.Name && s.Version >= RolesVersion {
			s.renameSettings(was, x.Name)
		}
	}
	for _, n := range s.Nodes {
		// A node that nobody has seen yet went, if at all, before this ring.
		if !n.Member && n.GoneRing == 0 {
			n.GoneRing, n.GoneReason = s.Ring, cluster.Failed
		}
	}
	for i := range p.Services {
		name := p.Services[i].Name
		r := s.Records[name]
		if r == nil {
			r = &Record{Service: Service{Name: name, State: api.ServiceStopped}}
			s.Records[name] = r
			s.order, s.loads = nil, nil
			s.out.Changes = append(s.out.Changes, ServiceChange{New: r.Service})
		}
		r.Removed = false
		if r.State == api.ServiceStopped {
			r.forgive() // the change may be the repair
		}
	}
	for _, r := range s.OrderedRecords() {
		if _, ok := s.index[r.Name]; !ok {
			r.Removed = true
		}
	}
	s.forgetRemoved()
	s.mergeSettings(nil) // a service that was left out for a fault may be back
	for _, n := range s.Nodes {
		// Nobody will ever fence a node that was removed, and a removal is refused while it may run something.
		if !n.ServicesKnown && s.isRemoved(n) {
			s.markIdle(n.ID, "node "+n.Name+" is removed")
		}
	}
}

// isRemoved reports whether a node has left both the group and the configuration, and owns nothing.
func (s *State) isRemoved(n *Node) bool {
	configured := slices.ContainsFunc(s.Policy.Nodes, func(x policyNode) bool { return x.ID == n.ID })
	return !configured && len(s.Policy.Nodes) > 0 && !n.Member && !s.IsOwnerOrHeir(n.ID)
}

// applyConfigLoaded notes which configuration a member uses now, and gives it services if it is the right one.
func (s *State) applyConfigLoaded(m ConfigLoadedMsg) {
	n := s.Node(s.from.Node)
	if !n.Alive() || n.Instance != s.from.Instance {
		return
	}
	n.ConfigVersion, n.ConfigSum = m.Version, m.Sum
	if s.usable(n) {
		s.cause = fmt.Sprintf("configuration %d on %s", m.Version, n.Name)
		s.placeServices(n.ID, mayTakeServices)
	}
}

// applyValidated records in the history why a node has refused a service.
func (s *State) applyValidated(m ValidatedMsg) {
	if r := s.Records[m.Service]; r != nil && !m.OK {
		s.cause = "it was asked before the service is stopped"
		s.addDecision(Decision{
			Service: r.Name, From: r.State, Why: s.NodeName(s.from.Node) + " cannot run it: " + OneLine(m.Reason),
		})
	}
}

// applyRetry considers the services whose RetryAt or MoveAt has come.
func (s *State) applyRetry() {
	s.releaseDue()
	s.cause = "retry"
	s.retryRefreshes(false)
	for _, r := range s.OrderedRecords() {
		if r.RetryAt != 0 && r.RetryAt <= s.now && r.State == api.ServiceStopped && r.Task == NoTask {
			s.startIfPossible(r)
			if r.RetryAt <= s.now {
				r.RetryAt = 0
			}
		}
		if r.RetryAt != 0 && r.RetryAt <= s.now && r.Lack.Retried && r.Task == NoTask {
			s.retrySubtrees(r)
		}
		if r.MoveAt != 0 && r.MoveAt <= s.now && r.State == api.ServiceStarted && r.Task == NoTask {
			s.moveIfSteady(r)
		}
	}
}

// applyReport takes the report of an owner. It ignores those of other processes and of earlier epochs.
func (s *State) applyReport(m ReportMsg) {
	r := s.Records[m.Service]
	if r == nil || r.Owner != s.from.Node || r.OwnerInstance != s.from.Instance || r.Epoch != m.Epoch {
		return // of what is over
	}
	if s.isolated(r) {
		s.out.SoleAffected = r
	}
	if text := OneLine(m.Reason); (!m.OK || m.Lack.Retried) && text != "" {
		r.FailureReason, s.agentReason = s.NodeName(r.Owner)+": "+text, ": "+text
	}
	switch {
	case m.Code == CodeFence && s.fencingHelps(r, m):
		s.fenceOwner(r)
	case m.Kind == ReportDone && m.Code == CodeStays && r.Task == TaskStop && s.PolicyOf(r).Synchronous() != "":
		s.stay(r)
	case m.Kind == ReportDone:
		s.taskDone(r, m)
	case r.State == api.ServiceStarted:
		s.applyObservation(r, m)
	}
}

// applyObservation takes what the owner has noticed about a started service.
func (s *State) applyObservation(r *Record, m ReportMsg) {
	switch m.Kind {
	case ReportCheckFailed:
		if r.Task == NoTask && !s.Unmanaged(r) {
			s.checkFailed(r, m)
		}
	case ReportPartial:
		if s.Version < RolesVersion {
			s.update(r, func() { r.Flags |= api.FlagPartial })
		} else if r.Task == NoTask {
			s.lackChanged(r, m.Lack)
		}
	case ReportHeld:
		s.held(r)
	case ReportChanged:
		if r.Task == NoTask && !s.Unmanaged(r) {
			s.cause = "its configuration changed"
			s.stop(r, AfterStopEvaluate, api.ServiceStopping)
		}
	}
}
