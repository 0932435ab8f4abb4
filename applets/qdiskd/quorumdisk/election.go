package quorumdisk

import "time"

// This file elects the master of the quorum disk. The nodes talk only through the Message in their heartbeats:
//  1. While there is no master, the running node with the best rank (rank.go) writes MessageBid.
//  2. Each other node answers with MessageAck, which names the bidder and the Sequence of its bid. A node outside of
//     the bidder's membership first takes back the disk's votes.
//  3. The bidder becomes the master when its bid has stood for MasterWait cycles, and all live nodes have accepted.
//
// A node takes part only while the score of its heuristics is high enough. It is called fit then.
//
// A "ring" is one membership of the cluster, and TKO is the number of heartbeats that a node may miss. A node's
// "standing" is the part of its rank that prefers the side that had quorum last. A "lease" lets a node keep its role
// and its votes through a pause of the storage (pause.go).
//
// c.own is the block that this node writes to the disk in each cycle. For another node, p.block is what that node has
// written, and p.state is what this node has concluded from its heartbeats. The states are ordered: None, Evicted,
// Initializing, Running, Master, Exiting. c.withdraw takes back the disk's votes that this node has cast in corosync.

// election is what a node remembers of the choice of a master.
type election struct {
	// cyclesUntilBid counts down the cycles before this node may bid.
	cyclesUntilBid int
	// bidAge is how many cycles this node's bid has been on the disk.
	bidAge int
	// master is the lowest master that the last cycle found, or 0.
	master int
	// masterCount is how many masters it found. Nobody votes while it is above 1.
	masterCount int
	// downgraded is true once this node's score has fallen below the minimum.
	downgraded bool
	// unfitCycles counts the cycles in a row in which its score was too low, and that of another node was not.
	unfitCycles int
	// quorate and weight are those of the last Quorum and Weight events.
	quorate bool
	weight  int
}

// setMessage puts a message on the disk with the next heartbeat.
func (c *Core) setMessage(m Message) {
	c.own.Message = m
	c.own.Sequence++
}

// checkScore compares the score with the minimum, and reports whether the daemon
// must end.
func (c *Core) checkScore() bool {
	needed := c.neededScore()
	if c.score < needed {
		if c.own.State >= StateRunning {
			c.logf(Notice, "Score insufficient for master operation (%d/%d; required=%d); downgrading",
				c.score, c.maxScore, needed)
			c.own.State, c.own.MasterMask, c.election.downgraded = StateNone, 0, true
			c.setMessage(MessageNone)
			c.withdraw()
		}
		return c.rebootIfUnfit()
	}
	c.election.unfitCycles = 0
	c.own.Online = c.own.Online.With(c.cfg.Node)
	switch {
	case c.own.State == StateNone:
		c.logf(Notice, "Score sufficient for master operation (%d/%d; required=%d); upgrading",
			c.score, c.maxScore, needed)
		c.own.State, c.election.cyclesUntilBid = StateRunning, c.cfg.UpgradeWait
		c.setMessage(MessageNone)
	case c.own.State == StateRunning && c.election.cyclesUntilBid > 0:
		c.election.cyclesUntilBid--
	}
	return false
}

// rebootIfUnfit runs a cycle with too low a score, and reports whether the node reboots. That helps only if another
// node is fit to take over. If the heuristics fail everywhere, the fault is not that of a node.
func (c *Core) rebootIfUnfit() bool {
	c.election.unfitCycles++
	if !c.anyPeerIsRunning() || c.inMaintenance() {
		c.election.unfitCycles = 0
	}
	if !c.cfg.Reboot || !c.election.downgraded {
		return false
	}
	if time.Duration(c.election.unfitCycles)*c.cfg.Interval <= c.cfg.RebootDelay {
		return false
	}
	c.reboot("the score is too low")
	return true
}

// findMasters sets election.master and election.masterCount. The index of c.peers is the node id.
func (c *Core) findMasters() {
	c.election.master, c.election.masterCount = 0, 0
	for id := range c.peers {
		p := &c.peers[id]
		master := p.isMaster(c.cfg.TKO)
		deadMaster := p.block.State == StateMaster && !master
		switch {
		case id == c.cfg.Node:
			master = c.own.State == StateMaster
		case deadMaster && p.misses <= c.cfg.TKO+1: // Later cycles do not repeat the line.
			c.logf(Debug, "Node %d is marked master, but is dead.", id)
		}
		if master {
			c.election.masterCount++
			if c.election.master == 0 {
				c.election.master = id
			}
		}
	}
}

// elect does this cycle's part of the election.
func (c *Core) elect() {
	c.findMasters()
	me, diskLost := c.cfg.Node, c.Unreachable()
	lostDiskAsMaster := c.own.State == StateMaster && diskLost
	switch {
	case c.own.State == StateMaster && c.election.master != me: // Of two masters, the lower node id stays.
		c.logf(Warning, "Master conflict: abdicating")
		c.abdicate()
	case lostDiskAsMaster && !c.leaseHolds():
		// The others may have evicted this node meanwhile, and elected another master.
		c.logf(Critical, "The quorum disk was unreachable for too long: abdicating")
		c.abdicate()
		c.election.master = 0
	}
	if c.own.State == StateExiting {
		c.awaitSuccessor()
		return
	}
	switch {
	case c.election.master != 0:
		if c.election.master != me && c.own.Message != MessageNone {
			c.own.Argument = 0
			c.setMessage(MessageNone)
		}
	case c.own.State == StateRunning && !diskLost:
		c.runForMaster()
	}
	c.noteNewMaster()
	c.advanceHandover()
	c.own.MasterMask = 0
	if c.own.State == StateMaster {
		// These nodes may cast the disk's votes: those that are up on the disk and in the master's ring.
		c.own.MasterMask = (c.own.Online & c.members).With(me)
		c.logAbsentMembers()
	}
}

