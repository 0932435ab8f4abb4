package quorumdisk

// This file tells a node that has lost its disk from one that is paused, or whose daemon hangs.
//
// When a member misses heartbeats, the others send a roll call through the ring, and each daemon answers it. A member
// that answers has lost its disk. If it does not, its silence says nothing about the disk, and it is for corosync to
// decide whether the node has failed. Until then its daemon counts as stopped, and the node is not evicted. Its votes
// run out by themselves, as they do when an eviction notice does not reach it.
//
// The path to a remote disk says nothing about a node's health, so there a member is spared even if it answers.
//
// The ring is corosync's present membership, through which the daemons send messages. A peer is "spared" while it is
// silent on the disk but must not be evicted. TKO is the number of missed heartbeats that a node is allowed.

// callAfter is the number of missed heartbeats with which the calls begin. Our choice: a single miss is normal.
const callAfter = 2

type (
	// RollCall is sent to all daemons, this one included. It is an action and an event.
	RollCall struct{}
	// Answer is the action that answers a RollCall.
	Answer struct{}
	// Answered is the event for the Answer of a node. A daemon that ends by its own decision causes it too.
	Answered struct{ Node int }
)

func (RollCall) qdiskAction() {}
func (Answer) qdiskAction()   {}
func (RollCall) qdiskEvent()  {}
func (Answered) qdiskEvent()  {}

// callRoll sends a call if a member has missed heartbeats, and has not answered since. A master that clients cannot
// reach calls in each cycle, to learn whether the ring stands still.
func (c *Core) callRoll() {
	if c.own.State == StateMaster && c.own.Reach.lost() {
		c.reach.unheardCalls++
		c.emit(RollCall{})
		return
	}
	c.reach.unheardCalls = 0
	for _, id := range c.members.IDs() {
		p := &c.peers[id]
		late := p.isUp() && p.misses >= min(callAfter, c.cfg.TKO)
		if late && !p.answered {
			c.emit(RollCall{})
			return
		}
	}
}

// handleRollCall answers a call. A master also calls the roll before it hands its role over, so if there is a
// successor, this node prepares for that.
func (c *Core) handleRollCall() {
	c.reach.unheardCalls = 0
	if c.Successor() != 0 {
		c.expectHandover()
	}
	c.emit(Answer{})
}

// handleAnswered takes an answer. A daemon that was spared is running again, and gets the usual time for a heartbeat.
func (c *Core) handleAnswered(id int) {
	if !hasSlot(id) {
		return
	}
	p := &c.peers[id]
	if p.spared && !p.answered {
		p.misses = 0
	}
	p.answered = true
	c.handover.answers = c.handover.answers.With(id) // A master that wants to hand over waits for these.
}

// whySpared returns the log line that says why a silent node must not be evicted, with %d for its id, or "".
func (c *Core) whySpared(id int) string {
	switch p := &c.peers[id]; {
	case c.inMaintenance():
		return "Node %d is silent; it is not evicted in maintenance mode"
	case c.members.Has(id) && !p.answered:
		return "qdiskd on node %d does not answer; the node is not evicted while it is a member"
	case c.members.Has(id) && c.cfg.Remote:
		return "Node %d has lost its path to the remote quorum disk; it is not evicted while it is a member"
	case c.members.Has(id) && c.lostDiskWithin(c.cfg.MaxPause): // Paths do not come back at the same moment.
		return "Node %d is still without the quorum disk, which has only just returned here; it is not evicted yet"
	// A higher standing means a better claim to belong to the working part of the cluster. A node that is new, or was
	// left behind, must not evict one that was in that part.
	case p.standing > c.own.Rank.Standing:
		return "Node %d is silent; this node has not had quorum with it, and does not evict it"
	}
	return ""
}

// updateSpared keeps a silent peer from being evicted for as long as whySpared has a reason. The peer counts as
// stopped meanwhile. If the reason ends and the peer is still silent, it counts as dead after all.
func (c *Core) updateSpared(id int) {
	p := &c.peers[id]
	why := c.whySpared(id)
	wouldBeEvicted := p.isUp() && p.timedOut(c.cfg.TKO)
	stillSilent := p.spared && p.misses > c.cfg.TKO
	switch {
	case why != "" && wouldBeEvicted:
		c.logf(Warning, why, id)
		// Forget that its daemon was up. It has to prove itself with new heartbeats, like one that has just started.
		p.incarnation, p.heartbeats, p.heartbeatChanges, p.state, p.spared = 0, 0, 0, StateNone, true
	case why == "" && stillSilent:
		p.incarnation, p.state, p.spared = p.block.Incarnation, StateEvicted, false
	}
}
