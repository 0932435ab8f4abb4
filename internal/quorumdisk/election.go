package quorumdisk

// election is what a node remembers of the choice of a master.
type election struct {
	wait    int // cycles until it may bid
	age     int // of its bid, in cycles
	master  int // found in the last cycle, 0 for none
	masters int // how many were found
}

// say puts a message on the disk with the next heartbeat.
func (c *Core) say(m Message) {
	c.own.Message = m
	c.own.Sequence++
}

// checkScore compares the score with the minimum, and reports whether the daemon
// must end.
func (c *Core) checkScore() bool {
	needed := c.needed()
	if c.score < needed {
		if c.own.State < StateRunning {
			return false
		}
		c.logf(Notice, "Score insufficient for master operation (%d/%d; required=%d); downgrading",
			c.score, c.max, needed)
		c.own.State, c.own.MasterMask = StateNone, 0
		c.say(MessageNone)
		c.withdraw()
		if c.cfg.Reboot {
			c.reboot("the score is too low")
		}
		return c.cfg.Reboot
	}
	c.own.Online = c.own.Online.With(c.cfg.Node)
	switch {
	case c.own.State == StateNone:
		c.logf(Notice, "Score sufficient for master operation (%d/%d; required=%d); upgrading", c.score, c.max, needed)
		c.own.State, c.election.wait = StateRunning, c.cfg.UpgradeWait
		c.say(MessageNone)
	case c.own.State == StateRunning && c.election.wait > 0:
		c.election.wait--
	}
	return false
}

// find looks for masters and for the lowest node that could be one.
func (c *Core) find() (lowest int) {
	c.election.master, c.election.masters = 0, 0
	for id := range c.peers {
		p := &c.peers[id]
		runs, master := p.runs(), p.block.State == StateMaster && p.alive(c.cfg.TKO)
		switch {
		case id == c.cfg.Node:
			runs, master = c.own.State == StateRunning || c.own.State == StateMaster, c.own.State == StateMaster
		case p.block.State == StateMaster && !master && p.misses <= c.cfg.TKO+1:
			c.logf(Debug, "Node %d is marked master, but is dead.", id)
		}
		if runs && lowest == 0 {
			lowest = id
		}
		if master {
			c.election.masters++
			if c.election.master == 0 {
				c.election.master = id
			}
		}
	}
	return lowest
}

// elect is a cycle's part in the election.
func (c *Core) elect() {
	lowest, me := c.find(), c.cfg.Node
	late := c.calls.silent(c.now.Mono) >= c.cfg.limit()
	switch {
	case c.own.State == StateMaster && c.election.master != me:
		c.logf(Warning, "Master conflict: abdicating")
		c.abdicate()
	case c.own.State == StateMaster && late:
		// The others may have gone on without this node; what it knows of
		// being master is old.
		c.logf(Critical, "The quorum disk was out of reach for too long: abdicating")
		c.abdicate()
		c.election.master = 0
	}
	if c.own.State == StateExiting {
		c.succeed()
		return
	}
	switch {
	case c.election.master != 0:
		if c.election.master != me && c.own.Message != MessageNone {
			c.own.Argument = 0
			c.say(MessageNone)
		}
	case c.own.State == StateRunning && !late:
		c.stand(lowest)
	}
	c.follow()
	c.own.MasterMask = 0
	if c.own.State == StateMaster {
		c.own.MasterMask = (c.own.Online & c.members).With(me)
		c.absent()
	}
}

// absent names the members of the cluster that do not use the disk: they have
// quorum only with the votes of nodes.
func (c *Core) absent() {
	for _, id := range c.members.IDs() {
		if id == c.cfg.Node || id > MaxNodes {
			continue
		}
		if p := &c.peers[id]; p.up() || p.block.State >= StateInitializing && p.misses <= c.cfg.TKO {
			continue
		}
		if again, due := c.faults.due(c.now.Mono, faultOfAbsent+id, "absent"); due {
			c.logf(Info, "node %d is up but not running qdiskd%s", id, again)
		}
	}
}

func (c *Core) abdicate() {
	c.own.State, c.own.MasterMask, c.election.wait = StateRunning, 0, c.cfg.UpgradeWait
	c.say(MessageNone)
	c.withdraw()
}

// stand is a cycle without a master: the lowest node bids, the others accept.
func (c *Core) stand(lowest int) {
	bidder := c.bidder()
	switch {
	case c.own.Message == MessageBid && bidder == 0:
		c.bid()
	case c.own.Message != MessageBid && lowest == c.cfg.Node && c.election.wait == 0:
		c.logf(Debug, "Making bid for master")
		c.own.Argument, c.election.age = 0, 0
		c.say(MessageBid)
	case bidder != 0:
		if !c.members.Has(bidder) {
			// It will count without this side. The vote must be gone before the
			// word is on the disk.
			c.withdraw()
		}
		c.own.Message, c.own.Argument, c.own.Sequence = MessageAck, uint32(bidder), c.peers[bidder].block.Sequence
	case c.own.Message == MessageAck:
		c.own.Message, c.own.Argument = MessageNone, 0
	}
}

// bidder is the lowest node below this one that wants to be master, or 0.
func (c *Core) bidder() int {
	for id := 1; id < c.cfg.Node; id++ {
		if p := &c.peers[id]; p.state >= StateRunning && p.block.Message == MessageBid && p.misses <= c.cfg.TKO {
			return id
		}
	}
	return 0
}

// bid goes on with this node's bid: all that are alive have to accept it.
func (c *Core) bid() {
	c.election.age++
	accepted := c.election.age >= c.cfg.MasterWait
	for id := range c.peers {
		p := &c.peers[id]
		if !p.alive(c.cfg.TKO) {
			continue
		}
		answer := p.block.Message
		if p.block.Argument != uint32(c.cfg.Node) || p.block.Sequence != c.own.Sequence || p.state < StateRunning {
			answer = MessageNone // to another bid
		}
		if answer == MessageNack {
			c.own.Message, c.own.Argument = MessageNone, 0
			return
		}
		accepted = accepted && answer == MessageAck
	}
	if accepted {
		c.logf(Info, "Assuming master role")
		c.own.State, c.own.Message, c.own.Argument = StateMaster, MessageNone, 0
		c.election.master, c.election.masters = c.cfg.Node, 1
	}
}

// lingerCycles is how long a former master stays after it has given up its slot. The
// others must have read that, and know the successor, before its node leaves the ring:
// otherwise they hold their votes back. Ours: one cycle for each, and one to spare.
const lingerCycles = 3

// succeed is a cycle of a master that waits for its successor.
func (c *Core) succeed() {
	c.own.MasterMask = 0
	others := false
	for id := range c.peers {
		p := &c.peers[id]
		if p.state == StateMaster && p.block.State == StateMaster {
			c.logf(Debug, "New master elected: %d", id)
			c.exitLeft, c.linger = 0, lingerCycles
			return
		}
		others = others || p.state >= StateRunning
	}
	if !others {
		c.logf(Debug, "No other nodes are active. Exiting")
		c.exitLeft = 0
		return
	}
	c.exitLeft--
}
