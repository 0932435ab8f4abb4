package quorumdisk

// This file tells a daemon that hangs or was killed from a node that has failed or lost its disk (docs/adr/0153).
//
// When a member misses heartbeats, the others send a roll call through the ring, and each daemon answers it. If a
// call has gone round the ring, corosync on that member is working. If its daemon has not answered all the same, the
// silence says nothing about the disk. The daemon then counts as stopped, and its node is not evicted. Its votes run
// out by themselves, as they do when an eviction notice does not reach it.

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

// callRoll sends a call if a member has missed heartbeats, and has not answered since.
func (c *Core) callRoll() {
	for _, id := range c.members.IDs() {
		if p := &c.peers[id]; p.isUp() && p.misses >= callAfter && !p.answered && !p.called {
			c.emit(RollCall{})
			return
		}
	}
}

// handleRollCall takes a call of any node. It counts for the peers that still have a whole cycle to answer it.
func (c *Core) handleRollCall() {
	c.emit(Answer{})
	for id := range c.peers {
		if p := &c.peers[id]; p.misses >= callAfter && p.misses < c.cfg.TKO && c.members.Has(id) {
			p.called = true
		}
	}
}

func (c *Core) handleAnswered(id int) {
	if id >= 1 && id <= MaxNodes {
		c.peers[id].answered = true
	}
}

// spare lets a peer count as stopped that would now be declared dead, if only its daemon is silent.
func (c *Core) spare(id int) {
	p := &c.peers[id]
	if p.isUp() && p.timedOut(c.cfg.TKO) && p.called && !p.answered && c.members.Has(id) {
		c.logf(Warning, "qdiskd on node %d does not answer, but its corosync does; the node is not evicted", id)
		p.incarnation, p.heartbeats, p.heartbeatChanges, p.state = 0, 0, 0, StateNone
	}
}
