// This file tracks the two memberships that fenced gets from the cluster engine, corosync. A "ring" is one membership
// of the cluster's nodes, and its Seq grows with each change. A "view" lists the fence daemons that are in their
// process group, and names the ring that it belongs to. The link is this daemon's connection to that group, and its
// replica has the latest view.

package fencing

import (
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// engineView is what the cluster engine has reported to this node.
type engineView struct {
	members cluster.Membership
	quorum  cluster.Quorum
	// joinedRing holds, for each node, the ring in which it last became a member of the cluster.
	joinedRing map[cluster.NodeID]uint64
	// joinedAt holds when that was, by the clock runTime, which stands still while this process is paused.
	joinedAt map[cluster.NodeID]time.Time
	// justGainedQuorum says that the last change of the members has brought quorum.
	justGainedQuorum bool
	// awaitedViewRing is a ring that has lost a node with a daemon in the group. The engine reports the group's view
	// of that ring separately, and nothing is decided until that view has come: see ringsAgree.
	awaitedViewRing uint64
	// processedRing is the newest ring whose consequences are in the state.
	processedRing uint64
}

// quorate reports whether this node has quorum in the present ring.
func (e *engineView) quorate() bool { return e.quorum.Quorate && e.quorum.Ring == e.members.Ring }

// quorumChanged records a report of the quorum. A gain of quorum usually means that nodes are joining. But a ring that
// has only lost nodes can regain it through late votes, such as those of a quorum disk after the failure of its
// master. That does not count as justGainedQuorum.
func (e *engineView) quorumChanged(ev cluster.Quorum) {
	sameRing := ev.Ring == e.quorum.Ring && ev.Ring == e.members.Ring
	lateVotes := sameRing && len(e.members.Left) > 0 && len(e.members.Joined) == 0
	e.justGainedQuorum = ev.Quorate && !e.quorum.Quorate && !lateVotes
	e.quorum = ev
}

// has reports whether a node is a member of the cluster.
func (e *engineView) has(id cluster.NodeID) bool { return slices.Contains(e.members.Members, id) }

// membersChanged records a new membership of the cluster.
func (lk *link) membersChanged(ev cluster.Membership) {
	for _, id := range ev.Left {
		lk.log(slog.LevelDebug, "cluster node %d removed seq %d", id, ev.Ring.Seq)
		if v := lk.replica.View(); v.Ring.Seq < ev.Ring.Seq && hasNode(v, id) {
			lk.engine.awaitedViewRing = ev.Ring.Seq
		}
	}
	for _, id := range ev.Members {
		// The nodes that were members before this daemon started may be missing from ev.Joined.
		if lk.engine.joinedRing[id] == 0 || slices.Contains(ev.Joined, id) {
			lk.engine.joinedRing[id], lk.engine.joinedAt[id] = ev.Ring.Seq, lk.runTime()
		}
	}
	for _, id := range ev.Joined {
		lk.log(slog.LevelDebug, "cluster node %d added seq %d", id, ev.Ring.Seq)
	}
	lk.engine.members = ev
	lk.revision++ // The daemon's status may have changed.
}

// ringsAgree reports whether the engine's members and the group's view are about the same ring. The engine may
// deliver either one first. So the view must not be ahead of the members, must not be behind a ring that has lost a
// daemon, and must list no node that has left. It may be behind a ring that has not changed the group.
func (lk *link) ringsAgree() bool {
	v := lk.replica.View()
	return v.Ring.Seq <= lk.engine.members.Ring.Seq && v.Ring.Seq >= lk.engine.awaitedViewRing &&
		!slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return !lk.engine.has(m.Node) })
}

func hasNode(v cluster.View, id cluster.NodeID) bool {
	return slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return m.Node == id })
}
