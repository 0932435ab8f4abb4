package fencing

import (
	"cmp"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// Sight is what this node has seen happen to a node.
type Sight string

// The sights. Their words are in the files of package history.
const (
	SawJoin       Sight = "joined"
	SawLeave      Sight = "left"
	SawLoss       Sight = "lost"
	SawDaemonEnd  Sight = "daemon-ended"
	SawReport     Sight = "reported"
	SawRefutation Sight = "refuted"
	SawSwitchOff  Sight = "switched-off"
)

// Witnessed is an action for the history that people read. Nothing is decided by it.
type Witnessed struct {
	What Sight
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
func (c *Core) witnessCommand(notes []note, at time.Time) {
	for _, n := range notes {
		if n.kind == noteJoined || n.kind == noteLeft {
			c.witness(n, fmt.Sprint(at.UnixNano()))
		}
	}
}

// witnessView tells of the notes of a view. A node that was paused finds all others gone
// for a moment; they were not lost.
func (c *Core) witnessView(notes []note, v cluster.View) {
	if c.sync.stale || v.Transitional && len(v.Members) == 1 {
		return
	}
	for _, n := range notes {
		c.witness(n, fmt.Sprint(v.Ring, "/", c.st.change))
	}
}

func (c *Core) witness(n note, id string) {
	w := Witnessed{Name: c.name(n.node), By: c.name(c.self.Node), ID: id}
	switch n.kind {
	case noteJoined:
		w.What, w.Instance = SawJoin, c.st.member(n.node).instance
	case noteDown:
		w.What = SawLoss
	case noteProcess:
		w.What = SawDaemonEnd
	case noteLeft:
		w.What = SawLeave
		if r := c.find(n.node); r != nil && r.fate != fateLeft {
			w.Detail = "services may have been left running there"
		}
	default:
		return
	}
	c.out = append(c.out, w)
}

// witnessVote tells of a report about a member of the domain, even if nothing is done about it.
func (c *Core) witnessVote(v Vote) {
	if c.st.member(v.Node) != nil {
		c.witnessEarly(SawReport, v.Node, v.Voter, cmp.Or(v.Event, string(v.Verb)))
	}
}

// witnessEarly tells of what happens before the ring ends.
func (c *Core) witnessEarly(what Sight, node cluster.NodeID, by, detail string) {
	id := fmt.Sprint(c.engine.members.Ring, "/", by, "/", detail)
	c.out = append(c.out, Witnessed{What: what, Name: c.name(node), By: by, ID: id, Detail: detail})
}
