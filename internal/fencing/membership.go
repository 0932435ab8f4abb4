package fencing

import (
	"log/slog"
	"slices"

	"github.com/haobox/haobox/internal/cluster"
)

// engineView is what the cluster engine has reported to this node.
type engineView struct {
	members cluster.Membership
	quorum  cluster.Quorum
	// joinedRing holds, for each node, the ring in which it last became a member of the cluster.
	joinedRing map[cluster.NodeID]uint64
	// justGainedQuorum says that the last change of the members has brought quorum.
	justGainedQuorum bool
	// awaitedViewRing is a ring in which a member of the group has failed. Nothing is decided before its view.
	awaitedViewRing uint64
	// processedRing is the newest ring whose consequences are in the state.
	processedRing uint64
}

// quorate reports whether this node has quorum in the present ring.
func (e *engineView) quorate() bool { return e.quorum.Quorate && e.quorum.Ring == e.members.Ring }

// has reports whether a node is a member of the cluster.
func (e *engineView) has(id cluster.NodeID) bool { return slices.Contains(e.members.Members, id) }

// engineEvent takes an event of the cluster engine. If corosync has ended or stays
// silent, the daemon ends, and the other nodes fence this one.
func (c *Core) engineEvent(ev cluster.Event) {
	switch ev := ev.(type) {
	case cluster.Lost:
		c.log(slog.LevelError, "cluster is down, exiting")
		if c.localMember() != nil {
			c.log(slog.LevelError, "domain abandoned")
		}
		c.exit(ev.Err)
		return
	case cluster.Membership:
		c.membersChanged(ev)
		return
	case cluster.Quorum:
		c.engine.justGainedQuorum = ev.Quorate && !c.engine.quorum.Quorate
		c.engine.quorum = ev
	}
	send, err := c.replica.Step(ev)
	if err != nil {
		c.log(slog.LevelError, "message ignored: %v", err)
	}
	if v, is := ev.(cluster.View); is && !v.Has(c.self) {
		c.exit(nil) // The daemon has left the group.
		return
	}
	for _, b := range send {
		c.actions = append(c.actions, Send{b})
	}
}

// membersChanged records a new membership of the cluster.
func (c *Core) membersChanged(ev cluster.Membership) {
	for _, id := range ev.Left {
		c.log(slog.LevelDebug, "cluster node %d removed seq %d", id, ev.Ring.Seq)
		if v := c.replica.View(); v.Ring.Seq < ev.Ring.Seq && hasNode(v, id) {
			c.engine.awaitedViewRing = ev.Ring.Seq
		}
	}
	for _, id := range ev.Members {
		if c.engine.joinedRing[id] == 0 || slices.Contains(ev.Joined, id) {
			c.engine.joinedRing[id] = ev.Ring.Seq
		}
	}
	for _, id := range ev.Joined {
		c.log(slog.LevelDebug, "cluster node %d added seq %d", id, ev.Ring.Seq)
	}
	c.engine.members = ev
	c.revision++
}

// ringsAgree reports whether the engine's members and the group's view are about the same ring. The engine may
// deliver either one first.
func (c *Core) ringsAgree() bool {
	v := c.replica.View()
	return v.Ring.Seq <= c.engine.members.Ring.Seq && v.Ring.Seq >= c.engine.awaitedViewRing &&
		!slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return !c.engine.has(m.Node) })
}

func hasNode(v cluster.View, id cluster.NodeID) bool {
	return slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return m.Node == id })
}
