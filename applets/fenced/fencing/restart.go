package fencing

import (
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// A node whose fence daemon has ended is a victim until its next daemon speaks in the group. The other nodes wait
// processGrace for that. Meanwhile they ask the node's other daemons whether systemd is starting the fence daemon,
// and processGrace begins again with each "yes" (the event Starting). Otherwise a slow restart on a busy node would
// cost that node its services.
//
// A victim is a node that must be fenced, and the "ring" is corosync's membership. link holds this daemon's copy of
// the replicated state, and reporter answers questions about it for the code around Core.

const (
	// RestartPoll is how often the daemon asks the nodes of [Core.Restarting]. Our choice: several answers may be
	// lost within processGrace.
	RestartPoll = 2 * time.Second
	// RestartLimit is how long a restart may take, whatever the node says. Our choice: a daemon that cannot start in
	// that time never will, and its node can fence nobody.
	RestartLimit = 10 * time.Minute
)

// Starting is the event that a node says that its fence daemon is being started.
type Starting struct{ Node cluster.NodeID }

func (Starting) event() {}

// restartProgress is what a node has said about the restart of its fence daemon.
type restartProgress struct {
	// failureID is that of the victim. What was said about an earlier failure does not count.
	failureID uint64
	// first and last are the times of the first and the newest Starting.
	first, last time.Time
}

// awaitsDaemon reports whether only the fence daemon of a victim has ended, and a new one may still come. A node that
// has joined the ring after its failure has booted again. It is not waited for in this way, because its services are
// down meanwhile.
func (lk *link) awaitsDaemon(v *victim) bool {
	return v.Reason == api.ReasonProcess && lk.mayBeRestarting(v) && lk.engine.joinedRing[v.Node] <= v.FailRing
}

// Restarting returns the nodes for which the core needs the event Starting.
func (rr *reporter) Restarting() (ids []cluster.NodeID) {
	for i := range rr.state.Victims {
		if v := &rr.state.Victims[i]; v.Node != rr.self.Node && rr.awaitsDaemon(v) {
			ids = append(ids, v.Node)
		}
	}
	return ids
}

// noteStarting takes the event Starting.
func (lk *link) noteStarting(id cluster.NodeID) {
	v := lk.state.victim(id)
	if v == nil || !lk.awaitsDaemon(v) {
		return
	}
	p := lk.restarts[id]
	if p.failureID != v.FailureID {
		p = restartProgress{failureID: v.FailureID, first: lk.now}
		lk.log(slog.LevelInfo, "fenced on %s is being started; waiting for it, for at most %d min",
			lk.nodeName(id), RestartLimit/time.Minute)
	}
	p.last = lk.now
	lk.restarts[id] = p
}

// restartDeadline returns until when a victim may still get its new daemon, beyond the first processGrace. That grace
// begins again with each Starting of the node. It also does after the ring has stood still, because the node could
// not answer then. The result is zero for a victim that is not waited for.
func (lk *link) restartDeadline(v *victim) (deadline time.Time) {
	if !lk.awaitsDaemon(v) {
		return deadline
	}
	if p := lk.restarts[v.Node]; p.failureID == v.FailureID {
		// That is processGrace after the last Starting, but at most RestartLimit after the first.
		deadline = p.first.Add(min(p.last.Sub(p.first)+processGrace, RestartLimit))
	}
	return later(deadline, lk.stalledAt.Add(processGrace))
}

// DelaysLeave reports whether this node's leave waits for the restart of another node's fence daemon.
func (rr *reporter) DelaysLeave() bool { return rr.ready() && rr.joiner.leaveAwaits != 0 }

// JoinInFlight reports whether this node has asked to join the domain, and may become a member at any moment.
func (rr *reporter) JoinInFlight() bool { return rr.sent.join }
