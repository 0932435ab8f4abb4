package fencing

// A node whose rgmanager has ended while it was cut off cannot tell the others that its services have stopped. If it
// rejoins, no fencing tells them either. So its fence daemon passes that on.

// Idle is the event that rgmanager has ended in order on this node, with all services stopped, and has not started
// again. That was found out after the ring had begun.
type Idle struct{ Ring uint64 }

func (Idle) event() {}

// shareIdle tells the group of an Idle in the present ring.
func (lk *link) shareIdle() {
	mine, ring := lk.localMember(), lk.idleRing
	if mine == nil || ring != lk.engine.members.Ring.Seq {
		return
	}
	if ring != mine.IdleRing && ring != lk.sent.idle {
		lk.sent.idle = ring
		lk.send(command{Kind: kindIdle, IdleRing: ring})
	}
}
