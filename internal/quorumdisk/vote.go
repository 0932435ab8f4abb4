package quorumdisk

import (
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// ballot is what the cluster was last told of the votes of the disk, and since
// when they may be given.
type ballot struct {
	registered bool
	cast       bool
	ring       cluster.RingID
	at         time.Duration // of the last vote that was given
	hold       time.Duration // no vote before
	heldFor    int           // the master for which that was reckoned
}

// raiseHold makes this node wait with its vote until those of nodes that fell
// silent outside of its membership must have run out. It is reckoned for a new
// master and for a new membership: nodes that fall silent later had no vote,
// because they had not this master.
func (c *Core) raiseHold() {
	c.ballot.hold = 0
	for id := range c.peers {
		p := &c.peers[id]
		switch {
		case !p.known, c.members.Has(id), p.up():
			continue // in the same part, or it has accepted this master
		case p.block.State == StateNone:
			continue // it took its vote back before it wrote that
		}
		c.ballot.hold = max(c.ballot.hold, p.lastActive+c.cfg.VoteTimeout+c.cfg.fresh())
	}
}

// follow takes note of a new master.
func (c *Core) follow() {
	if m := c.election.master; m != 0 && m != c.ballot.heldFor {
		c.ballot.heldFor = m
		c.raiseHold()
	}
}

// entitled reports whether the device's votes belong to this node, and keep
// whether a vote that stands may go on standing although it is not renewed.
func (c *Core) entitled() (cast, keep bool) {
	if c.election.masters > 1 || c.score < c.needed() {
		return false, false
	}
	switch {
	case c.own.State == StateMaster:
		return true, true
	case c.own.State == StateExiting:
		return false, true
	case c.own.State != StateRunning || c.cfg.MasterWins:
		return false, false
	case c.election.master == 0:
		// An election in this part of the cluster takes less time than the
		// votes last, so it does not cost quorum.
		return false, true
	}
	m := &c.peers[c.election.master]
	mine := m.state == StateMaster && m.block.MasterMask.Has(c.cfg.Node) && c.members.Has(c.election.master)
	return mine, mine
}

// worth is entitled, as far as the disk answers.
func (c *Core) worth() (cast, keep bool) {
	cast, keep = c.entitled()
	switch silent := c.calls.silent(c.now.Mono); {
	case silent >= c.cfg.limit():
		return false, false
	case silent > c.cfg.fresh() || c.cycle.bad:
		return false, cast || keep
	}
	return cast, keep
}

// moment is when a vote is given.
type moment int

const (
	// beforeWrite: only to take it back.
	beforeWrite moment = iota
	// afterWrite: with the heartbeat on the disk.
	afterWrite
	// newRing: at once, because the cluster waits for it.
	newRing
)

// vote tells the cluster what the votes of the device are worth here.
func (c *Core) vote(m moment) {
	if c.phase != phaseRun || !c.ballot.registered || !c.haveRing {
		return
	}
	cast, keep := c.worth()
	if held := c.ballot.hold - c.now.Mono; cast && held > 0 {
		if c.unanswered() && held < c.cfg.SyncTimeout {
			return // a "no" would cost quorum until then; timer answers
		}
		cast = false
	}
	switch {
	case m == newRing:
		c.poll(cast)
	case cast && m == afterWrite:
		c.poll(true)
	case cast, keep && c.stands():
	case m == afterWrite || c.ballot.cast:
		c.poll(false)
	}
}

// unanswered reports whether the cluster holds its membership for this daemon.
func (c *Core) unanswered() bool { return c.haveRing && c.ballot.ring != c.ring }

// stands reports whether a vote was given and counts for another cycle: one that
// is not renewed must end before the cluster takes the device for dead.
func (c *Core) stands() bool {
	return c.ballot.cast && c.ballot.ring == c.ring && c.now.Mono < c.ballot.at+c.cfg.VoteTimeout-c.cfg.Interval
}

// withdraw takes a vote back at once.
func (c *Core) withdraw() {
	if c.ballot.registered && c.haveRing && c.ballot.cast {
		c.poll(false)
	}
}

func (c *Core) poll(cast bool) {
	c.ballot.cast, c.ballot.ring = cast, c.ring
	if cast {
		c.ballot.at = c.now.Mono
	}
	c.do(Poll{c.ring, cast})
}

// NextInLine reports whether this node would get the votes of the disk if the other of
// two nodes were off. Only the master has them now, and this node is fit to become it.
func (c *Core) NextInLine() bool {
	fit := c.phase == phaseRun && (c.own.State == StateRunning || c.own.State == StateMaster) && c.score >= c.needed()
	return c.cfg.MasterWins && !c.ballot.cast && fit && c.cycle.badInARow == 0 &&
		c.calls.silent(c.now.Mono) <= c.cfg.fresh()
}
