package fencing

import (
	"cmp"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Witnessed is an action for the history that people read. Nothing is decided by it.
type Witnessed struct {
	What api.EventKind
	// Name is that of the node, and By that of this node or of the voter.
	Name, By string
	// ID is the same on all nodes that see it.
	ID     string
	Detail string
	// Instance is that of the daemon that has joined, and 0 for other sights.
	Instance uint32
}

func (Witnessed) action() {}

// witnessCommand tells of the joins and leaves among the notes of a command that was sent at a time.
func (c *Core) witnessCommand(notes []transition, at time.Time) {
	for _, n := range notes {
		if n.kind == memberJoined || n.kind == memberLeft {
			c.witness(n, fmt.Sprint(at.UnixNano()))
		}
	}
}

// witnessView tells of the notes of a view. A node that was paused finds all others gone
// for a moment; they were not lost.
func (c *Core) witnessView(notes []transition, v cluster.View) {
	if c.sync.stale || v.Transitional && len(v.Members) == 1 {
		return
	}
	for _, n := range notes {
		c.witness(n, fmt.Sprint(v.Ring, "/", c.state.changeSeq))
	}
}

func (c *Core) witness(n transition, id string) {
	w := Witnessed{Name: c.nodeName(n.node), By: c.nodeName(c.self.Node), ID: id}
	switch n.kind {
	case memberJoined:
		w.What, w.Instance = api.EventJoined, c.state.member(n.node).instance
	case nodeFailed:
		w.What = api.EventLost
	case daemonFailed:
		w.What = api.EventDaemonEnded
	case memberLeft:
		w.What = api.EventLeft
		if r := c.findRecord(n.node); r != nil && r.departure != departureLeft {
			w.Detail = "services may have been left running there"
		}
	default:
		return
	}
	c.actions = append(c.actions, w)
}

// witnessVote tells of a report about a member of the domain, even if nothing is done about it.
func (c *Core) witnessVote(v Vote) {
	if c.state.member(v.Node) != nil {
		c.witnessEarly(api.EventReported, v.Node, v.Voter, cmp.Or(v.Event, string(v.Verb)))
	}
}

// witnessEarly tells of what happens before the ring ends.
func (c *Core) witnessEarly(what api.EventKind, node cluster.NodeID, by, detail string) {
	id := fmt.Sprint(c.engine.members.Ring, "/", by, "/", detail)
	c.actions = append(c.actions, Witnessed{What: what, Name: c.nodeName(node), By: by, ID: id, Detail: detail})
}