// logAbsentMembers names the members of the cluster that do not use the disk. They have quorum only with the votes of
// nodes.
func (c *Core) logAbsentMembers() {
	for _, id := range c.members.IDs() {
		if id == c.cfg.Node || id > MaxNodes {
			continue
		}
		p := &c.peers[id]
		mayBeStarting := p.block.State >= StateInitializing && p.misses <= c.cfg.TKO
		if p.isUp() || mayBeStarting {
			continue
		}
		// note limits how often the line is repeated, for each node separately.
		if again, due := c.faults.note(c.now.Mono, faultOfAbsent+id, "absent"); due {
			c.logf(Info, "node %d is up but not running qdiskd%s", id, again)
		}
	}
}

// abdicate gives up the role of the master and the disk's votes. The node may bid again after UpgradeWait cycles.
func (c *Core) abdicate() {
	c.own.State, c.own.MasterMask, c.election.cyclesUntilBid = StateRunning, 0, c.cfg.UpgradeWait
	c.setMessage(MessageNone)
	c.withdraw()
}

// runForMaster runs a cycle without a master: the node with the best rank bids, and the others accept.
func (c *Core) runForMaster() {
	// owner is a node outside of this ring that lately had a higher standing. While there is one, this node does not
	// bid, so that the side of the owner has time to elect the master.
	bidder, owner := c.betterBidder(), c.reservedFor()
	mayBid := c.own.Message != MessageBid && c.election.cyclesUntilBid == 0
	switch {
	case owner != 0 && bidder == 0:
		if _, due := c.faults.note(c.now.Mono, faultOfBid, "reserved"); due {
			c.logf(Notice, "Not bidding for master until node %d, which had quorum last, has been silent for %s",
				owner, seconds(time.Duration(c.cfg.reservedCycles())*c.cfg.Interval))
		}
		c.own.Message, c.own.Argument = MessageNone, 0
	case c.own.Message == MessageBid && bidder == 0:
		c.countAcks()
	case mayBid && c.best(c.candidates()) == c.cfg.Node:
		c.logf(Debug, "Making bid for master")
		c.own.Argument, c.election.bidAge = 0, 0
		c.setMessage(MessageBid)
	case bidder != 0:
		if !c.members.Has(bidder) {
			// The bidder's side of the split will get the disk's votes. This node must give them up before its
			// MessageAck is on the disk, or both sides could have quorum.
			c.withdraw()
		}
		c.own.Message, c.own.Argument, c.own.Sequence = MessageAck, uint32(bidder), c.peers[bidder].block.Sequence
	case c.own.Message == MessageAck:
		c.own.Message, c.own.Argument = MessageNone, 0
	}
}

// betterBidder returns the best node that wants to be master and comes before this one, or 0.
func (c *Core) betterBidder() int {
	nodes := MaskOf(c.cfg.Node)
	for id := range c.peers {
		p := &c.peers[id]
		alive := p.state >= StateRunning && p.misses <= c.cfg.TKO
		if alive && p.block.Message == MessageBid {
			nodes = nodes.With(id)
		}
	}
	if best := c.best(nodes); best != c.cfg.Node {
		return best
	}
	return 0
}

// countAcks makes this node the master once all nodes that count have accepted its bid.
func (c *Core) countAcks() {
	c.election.bidAge++
	accepted := c.election.bidAge >= c.cfg.MasterWait
	for id := range c.peers {
		p := &c.peers[id]
		if !p.countsInElection(c.cfg.TKO) || c.startsBelow(p) {
			continue // The node is gone, or is still initializing with a lower standing and so casts no vote.
		}
		answer := p.block.Message
		aboutThisBid := p.block.Argument == uint32(c.cfg.Node) && p.block.Sequence == c.own.Sequence
		if !aboutThisBid || p.state < StateRunning {
			answer = MessageNone
		}
		if answer == MessageNack { // The format has this refusal, although our qdiskd never sends it.
			c.own.Message, c.own.Argument = MessageNone, 0
			return
		}
		accepted = accepted && answer == MessageAck
	}
	if accepted {
		c.logf(Info, "Assuming master role")
		c.own.State, c.own.Message, c.own.Argument = StateMaster, MessageNone, 0
		c.election.master, c.election.masterCount = c.cfg.Node, 1
	}
}

// lingerCycles is how long a former master stays after it has given up its slot. The
// others must have read that, and know the successor, before its node leaves the ring:
// otherwise they hold their votes back. Our choice: a cycle for each of the two, and one to spare.
const lingerCycles = 3

// awaitSuccessor runs a cycle of a master that is stopping. The wait ends when handoverCyclesLeft reaches 0, which
// happens at once if there is a new master, or no other node.
func (c *Core) awaitSuccessor() {
	c.own.MasterMask = 0
	others := false
	for id := range c.peers {
		p := &c.peers[id]
		if p.state == StateMaster && p.block.State == StateMaster {
			c.logf(Debug, "New master elected: %d", id)
			c.handoverCyclesLeft, c.lingerCyclesLeft = 0, lingerCycles
			return
		}
		others = others || p.state >= StateRunning
	}
	if !others {
		c.logf(Debug, "No other nodes are active. Exiting")
		c.handoverCyclesLeft = 0
		return
	}
	c.handoverCyclesLeft--
}
