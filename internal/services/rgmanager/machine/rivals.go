//go:build linux

package machine

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/rivals"
)

const (
	// answersLimit is how long the answers of the nodes are waited for. Our choice: a person waits for them.
	answersLimit = 4 * time.Second
	// inspectLimit bounds an inspection of this machine. Our choice: that of an agent's question to systemd.
	inspectLimit = 10 * time.Second
	// inspectEvery is the pause after an inspection. Our choice: each asks systemd about every unit.
	inspectEvery = time.Minute
	// inspectAfterFinding is the pause after one that has found something. Our choice: a passing
	// finding must not cause an alert.
	inspectAfterFinding = 10 * time.Second
)

// surveys are the questions for rivals (package rivals) that are under way. They belong to the loop.
type surveys struct {
	lastID uint64                          // the ID of this node's last question
	asked  map[uint64]chan executor.Survey // this node's questions
	// waiting are the questions that the next inspection answers.
	waiting []executor.Survey
	// due asks for an inspection although no question waits.
	due bool
	// inspecting says that an inspection is under way. Only one is at a time.
	inspecting bool
	// stopTimer cancels the next periodic inspection. It is nil before the first.
	stopTimer func()
}

// rivals asks all nodes, and returns what each one has found.
func (m *machine) rivals(r *http.Request) (any, error) {
	out := []api.Rivals{}
	var nodes []cluster.NodeID
	var answers chan executor.Survey
	var id uint64
	err := m.whenManaging(r.Context(), func() error {
		if m.Resources() == nil || len(rivals.Claims(m.Resources(), "")) == 0 {
			return nil
		}
		nodes = m.Core().Surveyed()
		m.surveys.lastID++
		id, answers = m.surveys.lastID, make(chan executor.Survey, len(m.d.Conf().Nodes)+len(nodes))
		m.surveys.asked[id] = answers
		m.Step(executor.Survey{Asker: m.Self(), ID: id})
		return nil
	})
	if err != nil {
		return nil, err
	}
	defer m.d.Loop.Post(func() { delete(m.surveys.asked, id) })
	for _, n := range nodes {
		text := fmt.Sprintf("%s did not say within %v whether anything starts resources outside the cluster",
			m.nodeName(n), answersLimit)
		silent := api.Finding{Verdict: api.SeverityUnknown, Text: text, Node: m.nodeName(n)}
		out = append(out, api.Rivals{Local: n == m.Self().Node, Findings: []api.Finding{silent}})
	}
	timeout, stop := m.d.Env.Clock.After(answersLimit)
	defer stop()
	for left := len(nodes); left > 0; {
		select {
		case a := <-answers:
			if i := slices.Index(nodes, a.From); i >= 0 {
				out[i].Findings, left = slices.Clone(a.Findings), left-1
				for k := range a.Findings {
					out[i].Findings[k].Node = m.nodeName(a.From)
				}
			}
		case <-timeout:
			return out, nil
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	return out, nil
}

// onSurvey takes a question to this node, or an answer to one of its own.
func (m *machine) onSurvey(s executor.Survey) {
	if s.From == 0 {
		m.surveys.waiting = append(m.surveys.waiting, s)
		m.inspect()
		return
	}
	select {
	case m.surveys.asked[s.ID] <- s:
	default: // it comes too late
	}
}

// scheduleInspection examines this machine without a question, so that luci, the metrics and the alerts know of
// rivals.
func (m *machine) scheduleInspection() {
	m.surveys.due = true
	m.inspect()
}

// inspect examines this machine for the questions that wait, and for the node's report.
func (m *machine) inspect() {
	if m.surveys.inspecting || len(m.surveys.waiting) == 0 && !m.surveys.due {
		return
	}
	questions := m.surveys.waiting
	m.surveys.waiting, m.surveys.due, m.surveys.inspecting = nil, false, true
	if m.surveys.stopTimer != nil {
		m.surveys.stopTimer()
	}
	var claims []rivals.Claim
	if m.Resources() != nil {
		claims = rivals.Claims(m.Resources(), m.Name())
	}
	node := rivals.ThisNode(m.d.Env, m.Name())
	go func() {
		ctx, cancel := context.WithTimeout(m.ctx, inspectLimit)
		defer cancel()
		var found []api.Finding
		if len(claims) > 0 {
			found = node.Inspect(ctx, claims)
		}
		if err := daemon.NoteRivals(m.d.Env.FS, found); err != nil {
			m.d.Debugf("note what starts resources outside the cluster: %v", err)
		}
		m.d.Loop.Post(func() {
			for _, q := range questions {
				q.From, q.Findings = m.Self().Node, found
				m.Step(q)
			}
			pause := inspectEvery
			if len(found) > 0 {
				pause = inspectAfterFinding
			}
			m.surveys.inspecting, m.surveys.stopTimer = false, m.d.Loop.After(pause, m.scheduleInspection)
			m.inspect()
		})
	}()
}
