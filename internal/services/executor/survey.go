package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
)

// A survey asks all members what they see on their machines, for "haobox status" and
// "haobox doctor". The core only carries the question and the answers: they are no part of
// the state, and nothing is decided on them.

// Survey is a question to all members, or an answer. As an Event it is sent. It then
// arrives as an Action: a question on all nodes of Surveyed, an answer on the node that asked.
type Survey state.SurveyMsg

func (Survey) isEvent()  {}
func (Survey) isAction() {}

// maySurvey reports whether the other members can be asked.
func (c *Core) maySurvey() bool {
	return c.current() && !c.engine.lost && !c.shutdown.left
}

// Surveyed returns the nodes that a question would reach now. This one is always among them.
func (c *Core) Surveyed() []cluster.NodeID {
	nodes := []cluster.NodeID{c.self.Node}
	for _, n := range c.st.Nodes {
		if c.maySurvey() && n.Alive() && n.ID != c.self.Node {
			nodes = append(nodes, n.ID)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// sendSurvey sends a question or an answer. What is for this node needs no message.
func (c *Core) sendSurvey(m Survey) {
	if m.Asker == c.self {
		c.do(m)
	}
	if c.maySurvey() && (m.From == 0 || m.Asker != c.self) {
		c.broadcast(state.SurveyMsg(m))
	}
}

// takeSurvey hands on what has arrived for this node.
func (c *Core) takeSurvey(m Survey) {
	if question, own := m.From == 0, m.Asker == c.self; question != own {
		c.do(m)
	}
}
