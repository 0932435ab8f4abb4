package quorumdisk

import "time"

// ackState lets the other nodes know each time that this node feeds its watchdog without the disk. A node that fences
// this one counts the watchdog's timeout from the last feeding, and it cannot see such a feeding on the disk. So this
// node first informs its observers, which are the other daemons in its ring (corosync's membership) that have offered
// to answer:
//  1. This node proves through the ring that it may feed its watchdog (watchdog.go), and sends SignalAlive.
//  2. Each observer notes the time as a sign of life, and answers with SignalAck.
//  3. This node feeds the watchdog when all observers in the ring have answered.
//
// There are observers only if the nodes need every one of them for a quorum without the disk. An observer whose
// daemon does not answer is then reset by its own watchdog. That ends the quorum, and would end the feeding anyway.
type ackState struct {
	// observers are the nodes that have offered their answers in this ring.
	observers Mask
	// earlier are the observers of earlier rings. Their answers are still needed during the first cycle of this ring,
	// because they may not know of the new ring yet.
	earlier Mask
	// acked has, by node, when the latest proof began that the node has acknowledged, by this node's clock.
	acked [MaxNodes + 1]time.Duration
}

// resetObservers follows a new membership. A member may have booted without qdiskd, so all must offer again.
//
// c.victims has an entry for each node that this one might have to fence. Its needsAck says that the node waits for
// this node's answers. A member has to announce that again, too. For a node that has left, the value stays, because
// its fencing depends on it.
func (c *Core) resetObservers() {
	c.acks.earlier |= c.acks.observers
	c.acks.observers = 0
	for id := range c.victims {
		if c.members.Has(id) {
			c.victims[id].evidence.needsAck = false
		}
	}
}

// announceObservers names this node's observers, and offers this node as an observer to the others. It does so only
// while this node's guarantee (the promise that its watchdog is armed) stands. Only then is it certain that this
// daemon either sends SignalRelease or has its node reset, so that nobody waits forever for its answers.
func (c *Core) announceObservers() {
	guaranteeStands := c.guarantee.given && !c.guarantee.releasing
	if guaranteeStands && c.cfg.needsAllNodes(c.cfg.Quorum) {
		c.emit(Signal{Kind: SignalObservers, Run: c.cfg.Run, Witnesses: c.acks.observers, Ring: c.ring})
	}
}

// isAcked reports whether all observers in the ring know of a proof that began at that time.
func (c *Core) isAcked(sent time.Duration) bool {
	needed := c.acks.observers
	if sent < c.ringAt+c.cfg.Interval {
		needed |= c.acks.earlier
	}
	for _, id := range (needed & c.members).IDs() {
		if c.acks.acked[id] < sent {
			return false
		}
	}
	return true
}

// feedWhenAcked feeds the watchdog if all observers know of the proof that began at sent. Otherwise it tells them,
// and handleAckSignal feeds the watchdog after the last answer.
func (c *Core) feedWhenAcked(sent time.Duration) {
	if c.isAcked(sent) {
		c.feedByRing(sent)
	} else {
		c.emit(Signal{Kind: SignalAlive, Run: c.cfg.Run, Time: sent})
	}
}

// handleAckSignal takes a signal of another node, in both roles: a has this node's observers, and e is what this node
// has seen of the sender as its observer. Run identifies one run of a daemon, so that signals from before a restart do
// not count.
func (c *Core) handleAckSignal(ev Heard) {
	switch a, e := &c.acks, &c.victims[ev.From].evidence; {
	case ev.Kind == SignalObservers && ev.Ring == c.ring:
		// Witnesses are the observers of the sender. If this node is one, it hears of each such feeding from now on.
		if ev.Run == e.run && ev.Witnesses.Has(c.cfg.Node) {
			e.needsAck, e.aliveAt = true, c.now.Mono
		}
		// The same signal is the offer of the sender to observe this node.
		if !a.observers.Has(ev.From) {
			a.observers = a.observers.With(ev.From)
			c.announceObservers()
		}
	case ev.Kind == SignalAlive:
		e.aliveAt = c.now.Mono
		c.emit(Signal{Kind: SignalAck, Run: ev.Run, Time: ev.Time})
	case ev.Kind == SignalAck && ev.Run == c.cfg.Run: // All nodes get each answer, and this one is for this daemon.
		a.acked[ev.From] = max(a.acked[ev.From], ev.Time)
		if c.isAcked(ev.Time) && c.proofIsTimely(ev.Time) {
			c.feedByRing(ev.Time)
		}
	}
}
