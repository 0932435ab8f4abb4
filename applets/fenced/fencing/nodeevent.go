package fencing

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file turns changes of the fence domain into entries of the nodes' history. The state changes by a command (a
// message of a member) or by a view (a new list of members), and records each effect on a node as a transition. A
// voter is a source of reports that a node has failed, such as its hypervisor.

// NodeEvent is an action that reports what has happened to a node, for the history that people read.
// Nothing is decided by it.
type NodeEvent struct {
	Kind api.EventKind
	// Name is the name of the node.
	Name string
	// By names who has seen or done it: this node, or a voter.
	By string
	// ID is the same on all nodes that see the event, so it is made only of values that they share.
	ID     string
	Detail string
	// Instance is that of the daemon that has joined. It is 0 for other kinds.
	Instance uint32
}

func (NodeEvent) action() {}

// reportCommand reports the joins and leaves among the transitions of a command that was sent at sentAt.
func (lk *link) reportCommand(transitions []transition, sentAt time.Time) {
	for _, t := range transitions {
		if t.kind == memberJoined || t.kind == memberLeft {
			lk.reportTransition(t, fmt.Sprint(sentAt.UnixNano()))
		}
	}
}

// reportView reports the transitions of a view, unless it is this node that has been away and not the others.
func (lk *link) reportView(transitions []transition, v cluster.View) {
	cutOff := lk.group.stale || lk.group.rejoining
	// A node that was paused finds itself alone for a moment, until the next view brings the others back.
	aloneAfterPause := v.Transitional && len(v.Members) == 1
	if cutOff || aloneAfterPause {
		return
	}
	for _, t := range transitions {
		lk.reportTransition(t, fmt.Sprint(v.Ring, "/", lk.state.ChangeSeq))
	}
}

// reportTransition reports a join, a failure or a leave as an event with the given ID, and ignores other transitions.
// It also keeps lk.reportedLost up to date for reportReunion.
func (lk *link) reportTransition(t transition, id string) {
	event := NodeEvent{Name: lk.nodeName(t.node), By: lk.nodeName(lk.self.Node), ID: id}
	switch t.kind {
	case memberJoined:
		lk.reportedLost = slices.DeleteFunc(lk.reportedLost, func(n cluster.NodeID) bool { return n == t.node })
		event.Kind, event.Instance = api.EventJoined, lk.state.member(t.node).Instance
	case nodeFailed:
		event.Kind = api.EventLost
		if !slices.Contains(lk.reportedLost, t.node) {
			lk.reportedLost = append(lk.reportedLost, t.node)
		}
	case daemonFailed:
		event.Kind = api.EventDaemonEnded
	case memberLeft:
		event.Kind = api.EventLeft
		if r := lk.findRecord(t.node); r != nil && r.Departure != departureLeft {
			event.Detail = "services may have been left running there"
		}
	default:
		return
	}
	lk.do(event)
}

// reportReunion reports the return of the members that this daemon has reported as lost during a split. This daemon
// now has the state of their side, in which they have never left. So that state has no transition for their return.
func (lk *link) reportReunion() {
	for _, m := range lk.state.Members {
		if i := slices.Index(lk.reportedLost, m.Node); i >= 0 {
			lk.reportedLost = slices.Delete(lk.reportedLost, i, i+1)
			lk.do(NodeEvent{
				Kind: api.EventJoined, Name: lk.nodeName(m.Node), By: lk.nodeName(lk.self.Node), Instance: m.Instance,
				ID: fmt.Sprint(lk.engine.members.Ring, "/", m.Node), Detail: api.AfterSplit,
			})
		}
	}
}

// reportVote records a voter's report about a member of the domain, even if nothing is done about it.
func (lk *link) reportVote(v Vote) {
	if lk.state.member(v.Node) != nil {
		lk.reportEarly(api.EventReported, v.Node, v.Voter, cmp.Or(v.Event, string(v.Verb)))
	}
}

// reportEarly reports something about a node that corosync has not given up yet, such as a voter's report. There is no
// transition for that, so the ID is made of the current ring and the content.
func (lk *link) reportEarly(what api.EventKind, node cluster.NodeID, by, detail string) {
	id := fmt.Sprint(lk.engine.members.Ring, "/", by, "/", detail)
	lk.do(NodeEvent{Kind: what, Name: lk.nodeName(node), By: by, ID: id, Detail: detail})
}
