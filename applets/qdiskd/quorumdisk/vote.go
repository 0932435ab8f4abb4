package quorumdisk

import (
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// This file decides when this node tells the cluster engine to count the disk's votes. Two sides of a split must
// never both count them. A Poll is that message to the engine. It casts the votes or takes them back, and votes that
// are not renewed expire after Config.VoteTimeout. The hold is the time for which a node waits, after a new master or
// a new membership, until the votes of the nodes outside must have expired. A lease (pause.go) lets a node renew its
// votes while the storage pauses.
//
// A ring is one membership of the cluster engine. In each cycle, a node reads the blocks of all nodes from the disk,
// and writes its own block, which is its heartbeat. The nodes elect a master, whose MasterMask lists the nodes that
// may have the votes. A node's score comes from its heuristics. Config.renewWindow is for how long after its last good
// cycle a node may still renew its vote.

// ballot is what the cluster was last told of the votes of the disk, and since
// when they may be given.
type ballot struct {
	// registered is true while the cluster knows the quorum device.
	registered bool
	// cast is true if the last Poll gave this node the votes.
	cast bool
	// ring is the membership of the last Poll.
	ring cluster.RingID
	// castAt is the time of the last Poll that gave the votes.
	castAt time.Duration
	// holdUntil is the time before which no vote is cast, or 0.
	holdUntil time.Duration
	// holdMaster is the master for which holdUntil was computed.
	holdMaster int
}

// withdrawal keeps a decision off the disk while the engine may still count a vote that this node has taken back. The
// others could act on that decision, for instance on the acceptance of their master. The heartbeats repeat the last
// block meanwhile, and the node neither decides nor votes until the decision is written.
type withdrawal struct {
	// pending is true from the Poll that takes a vote back until Withdrawn, or until the next vote is cast.
	pending bool
	// written is the block of the last heartbeat.
	written Status
	// holding is true if that heartbeat has left out a decision. heldAt is the time of the first one that did.
	holding bool
	heldAt  time.Duration
}

// nextBlock returns what a heartbeat may write in the place of own.
func (w *withdrawal) nextBlock(now time.Duration, own Status) Status {
	if !w.holding {
		w.heldAt = now
	}
	w.holding = w.pending && hasNewDecision(own, w.written)
	if w.holding {
		w.written.Timestamp = own.Timestamp
	} else {
		w.written = own
	}
	return w.written
}

// hasNewDecision reports whether a block differs from the one before in anything that other nodes act on.
func hasNewDecision(own, old Status) bool {
	if own.State != old.State || own.MasterMask != old.MasterMask {
		return true
	}
	return own.Message != old.Message || own.Argument != old.Argument || own.Sequence != old.Sequence
}

// isOverdue reports whether a decision has been kept off the disk for limit, and the engine has still not confirmed.
func (w *withdrawal) isOverdue(now, limit time.Duration) bool {
	return w.pending && w.holding && now >= w.heldAt+limit
}

// computeHold makes this node wait with its vote until the votes of nodes that fell silent outside of its membership
// must have run out. It is called for a new master and for a new membership. Nodes that fall silent later had no vote,
// because they did not have this master.
func (c *Core) computeHold() {
	c.ballot.holdUntil = 0
	for id := range c.peers {
		p := &c.peers[id]
		switch {
		case !p.everRead, c.members.Has(id), p.isUp() && !p.isStarting():
			continue // It was never seen, is in this membership, or has accepted this master.
		case p.block.State == StateNone:
			continue // It took its vote back before it wrote that state.
		}
		// It may have renewed its vote for renewWindow after its last heartbeat, and that vote lasts for VoteTimeout.
		c.ballot.holdUntil = max(c.ballot.holdUntil, p.lastActiveAt+c.cfg.VoteTimeout+c.cfg.renewWindow())
	}
}

// noteNewMaster computes the hold again if there is a new master. This node's own lease then ends.
func (c *Core) noteNewMaster() {
	if m := c.election.master; m != 0 && m != c.ballot.holdMaster {
		c.ballot.holdMaster, c.pause.leaseEnd = m, 0
		c.computeHold()
	}
}

// entitled reports whether the device's votes belong to this node. keep says whether a vote that was cast may stay
// although it is not renewed.
func (c *Core) entitled() (cast, keep bool) {
	if c.election.masterCount > 1 || c.score < c.neededScore() {
		return false, false
	}
	switch {
	case c.own.State == StateMaster:
		return true, true
	case c.own.State == StateExiting:
		return false, true // A master that stops keeps its vote while the others elect its successor.
	case c.own.State != StateRunning || c.cfg.MasterWins:
		return false, false // With master_wins, only the master has the votes.
	case c.election.master == 0:
		// An election in this part of the cluster takes less time than the
		// votes last, so it does not cost quorum.
		return false, true
	}
	m := &c.peers[c.election.master]
	mine := m.state == StateMaster && m.block.MasterMask.Has(c.cfg.Node) && c.members.Has(c.election.master)
	return mine, mine
}

// voteValue is entitled, limited by how well the disk answers. If there is no master, or this node is the master, the
// entry of c.peers that it reads is the zero value.
func (c *Core) voteValue() (cast, keep bool) {
	cast, keep = c.entitled()
	switch silent := c.io.silentFor(c.now.Mono); {
	case c.withdrawal.holding, silent >= c.cfg.evictionTimeout(), keep && c.leasedElsewhere():
		// This node is giving the votes up, or may have been evicted, or a lease may give them to another side.
		return false, false
	case silent > c.cfg.renewWindow(), c.cycle.failed:
		return false, cast || keep // This node has no current news from the disk.
	case c.masterIsPaused(), c.peers[c.election.master].heartbeatsOwed > 0:
		return false, cast || keep // It has none from the master.
	}
	return cast, keep
}

// provingHeartbeats is how many new heartbeats prove that a master is still in office. The first may be as old as the
// reader's own silence, and the second may be a write that has hung for as long.
const provingHeartbeats = 3

// doubtAfterSilence makes this node wait for provingHeartbeats of the master before it renews its vote, if this node
// has been without the disk for long. The master may have lost the disk too, and another ring may be electing a new
// master without waiting for either of them. It must run before the result of a read is recorded.
func (c *Core) doubtAfterSilence() {
	if !c.Unreachable() || c.leaseHolds() {
		return
	}
	for id := range c.peers {
		if p := &c.peers[id]; p.everRead {
			p.heartbeatsOwed = provingHeartbeats
		}
	}
}

// These are the arguments of poll.
const (
	withVotes    = true
	withoutVotes = false
)

// voteMoment says at which point of a cycle vote is called.
type voteMoment int

const (
	// beforeWrite only takes a vote back.
	beforeWrite voteMoment = iota
	// afterWrite may cast or renew a vote, because the heartbeat is on the disk.
	afterWrite
	// newRing answers at once, because the cluster waits for it.
	newRing
)

// vote casts, renews or takes back the disk's votes for this node, as far as the moment m allows.
func (c *Core) vote(m voteMoment) {
	if c.phase != phaseRun || !c.canPoll() {
		return
	}
	cast, keep := c.voteValue()
	leased := !cast && c.leaseHolds()
	if held := c.ballot.holdUntil - c.now.Mono; (cast || leased) && held > 0 {
		if c.ringAwaitsVote() && held < c.cfg.SyncTimeout {
			// The cluster will wait for the answer until the hold ends, whereas a "no" would cost quorum until then.
			// handleTimer answers at that time.
			return
		}
		cast, leased = false, false
	}
	switch {
	case m == newRing: // The cluster waits for an answer, whether that is yes or no.
		c.poll(cast || leased)
	case cast && m == afterWrite: // The heartbeat is on the disk, so the vote is cast or renewed.
		c.poll(withVotes)
		c.takeLease()
	case cast: // The renewal has to wait for the heartbeat.
		return
	case leased: // The disk gives no reason to vote now, but the lease does.
		c.poll(withVotes)
	case keep && c.voteStillValid(): // The last vote stands, without a renewal.
		return
	case m == afterWrite || c.ballot.cast: // A vote is taken back at once, and each cycle repeats the "no".
		c.poll(withoutVotes)
	}
}

// canPoll reports whether the cluster knows the device, and there is a ring to vote in.
func (c *Core) canPoll() bool { return c.ballot.registered && c.haveRing }

// ringAwaitsVote reports whether the cluster holds up its new membership for this daemon's answer.
func (c *Core) ringAwaitsVote() bool { return c.haveRing && c.ballot.ring != c.ring }

// voteStillValid reports whether a vote was cast and counts for another cycle. One that is not renewed must end before
// the cluster takes the device for dead.
func (c *Core) voteStillValid() bool {
	return c.ballot.cast && c.ballot.ring == c.ring && c.now.Mono < c.ballot.castAt+c.cfg.VoteTimeout-c.cfg.Interval
}

// withdraw takes a vote back at once.
func (c *Core) withdraw() {
	if c.canPoll() && c.ballot.cast {
		c.poll(withoutVotes)
	}
}

// poll tells the cluster whether the disk votes for this node.
func (c *Core) poll(cast bool) {
	if cast {
		c.withdrawal.pending = false
	} else if c.ballot.cast {
		c.withdrawal.pending = true
	}
	c.ballot.cast, c.ballot.ring = cast, c.ring
	if cast {
		c.ballot.castAt = c.now.Mono
	} else {
		c.pause.leaseEnd = 0
	}
	c.emit(Poll{c.ring, cast})
}

// NextInLine reports whether this node would get the votes of the disk if the other of
// two nodes were off. Only the master has them now, and this node is fit to become it.
func (c *Core) NextInLine() bool {
	if !c.cfg.MasterWins || c.ballot.cast {
		return false
	}
	fit := c.phase == phaseRun && c.isRunning() && c.score >= c.neededScore()
	if !fit || c.reservedFor() != 0 { // A node of another ring that recently ranked higher would come first.
		return false
	}
	return c.cycle.failuresInARow == 0 && c.io.silentFor(c.now.Mono) <= c.cfg.renewWindow()
}

// Abandoned returns the members that the disk will not vote for in a ring of their own: they have stopped writing
// heartbeats, and have no lease that outlasts this ring. It is empty unless this node has the votes by current news
// from the disk, so that its master is in office.
func (c *Core) Abandoned() (nodes Mask) {
	cast, _ := c.voteValue()
	if !cast || !c.ballot.cast {
		return 0
	}
	// After a pause of the storage, the paths do not come back at the same moment. And a node that has lost its link
	// is itself the one to go.
	if c.lostDiskWithin(c.cfg.MaxPause) || c.own.Reach.lost() {
		return 0
	}
	for id := range c.peers {
		p := &c.peers[id]
		silent := p.claimsPresence() && p.misses > c.cfg.TKO
		if silent && c.members.Has(id) && p.leasedUntil <= c.now.Mono {
			nodes = nodes.With(id)
		}
	}
	return nodes
}
