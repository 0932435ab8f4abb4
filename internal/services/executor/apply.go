package executor

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// apply changes the state by a command. A message that cannot be read returns an
// error and changes nothing.
func (s *state) apply(from cluster.Member, view cluster.View, b []byte) error {
	s.only, s.beat, s.redundant = nil, nil, false
	cmd, at, r, err := open(b)
	if err != nil {
		return err
	}
	s.now, s.from, s.reason = at, from, ""
	s.behind = slices.ContainsFunc(s.nodes, func(n *node) bool {
		return n.Member && !view.Has(cluster.Member{Node: n.ID, Instance: n.Instance})
	})
	s.recordChoices()
	if n := s.sender(); n != nil && s.version >= leaseVersion {
		n.Leases = true
	}
	if err := s.dispatch(cmd, r, view); err != nil {
		return fmt.Errorf("message %d of node %d: %w", cmd, from.Node, err)
	}
	s.redundant = s.redundant && s.settled
	if !s.redundant {
		s.settle()
	}
	return nil
}

// dispatch decodes the body of a command and applies it.
func (s *state) dispatch(cmd command, r *reader, view cluster.View) error {
	switch cmd {
	case cmdView:
		return handle(r, decodeView, func(m viewMsg) { s.applyView(m, view) })
	case cmdJoin:
		return handle(r, decodeJoin, s.applyJoin)
	case cmdConfig:
		return handle(r, decodeConfig, s.applyConfig)
	case cmdHave:
		return handle(r, decodeHave, s.applyHave)
	case cmdSafe:
		return handle(r, decodeSafe, s.applySafe)
	case cmdAssume:
		return handle(r, decodeAssume, s.applyAssume)
	case cmdDone, cmdFail, cmdPartial, cmdChanged:
		return handle(r, decodeDone, func(m doneMsg) { s.applyService(cmd, m) })
	case cmdLooked:
		return handle(r, decodeDone, s.applyLooked)
	case cmdCheck, cmdChecked, cmdVouch, cmdVouched:
		return handle(r, decodeCheck, func(m checkMsg) { s.applyCheck(cmd, m) })
	case cmdRequest:
		return handle(r, decodeRequest, s.applyRequest)
	case cmdHeir:
		return handle(r, decodeHeir, s.applyHeir)
	case cmdBeat:
		return handle(r, decodeBeat, func(m beatMsg) { s.beat, s.redundant = &m, true })
	case cmdFarewell:
		return handle(r, decodeFarewell, s.applyFarewell)
	case cmdSurvey:
		return handle(r, decodeSurvey, func(m Survey) { s.surveys = append(s.surveys, m) })
	case cmdLeaving:
		return handleEmpty(r, s.applyLeaving)
	case cmdRetry:
		return handleEmpty(r, s.applyRetry)
	case cmdPing:
		r.U64() // only the sender needs the number
		return handleEmpty(r, func() { s.applyPing(view) })
	}
	return nil
}

// handle applies a message if it can be decoded.
func handle[M any](r *reader, decode func(*reader) (M, error), apply func(M)) error {
	m, err := decode(r)
	if err == nil {
		apply(m)
	}
	return err
}

// handleEmpty is handle for a command that has nothing left to decode.
func handleEmpty(r *reader, apply func()) error {
	err := r.End()
	if err == nil {
		apply()
	}
	return err
}

func (s *state) applyRequest(m requestMsg) {
	q := queued{s.from, m}
	s.cause = q.cause()
	s.request(q)
}

// applyConfig takes over a newer configuration.
func (s *state) applyConfig(p *policy) {
	if p.Version < s.policy.Version || p.Version == s.policy.Version && len(s.policy.Nodes) > 0 {
		return
	}
	s.setPolicy(p)
	s.cause = fmt.Sprintf("configuration %d", p.Version)
	for _, x := range p.Nodes {
		s.ensureNode(x.ID).Name = x.Name
	}
	for _, n := range s.nodes {
		// A node that nobody has seen yet went, if at all, before this ring.
		if !n.Member && n.GoneRing == 0 {
			n.GoneRing, n.Gone = s.ring, cluster.Failed
		}
	}
	for i := range p.Services {
		name := p.Services[i].Name
		r := s.records[name]
		if r == nil {
			r = &record{Service: Service{Name: name, State: api.ServiceStopped}}
			s.records[name] = r
			s.order = nil
			s.changes = append(s.changes, Changed{New: r.Service})
		}
		r.Removed = false
	}
	for _, r := range s.ordered() {
		if _, ok := s.index[r.Name]; !ok {
			r.Removed = true
		}
	}
	s.forgetRemoved()
	s.recall(nil) // a service that was left out for a fault may be back
}

// applyHave: a member has the configuration.
func (s *state) applyHave(m haveMsg) {
	n := s.node(s.from.Node)
	if !n.alive() || n.Instance != s.from.Instance {
		return
	}
	n.Config, n.Sum = m.config, m.sum
	if s.usable(n) {
		s.cause = fmt.Sprintf("configuration %d on %s", m.config, n.Name)
		s.evaluate(n.ID, true)
	}
}

// applyCheck: a question and its answer change nothing, but all remember why a service
// was not moved.
func (s *state) applyCheck(cmd command, m checkMsg) {
	s.checks = append(s.checks, check{s.from, cmd, m})
	if r := s.records[m.service]; r != nil && cmd == cmdChecked && !m.ok {
		s.cause = "it was asked before the service is stopped"
		s.decide(Decision{
			Service: r.Name, From: r.State, Why: s.nodeName(s.from.Node) + " cannot run it: " + Line(m.reason),
		})
	}
}

func (s *state) applyRetry() {
	s.cause = "retry"
	for _, r := range s.ordered() {
		if r.RetryAt != 0 && r.RetryAt <= s.now && r.State == api.ServiceStopped && r.Task == noTask {
			s.consider(r)
			if r.RetryAt <= s.now {
				r.RetryAt = 0
			}
		}
	}
}

// applyService takes what the owner of a service has to say of it.
func (s *state) applyService(cmd command, m doneMsg) {
	r := s.records[m.service]
	if cmd == cmdDone && r != nil {
		s.followSilent(r, m)
	}
	if r == nil || r.Owner != s.from.Node || r.Instance != s.from.Instance || r.Epoch != m.epoch {
		return // of what is over
	}
	if s.isolated(r) {
		s.only = r
	}
	if text := Line(m.reason); !m.ok && text != "" {
		r.Reason, s.reason = s.nodeName(r.Owner)+": "+text, ": "+text
	}
	if cmd == cmdDone && m.code == codeFence && s.fenceOwner(r) {
		return
	}
	if cmd == cmdDone {
		s.taskDone(r, m)
	} else if r.State == api.ServiceStarted {
		s.applyNews(r, cmd)
	}
}

// applyNews takes what the owner has noticed about a started service.
func (s *state) applyNews(r *record, cmd command) {
	switch cmd {
	case cmdFail:
		if r.Task == noTask && !s.frozen(r) {
			s.cause = "status check of " + r.Name + " failed" + s.reason
			if !s.look(r, 0) {
				s.stop(r, thenRecover, api.ServiceRecoverable)
			}
		}
	case cmdPartial:
		s.set(r, func() { r.Flags |= api.FlagPartial })
	case cmdChanged:
		if r.Task == noTask && (!s.frozen(r) || s.version < 4) {
			s.cause = "its configuration changed"
			s.stop(r, thenEvaluate, api.ServiceStopping)
		}
	}
}
