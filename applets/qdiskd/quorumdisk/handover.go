package quorumdisk

import "time"

// This file moves the master's role to the node with the best rank (rank.go), which prefers the nodes that run the
// most services. That must happen before a split, because the master's side wins it. The master steps down, and an
// ordinary election follows. A ring that forms during the election would lack the disk's votes. Therefore:
//   - The members must have quorum without the disk, and all must be running on it.
//   - All must just have answered a roll call, a message through the ring. So corosync reports no failure for a token
//     timeout, which is longer than an election.
//   - A daemon that has heard that call does not stop before the new master is known.
//
// Only a master that clients cannot reach steps down without these conditions: see reach.go.
//
// A cycle is one round of reading the disk and writing this node's heartbeat. c.members are the nodes in corosync's
// ring, and c.candidates() are those that are running on the disk. Times are those of the monotonic clock.

// handoverAfter is for how many cycles another node must outrank the master. Our choice: when services move,
// the ranks of all nodes of a site take up to three cycles to follow.
const handoverAfter = 4

// handover is what a node remembers of a planned change of the master.
type handover struct {
	// dueCycles counts the cycles in a row in which this node, as the master, had a successor.
	dueCycles int
	// answers holds the nodes that have answered since its last roll call.
	answers Mask
	// busyUntil is until when a handover may be under way.
	busyUntil time.Duration
	// stopBy is when a stop that waits for the handover begins at the latest. It is 0 if none waits.
	stopBy time.Duration
}

// Successor returns the member to which the master's role is about to move, or 0.
func (c *Core) Successor() int {
	fit, master := c.candidates()&c.members, c.election.master
	if fit != c.members || c.needDisk(c.members) { // The first of the conditions above does not hold.
		return 0
	}
	best := c.best(fit)
	if c.handoverIsUnderWay() {
		return best
	}
	if fit.Has(master) && c.outranks(best, master) {
		return best
	}
	return 0
}

// handoverIsUnderWay reports whether the master has just stepped down, and the next one is not known yet.
func (c *Core) handoverIsUnderWay() bool {
	return c.election.master == 0 && c.now.Mono < c.handover.busyUntil
}

// mayStepDown reports whether this node is the master, and has current news from the disk.
func (c *Core) mayStepDown() bool { return c.own.State == StateMaster && !c.cycle.failed }

// advanceHandover runs once in each cycle. An ordinary handover has three steps:
//  1. The master counts the cycles in a row in which it has a successor.
//  2. From handoverAfter cycles on, it sends a roll call in each cycle, and forgets the earlier answers.
//  3. It steps down in the first cycle that finds the answers and the heartbeats of all members.
func (c *Core) advanceHandover() {
	h := &c.handover
	if c.handoverIsUnderWay() {
		c.expectHandover() // The election is not over, so a stop must wait longer.
	}
	if c.mayStepDown() && c.mustYield() {
		c.stepDown("Giving the master role up to node %d, because clients cannot reach this node",
			c.best(c.candidates()))
	}
	mayHandOver := c.mayStepDown() && h.stopBy == 0
	if !mayHandOver || c.Successor() == 0 {
		h.dueCycles = 0
		return
	}
	h.dueCycles++
	allAreAlive := h.answers&c.members == c.members && c.membersArePunctual()
	switch {
	case h.dueCycles > handoverAfter && allAreAlive:
		c.stepDown("Handing the master role over to node %d, whose side should win a split", c.Successor())
	case h.dueCycles >= handoverAfter:
		h.answers = 0
		c.emit(RollCall{})
	}
}

// stepDown ends this node's time as the master. The line for the log has %d for the successor.
func (c *Core) stepDown(line string, successor int) {
	c.logf(Notice, line, successor)
	c.own.State, c.election.master, c.election.masterCount = StateRunning, 0, 0
	c.expectHandover()
}

// membersArePunctual reports whether this cycle has found a new heartbeat of each member.
func (c *Core) membersArePunctual() bool {
	for id := range c.peers {
		if c.members.Has(id) && c.peers[id].misses > 0 {
			return false
		}
	}
	return true
}

// expectHandover notes that the master may change during the next few cycles, so that a stop of this daemon waits.
// lingerCycles is how long all nodes take to learn of a new master.
func (c *Core) expectHandover() { c.handover.busyUntil = c.now.Mono + (lingerCycles+1)*c.cfg.Interval }

// handoverCycles returns for how many cycles a daemon that is stopping waits for a new master. An election takes
// UpgradeWait cycles until a node may bid, and MasterWait for the bid. TKO is how many cycles a node may be silent.
func (c Config) handoverCycles() int { return 2*c.TKO + c.UpgradeWait + c.MasterWait }

// postponeStop puts a stop off while a handover may be under way, and reports whether it has done so. The first call
// sets the deadline stopBy, and the call that lets the stop go ahead clears it.
func (c *Core) postponeStop() bool {
	h := &c.handover
	if h.stopBy == 0 {
		h.stopBy = c.now.Mono + time.Duration(c.cfg.handoverCycles())*c.cfg.Interval
	}
	if c.now.Mono >= min(h.busyUntil, h.stopBy) {
		h.stopBy = 0
	}
	return h.stopBy != 0
}

// resumeStop runs with each timer, and repeats a stop that postponeStop has put off.
func (c *Core) resumeStop() {
	if c.handover.stopBy != 0 {
		c.stop()
	}
}
