package executor

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
)

// A query asks all members what they see on their hosts, for "haobox status" and
// "haobox doctor". The core only carries the question and the answers: they are not part of
// the state, and nothing is decided on them.

// Query is a question to all members, or an answer. As an Event it is sent. It then
// arrives as an Action: a question on all nodes of QueryTargets, an answer on the node that asked.
type Query state.QueryMsg

func (Query) isEvent()  {}
func (Query) isAction() {}

// QueryTargets returns the nodes that a question would reach now. This one is always among them.
func (nd *node) QueryTargets() []cluster.NodeID {
	nodes := []cluster.NodeID{nd.self.Node}
	if !nd.maySend() {
		return nodes
	}
	for _, n := range nd.st.Nodes {
		if n.Alive() && n.ID != nd.self.Node {
			nodes = append(nodes, n.ID)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// sendQuery sends a question or an answer. This node's own question, and its answer to that, go straight to its own
// daemon as an Action (do). Such an answer needs no message.
func (nd *node) sendQuery(m Query) {
	if m.Asker == nd.self {
		nd.do(m)
	}
	isQuestion := m.From == 0 // In an answer, From names the node that answers.
	forOthers := isQuestion || m.Asker != nd.self
	if forOthers && nd.maySend() {
		nd.broadcast(state.QueryMsg(m))
	}
}

// takeQuery hands a query from the group to the daemon, if it is meant for this node.
func (nd *node) takeQuery(m Query) {
	if m.From == 0 { // A question is for all but the asker, which has had it from sendQuery.
		if m.Asker != nd.self {
			nd.do(m)
		}
		return
	}
	if m.Asker == nd.self {
		nd.do(m)
	}
}
