package quorumdisk

import "time"

// ackState makes it visible to the others when the ring, and not the disk, feeds this node's watchdog. The node
// sends SignalAlive, and feeds when its observers have answered with SignalAck. So a fencer knows of each feeding, and
// can count the watchdog's time from the last one.
//
// It has observers only if the quorum of nodes needs all of them. One whose daemon does not answer is reset, and that
// would end the feeding anyway.
type ackState struct {
	// observers are the nodes that have offered their answers in this ring.
	observers Mask
	// earlier are those of earlier rings. They may not know of this ring during its first cycle.
	earlier Mask
	// acked has, by node, the Time of the last SignalAck.
	acked [MaxNodes + 1]time.Duration
}

// resetObservers follows a new membership. A member may have booted without qdiskd, so all must offer again.
func (c *Core) resetObservers() {
	c.acks.earlier |= c.acks.observers
	c.acks.observers = 0
	for id := range c.victims {
		if c.members.Has(id) {
			c.victims[id].evidence.needsAck = false
		}
	}
}

// announceObservers names this node's observers, and offers its own answers. It needs a guarantee, because only then
// does the daemon end with a release or with a reset.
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

// feedWhenAcked ends a proof through the ring that began at that time.
func (c *Core) feedWhenAcked(sent time.Duration) {
	if c.isAcked(sent) {
		c.feedByRing(sent)
	} else {
		c.emit(Signal{Kind: SignalAlive, Run: c.cfg.Run, Time: sent})
	}
}

// handleAckSignal takes a signal of another node.
func (c *Core) handleAckSignal(ev Heard) {
	switch a, e := &c.acks, &c.victims[ev.From].evidence; {
	case ev.Kind == SignalObservers && ev.Ring == c.ring:
		if ev.Run == e.run && ev.Witnesses.Has(c.cfg.Node) {
			e.needsAck, e.aliveAt = true, c.now.Mono
		}
		if !a.observers.Has(ev.From) {
			a.observers = a.observers.With(ev.From)
			c.announceObservers()
		}
	case ev.Kind == SignalAlive:
		e.aliveAt = c.now.Mono
		c.emit(Signal{Kind: SignalAck, Run: ev.Run, Time: ev.Time})
	case ev.Kind == SignalAck && ev.Run == c.cfg.Run:
		a.acked[ev.From] = max(a.acked[ev.From], ev.Time)
		if c.isAcked(ev.Time) && c.proofIsTimely(ev.Time) {
			c.feedByRing(ev.Time)
		}
	}
}
