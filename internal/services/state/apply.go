package state

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Apply changes the state by a command. A message that cannot be read returns an
// error and changes nothing.
func (s *State) Apply(from cluster.Member, view cluster.View, b []byte) error {
	s.Only, s.Beat, s.Redundant = nil, nil, false
	cmd, at, r, err := Open(b)
	if err != nil {
		return err
	}
	s.now, s.from, s.agentReason = at, from, ""
	s.viewPending = slices.ContainsFunc(s.Nodes, func(n *Node) bool {
		return n.Member && !view.Has(cluster.Member{Node: n.ID, Instance: n.Instance})
	})
	s.recordChoices()
	if n := s.sender(); n != nil && s.Version >= LeaseVersion {
		n.Leases = true
	}
	if err := s.dispatch(cmd, r, view); err != nil {
		return fmt.Errorf("message %d of node %d: %w", cmd, from.Node, err)
	}
	s.Redundant = s.Redundant && s.settled
	if !s.Redundant {
		s.settle()
	}
	return nil
}

// dispatch decodes the body of a command and applies it.
func (s *State) dispatch(cmd Command, r *Reader, view cluster.View) error {
	switch cmd {
	case CmdView:
		return handle(r, decodeView, func(m ViewMsg) { s.applyView(m, view) })
	case CmdJoin:
		return handle(r, DecodeJoin, s.applyJoin)
	case CmdConfig:
		return handle(r, decodeConfig, s.applyConfig)
	case CmdConfigLoaded:
		return handle(r, decodeConfigLoaded, s.applyConfigLoaded)
	case CmdSafe:
		return handle(r, decodeSafe, s.applySafe)
	case CmdAssumeIdle:
		return handle(r, decodeAssume, s.applyAssumeIdle)
	case CmdDone, CmdFail, CmdPartial, CmdChanged:
		return handle(r, DecodeReport, func(m ReportMsg) { s.applyReport(cmd, m) })
	case CmdProbed:
		return handle(r, DecodeReport, s.applyProbed)
	case CmdValidate, CmdValidated, CmdInspect, CmdInspected:
		return handle(r, decodeCheck, func(m CheckMsg) { s.applyCheck(cmd, m) })
	case CmdRequest:
		return handle(r, DecodeRequest, s.applyRequest)
	case CmdHeir:
		return handle(r, DecodeHeir, s.applyHeir)
	case CmdHeartbeat:
		return handle(r, decodeHeartbeat, func(m HeartbeatMsg) { s.Beat, s.Redundant = &m, true })
	case cmdRelease:
		return handle(r, decodeRelease, s.applyRelease)
	case cmdSurvey:
		return handle(r, decodeSurvey, func(m SurveyMsg) { s.Surveys = append(s.Surveys, m) })
	case CmdLeaving:
		return handleEmpty(r, s.applyLeaving)
	case CmdRetry:
		return handleEmpty(r, s.applyRetry)
	case CmdPing:
		r.U64() // only the sender needs the number
		return handleEmpty(r, func() { s.applyPing(view) })
	}
	return nil
}

// handle applies a message if it can be decoded.
func handle[M any](r *Reader, decode func(*Reader) (M, error), apply func(M)) error {
	m, err := decode(r)
	if err == nil {
		apply(m)
	}
	return err
}

// handleEmpty is handle for a command that has nothing left to decode.
func handleEmpty(r *Reader, apply func()) error {
	err := r.End()
	if err == nil {
		apply()
	}
	return err
}

func (s *State) applyRequest(m RequestMsg) {
	q := queued{s.from, m}
	s.cause = q.cause()
	s.request(q)
}

// applyConfig takes over a newer configuration.
func (s *State) applyConfig(p *Policy) {
	if p.Version < s.Policy.Version || p.Version == s.Policy.Version && len(s.Policy.Nodes) > 0 {
		return
	}
	s.SetPolicy(p)
	s.cause = fmt.Sprintf("configuration %d", p.Version)
	for _, x := range p.Nodes {
		s.EnsureNode(x.ID).Name = x.Name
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
			s.Changes = append(s.Changes, ServiceChange{New: r.Service})
		}
		r.Removed = false
	}
	for _, r := range s.OrderedRecords() {
		if _, ok := s.index[r.Name]; !ok {
			r.Removed = true
		}
	}
	s.forgetRemoved()
	s.mergeSettings(nil) // a service that was left out for a fault may be back
}

// applyConfigLoaded: a member has the configuration.
func (s *State) applyConfigLoaded(m ConfigLoadedMsg) {
	n := s.Node(s.from.Node)
	if !n.Alive() || n.Instance != s.from.Instance {
		return
	}
	n.ConfigVersion, n.ConfigSum = m.Version, m.Sum
	if s.Usable(n) {
		s.cause = fmt.Sprintf("configuration %d on %s", m.Version, n.Name)
		s.evaluate(n.ID, true)
	}
}

// applyCheck: a question and its answer change nothing, but all remember why a service
// was not moved.
func (s *State) applyCheck(cmd Command, m CheckMsg) {
	s.Checks = append(s.Checks, ReceivedCheck{s.from, cmd, m})
	if r := s.Records[m.Service]; r != nil && cmd == CmdValidated && !m.OK {
		s.cause = "it was asked before the service is stopped"
		s.addDecision(Decision{
			Service: r.Name, From: r.State, Why: s.NodeName(s.from.Node) + " cannot run it: " + OneLine(m.Reason),
		})
	}
}

func (s *State) applyRetry() {
	s.cause = "retry"
	for _, r := range s.OrderedRecords() {
		if r.RetryAt != 0 && r.RetryAt <= s.now && r.State == api.ServiceStopped && r.Task == NoTask {
			s.consider(r)
			if r.RetryAt <= s.now {
				r.RetryAt = 0
			}
		}
	}
}

// applyReport takes what the owner of a service has to say of it.
func (s *State) applyReport(cmd Command, m ReportMsg) {
	r := s.Records[m.Service]
	if cmd == CmdDone && r != nil {
		s.followSilent(r, m)
	}
	if r == nil || r.Owner != s.from.Node || r.OwnerInstance != s.from.Instance || r.Epoch != m.Epoch {
		return // of what is over
	}
	if s.isolated(r) {
		s.Only = r
	}
	if text := OneLine(m.Reason); !m.OK && text != "" {
		r.FailureReason, s.agentReason = s.NodeName(r.Owner)+": "+text, ": "+text
	}
	if cmd == CmdDone && m.Code == CodeFence && s.fenceOwner(r) {
		return
	}
	if cmd == CmdDone {
		s.taskDone(r, m)
	} else if r.State == api.ServiceStarted {
		s.applyObservation(r, cmd)
	}
}

// applyObservation takes what the owner has noticed about a started service.
func (s *State) applyObservation(r *Record, cmd Command) {
	switch cmd {
	case CmdFail:
		if r.Task == NoTask && !s.Frozen(r) {
			s.cause = "status check of " + r.Name + " failed" + s.agentReason
			if !s.BeginProbes(r, 0) {
				s.Stop(r, afterStopRecover, api.ServiceRecoverable)
			}
		}
	case CmdPartial:
		s.update(r, func() { r.Flags |= api.FlagPartial })
	case CmdChanged:
		if r.Task == NoTask && (!s.Frozen(r) || s.Version < 4) {
			s.cause = "its configuration changed"
			s.Stop(r, afterStopEvaluate, api.ServiceStopping)
		}
	}
}
