package fencing

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// NodeEvent is an action that reports what has happened to a node, for the history that people read.
// Nothing is decided by it.
type NodeEvent struct {
	Kind api.EventKind
	// Name is the name of the node.
	Name string
	// By is the name of this node, or of the voter.
	By string
	// ID is the same on all nodes that see the event.
	ID     string
	Detail string
	// Instance is that of the daemon that has joined. It is 0 for other kinds.
	Instance uint32
}

func (NodeEvent) action() {}

// reportCommand reports the joins and leaves among the transitions of a command that was sent at a time.
func (lk *link) reportCommand(transitions []transition, at time.Time) {
	for _, n := range transitions {
		if n.kind == memberJoined || n.kind == memberLeft {
			lk.reportTransition(n, fmt.Sprint(at.UnixNano()))
		}
	}
}

// reportView reports the transitions of a view. A node that was paused finds all others gone
// for a moment; they were not lost.
func (lk *link) reportView(transitions []transition, v cluster.View) {
	if lk.group.stale || lk.group.rejoining {
		return
	}
	if v.Transitional && len(v.Members) == 1 {
		return
	}
	for _, n := range transitions {
		lk.reportTransition(n, fmt.Sprint(v.Ring, "/", lk.state.ChangeSeq))
	}
}

func (lk *link) reportTransition(n transition, id string) {
	w := NodeEvent{Name: lk.nodeName(n.node), By: lk.nodeName(lk.self.Node), ID: id}
	switch n.kind {
	case memberJoined:
		lk.reportedLost = slices.DeleteFunc(lk.reportedLost, func(id cluster.NodeID) bool { return id == n.node })
		w.Kind, w.Instance = api.EventJoined, lk.state.member(n.node).Instance
	case nodeFailed:
		w.Kind = api.EventLost
		if !slices.Contains(lk.reportedLost, n.node) {
			lk.reportedLost = append(lk.reportedLost, n.node)
		}
	case daemonFailed:
		w.Kind = api.EventDaemonEnded
	case memberLeft:
		w.Kind = api.EventLeft
		if r := lk.findRecord(n.node); r != nil && r.Departure != departureLeft {
			w.Detail = "services may have been left running there"
		}
	default:
		return
	}
	lk.do(w)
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

// reportEarly reports what happens before the ring ends.
func (lk *link) reportEarly(what api.EventKind, node cluster.NodeID, by, detail string) {
	id := fmt.Sprint(lk.engine.members.Ring, "/", by, "/", detail)
	lk.do(NodeEvent{Kind: what, Name: lk.nodeName(node), By: by, ID: id, Detail: detail})
}
