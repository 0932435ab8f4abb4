package executor

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
)

// This file keeps what corosync and fenced report about the nodes, and passes it on to the replicated state.
//
// A ring is one membership of corosync, and each new ring has a higher number. A view lists the rgmanagers in the
// group. A node that has left is "safe" when fenced knows that it is off, or that it has left cleanly. A node is
// "proven off" when fenced knows that it is off although corosync still counts it as a member.
//
// A report that a node is safe (NodeSafe) is of one of three kinds. Without flags, the node is off. With Left, it has
// left the fence domain cleanly. With Left and Idle, only its rgmanager has ended, with all services stopped.
//
// The engine reports the members, the view and the quorum in separate events, each with its ring. One of them may
// thus be ahead of the others, which is why the rings are compared here.

// engineView is what the cluster engine has reported to this node.
type engineView struct {
	view    cluster.View     // of the group
	gone    []cluster.Change // why members left the group, newest last
	members []cluster.NodeID // of the cluster, as of ring
	ring    uint64           // the number of the cluster's last ring, which need not be that of view
	quorum  cluster.Quorum
	lost    bool // the engine ended or stopped answering
}

// maxGone is how many departures from the group are remembered.
const maxGone = 64

// noteLeft remembers why the last maxGone members left the group.
func (e *engineView) noteLeft(left []cluster.Change) {
	for _, g := range left {
		e.gone = append(remove(e.gone, g), g)
	}
	e.gone = e.gone[max(0, len(e.gone)-maxGone):]
}

// quorate reports whether this node has quorum in the ring of the last view.
func (lk *link) quorate() bool {
	return lk.hasQuorum() && lk.engine.quorum.Ring.Seq >= lk.engine.view.Ring.Seq
}

// sendView sends this node's view of the group and its quorum, unless the state agrees with them. The state cannot ask
// corosync, so it learns of every change of the members from such a message.
func (lk *link) sendView() {
	if lk.engine.quorum.Ring.Seq < lk.engine.view.Ring.Seq || !lk.engine.view.Has(lk.self) {
		return
	}
	if lk.stateHasView() {
		return
	}
	m := state.ViewMsg{Ring: lk.engine.view.Ring.Seq, Quorate: lk.quorate(), Members: lk.engine.view.Members}
	for _, g := range lk.engine.gone {
		if !lk.engine.view.Has(g.Member) {
			m.Gone = append(m.Gone, g)
		}
	}
	lk.broadcast(m)
}

// stateHasView reports whether the state has the ring and the members of this node's view, and its quorum.
func (lk *link) stateHasView() bool {
	view, me := lk.engine.view, lk.me()
	if me == nil || me.Quorate != lk.quorate() {
		return false
	}
	for _, m := range view.Members {
		if n := lk.st.Node(m.Node); n == nil || !n.Member || n.Instance != m.Instance {
			return false
		}
	}
	members := 0
	for _, n := range lk.st.Nodes {
		if n.Member {
			members++
		}
	}
	return members == len(view.Members) && lk.st.Ring == view.Ring.Seq
}

// obsolete reports whether a node that was off has come back since. A report from a
// ring that this node has not seen yet is not obsolete.
func (lk *link) obsolete(s NodeSafe) bool {
	return !s.Left && s.Ring <= lk.engine.ring && slices.Contains(lk.engine.members, s.Node)
}

// sendSafeNodes passes fenced's reports of nodes that are off on to the group. It waits until the state has the
// present ring, and leaves out a node that has come back since.
func (lk *link) sendSafeNodes() {
	for _, n := range lk.st.Nodes {
		s, ok := lk.safeNodes[n.ID]
		if !ok || lk.st.Ring != lk.engine.view.Ring.Seq {
			continue
		}
		backAgain := !s.Left && slices.Contains(lk.engine.members, n.ID)
		m := state.SafeMsg{Node: n.ID, Ring: s.Ring, Left: s.Left, Idle: s.Idle}
		// A report that a node is idle holds only in its own ring. The state cannot test that, because it hears only
		// of the rings that change the group.
		otherRing := s.Idle && s.Ring != lk.engine.ring
		if backAgain || otherRing {
			continue
		}
		if lk.st.AcceptsSafe(m) {
			lk.broadcast(m)
		}
	}
}

// noteSafe records fenced's report that a node is off, unless the node has come back since.
func (lk *link) noteSafe(ev NodeSafe) {
	if !lk.obsolete(ev) {
		lk.safeNodes[ev.Node] = ev
	}
}

// noteProvenOff records or withdraws fenced's proof that a member of the ring is off.
func (lk *link) noteProvenOff(ev MemberProvenOff) {
	lk.offProofs[ev.Node] = ev
	if ev.Ring == 0 { // This withdraws the proof.
		delete(lk.offProofs, ev.Node)
	}
}

// setMembers records a new membership of the cluster, and forgets that the nodes in it were off.
func (lk *link) setMembers(ev cluster.Membership) {
	lk.engine.members, lk.engine.ring = ev.Members, ev.Ring.Seq
	for _, id := range ev.Members {
		if lk.obsolete(lk.safeNodes[id]) {
			delete(lk.safeNodes, id)
		}
	}
}

// hasQuorum is like quorate, but stays true between two rings, so that a status does not flicker. It is not enough
// for a start.
func (lk *link) hasQuorum() bool { return lk.engine.quorum.Quorate && !lk.engine.lost }

// away reports whether corosync has lost a node, or fenced has proven it off.
func (lk *link) away(id cluster.NodeID) bool {
	_, off := lk.offProofs[id]
	return off || !slices.Contains(lk.engine.members, id)
}

// provenOff reports whether a node is proven off in the present ring. A node that boots again makes a new ring, so a
// proof counts in its own ring only.
func (lk *link) provenOff(id cluster.NodeID) bool {
	p, ok := lk.offProofs[id]
	return ok && p.Ring == lk.engine.ring && p.Ring >= lk.engine.view.Ring.Seq
}
