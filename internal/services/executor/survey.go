package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// A survey asks all members what they see on their machines, for "haobox status" and
// "haobox doctor". The core only carries the question and the answers: they are no part of
// the state, and nothing is decided on them.

const (
	// surveyVersion is the first version of the protocol with surveys.
	surveyVersion = 3
	// maxFindings is how many findings an answer carries. Our choice: more than fit on a screen.
	maxFindings = 100
)

// Survey is a question to all members, or an answer. As an Event it is sent. It then
// arrives as an Action: a question on all nodes of Surveyed, an answer on the node that asked.
type Survey struct {
	// Asker and ID identify the question.
	Asker cluster.Member
	ID    uint64
	// From is the node that answers. It is 0 in a question.
	From     cluster.NodeID
	Findings []api.Finding
}

func (Survey) rgmEvent()  {}
func (Survey) rgmAction() {}

// maySurvey reports whether the other members can be asked.
func (c *Core) maySurvey() bool {
	return c.st.version >= surveyVersion && c.current() && !c.engine.lost && !c.shutdown.left
}

// Surveyed returns the nodes that a question would reach now. This one is always among them.
func (c *Core) Surveyed() []cluster.NodeID {
	nodes := []cluster.NodeID{c.self.Node}
	for _, n := range c.st.nodes {
		if c.maySurvey() && n.alive() && n.ID != c.self.Node {
			nodes = append(nodes, n.ID)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// survey sends a question or an answer. What is for this node needs no message.
func (c *Core) survey(m Survey) {
	if m.Asker == c.self {
		c.do(m)
	}
	if c.maySurvey() && (m.From == 0 || m.Asker != c.self) {
		c.command("", m.encode(c.stamp()))
	}
}

// surveyed hands on what has arrived for this node.
func (c *Core) surveyed(m Survey) {
	if question, own := m.From == 0, m.Asker == c.self; question != own {
		c.do(m)
	}
}

func (m Survey) encode(s stamp) []byte {
	w := newWriter(cmdSurvey, s)
	w.member(m.Asker)
	w.U64(m.ID)
	w.Node(m.From)
	findings := m.Findings[:min(len(m.Findings), maxFindings)]
	w.Count(len(findings))
	for _, f := range findings {
		w.Text(string(f.Verdict))
		w.Text(f.Text)
		w.Text(f.Fix)
	}
	return w.Bytes()
}

func decodeSurvey(r *reader) (m Survey, err error) {
	m = Survey{Asker: r.member(), ID: r.U64(), From: r.Node()}
	for range r.Count(maxFindings, 6) {
		m.Findings = append(m.Findings, api.Finding{Verdict: api.Severity(r.Text()), Text: r.Text(), Fix: r.Text()})
	}
	return m, r.End()
}
