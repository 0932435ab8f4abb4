package executor

import (
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// engineView is what the cluster engine has reported to this node.
type engineView struct {
	view    cluster.View     // of the group
	gone    []cluster.Change // why members left the group, newest last
	members []cluster.NodeID // of the cluster, as of ring
	ring    uint64
	since   map[cluster.NodeID]time.Time // when each member was first seen
	quorum  cluster.Quorum
	lost    bool // the engine ended or stopped answering
}

// setMembers records a new membership of the cluster.
func (e *engineView) setMembers(m cluster.Membership, now time.Time) {
	e.members, e.ring = m.Members, m.Ring.Seq
	for _, id := range m.Members {
		if _, ok := e.since[id]; !ok {
			e.since[id] = now
		}
	}
	maps.DeleteFunc(e.since, func(id cluster.NodeID, _ time.Time) bool { return !slices.Contains(m.Members, id) })
}

// noteLeft remembers why the last 64 members left the group.
func (e *engineView) noteLeft(left []cluster.Change) {
	for _, g := range left {
		e.gone = append(remove(e.gone, g), g)
	}
	e.gone = e.gone[max(0, len(e.gone)-64):]
}

// engineEvent takes an event of the cluster engine.
func (c *Core) engineEvent(ev cluster.Event) {
	switch ev := ev.(type) {
	case cluster.Membership:
		c.engine.setMembers(ev, c.now)
		for _, id := range ev.Members {
			if c.obsolete(c.safeNodes[id]) {
				delete(c.safeNodes, id)
			}
		}
		return
	case cluster.Lost:
		c.engineLost()
		return
	case cluster.Quorum:
		c.quorumChanged(ev)
		return // passQuorumToReplica passes it on to the replica
	case cluster.View:
		c.engine.noteLeft(ev.Left)
	}
	if !c.engine.lost {
		send, err := c.rep.Step(ev)
		if err != nil {
			c.log(platform.LevelErr, "", "%v", err)
		}
		for _, b := range send {
			c.do(Send{Payload: b})
		}
	}
}

// quorate reports whether this node has quorum in the ring of the last view.
func (c *Core) quorate() bool {
	return c.engine.quorum.Quorate && c.engine.quorum.Ring.Seq >= c.engine.view.Ring.Seq && !c.engine.lost
}

// sendView says what this node sees of the group, unless the state has it.
func (c *Core) sendView() {
	if c.engine.quorum.Ring.Seq < c.engine.view.Ring.Seq || !c.engine.view.Has(c.self) {
		return
	}
	q := c.quorate()
	same := c.st.Ring == c.engine.view.Ring.Seq
	if me := c.me(); me == nil || me.Quorate != q {
		same = false
	}
	for _, n := range c.st.Nodes {
		same = same && n.Member == c.engine.view.Has(n.Process())
	}
	for _, m := range c.engine.view.Members {
		if n := c.st.Node(m.Node); n == nil || n.Instance != m.Instance {
			same = false
		}
	}
	if same {
		return
	}
	m := state.ViewMsg{Ring: c.engine.view.Ring.Seq, Quorate: q, Members: c.engine.view.Members}
	for _, g := range c.engine.gone {
		if !c.engine.view.Has(g.Member) {
			m.Gone = append(m.Gone, g)
		}
	}
	c.broadcast(m)
}

// obsolete reports whether a node that was off has come back since. A report from a
// ring that this node has not seen yet is not obsolete.
func (c *Core) obsolete(s NodeSafe) bool {
	return !s.Left && s.Ring <= c.engine.ring && slices.Contains(c.engine.members, s.Node)
}

// sendSafeNodes says which nodes are off.
func (c *Core) sendSafeNodes() {
	for _, n := range c.st.Nodes {
		s, ok := c.safeNodes[n.ID]
		if !ok || c.st.Ring != c.engine.view.Ring.Seq {
			continue
		}
		backAgain := !s.Left && slices.Contains(c.engine.members, n.ID)
		m := state.SafeMsg{Node: n.ID, Ring: s.Ring, Left: s.Left}
		if !backAgain && c.st.AcceptsSafe(m) {
			c.broadcast(m)
		}
	}
}
