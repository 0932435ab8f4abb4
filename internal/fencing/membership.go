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
	// joinedAt holds the runTime of those rings.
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

// quorumChanged records a report of the quorum. Votes that come late to a ring that has only lost nodes, as those of
// a quorum disk do after the failure of its master, are no sign that nodes are joining.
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
		if lk.engine.joinedRing[id] == 0 || slices.Contains(ev.Joined, id) {
			lk.engine.joinedRing[id], lk.engine.joinedAt[id] = ev.Ring.Seq, lk.runTime()
		}
	}
	for _, id := range ev.Joined {
		lk.log(slog.LevelDebug, "cluster node %d added seq %d", id, ev.Ring.Seq)
	}
	lk.engine.members = ev
	lk.revision++
}

// ringsAgree reports whether the engine's members and the group's view are about the same ring. The engine may
// deliver either one first.
func (lk *link) ringsAgree() bool {
	v := lk.replica.View()
	return v.Ring.Seq <= lk.engine.members.Ring.Seq && v.Ring.Seq >= lk.engine.awaitedViewRing &&
		!slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return !lk.engine.has(m.Node) })
}

func hasNode(v cluster.View, id cluster.NodeID) bool {
	return slices.ContainsFunc(v.Members, func(m cluster.Member) bool { return m.Node == id })
}
