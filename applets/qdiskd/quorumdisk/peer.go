package quorumdisk

import (
	"slices"
	"time"
)

// This file follows the other nodes through their blocks on the disk. Each cycle first counts a heartbeat or a miss
// for each node (observeBlocks), and then draws the conclusions (updatePeers):
//   - A node is up after more than TKOUp heartbeats, and down after more than TKO misses in a row.
//   - The master evicts a node that is down: it writes an eviction notice into that node's block.
//   - An incarnation is one run of a node's daemon. One that still writes after its eviction is undead, and is evicted
//     again.
//   - A silent node is spared, which means not evicted, while its silence may have another cause (rollcall.go).
//
// The states are ordered: None, Evicted, Initializing, Running, Master, Exiting. So a state of at least
// StateInitializing means that the node takes part.
//
// A ring is one membership of the cluster. A node that wants to be the master writes a bid, which the others accept.
// Its rank says how good a master it would be, and the standing in that rank whether its side had quorum last. A lease
// lets a node keep the disk's votes while the storage pauses (pause.go).

// peer is what is known of another node.
type peer struct {
	// state is what this node has concluded about it.
	state State
	// block is what was last read from its slot.
	block Status
	// incarnation is that of the daemon that counts as up, or 0 if none does.
	incarnation uint64
	// evictedIncarnation is that of the daemon that was last declared dead. It is 0 once the node has left cleanly or
	// is up again.
	evictedIncarnation uint64
	// lastHeartbeat is the last Timestamp that the node wrote itself.
	lastHeartbeat uint64
	// everRead is true once its block was read.
	everRead bool
	// misses counts the cycles in a row without a new heartbeat.
	misses int
	// heartbeats counts its heartbeats since it was last down. It is up after more than TKOUp of them.
	heartbeats int
	// heartbeatChanges is like heartbeats, but without the first block read: that one may be very old.
	heartbeatChanges int
	// lastActiveAt is when its heartbeat was last seen to change while it could have had a vote, or else when its
	// block was first read.
	lastActiveAt time.Duration
	// paused is true if it has reported a silent disk since its last heartbeat, and the storage may pause.
	paused bool
	// answered is true if its daemon has answered a roll call since its last heartbeat.
	answered bool
	// spared is true while it is silent, but must not be evicted: see Core.updateSpared.
	spared bool
	// standing is that of the last heartbeat with which it took part. standingAge counts the reads since.
	standing    Standing
	standingAge int
	// heartbeatsOwed is how many new heartbeats it must write before this node renews a vote with it as the master.
	// They prove that its block is not an old one, after this node was without the disk or the disk was rolled back.
	heartbeatsOwed int
	// leasedUntil is the end of the time in which its lease may give it votes in a ring without this node.
	leasedUntil time.Duration
}

// isUp reports whether the node is up and not about to leave.
func (p *peer) isUp() bool { return p.state >= StateInitializing && p.state != StateExiting }

// isRunning reports whether the node could be master.
func (p *peer) isRunning() bool { return p.state == StateRunning || p.state == StateMaster }

// isMaster reports whether the node says that it is the master, and is not known to be dead.
func (p *peer) isMaster(tko int) bool { return p.block.State == StateMaster && p.countsInElection(tko) }

// isStarting reports whether the node is initializing, and has a rank.
func (p *peer) isStarting() bool {
	return p.block.State == StateInitializing && p.block.Rank.Standing != StandingUnknown
}

// claimsPresence reports whether the node's block says that it is there. The node may be dead all the same.
func (p *peer) claimsPresence() bool {
	return p.block.State >= StateInitializing && p.block.State != StateExiting
}

// isEvictedIncarnation reports whether the block was written by a daemon that was evicted.
func (p *peer) isEvictedIncarnation() bool {
	return p.evictedIncarnation != 0 && p.evictedIncarnation == p.block.Incarnation
}

// countsInElection reports whether the node must accept a bid: it is up, or it was heard lately without being up yet.
// Without the latter, two nodes that start together could both elect themselves.
func (p *peer) countsInElection(tko int) bool {
	if p.isUp() {
		return true
	}
	heardLately := p.heartbeatChanges > 0 && p.misses <= tko
	return heardLately && p.isCredible()
}

// isCredible reports whether the node's block says that it is there, and is not from a daemon that was evicted.
func (p *peer) isCredible() bool { return p.claimsPresence() && !p.isEvictedIncarnation() }

// miss counts a cycle without a heartbeat, and reports whether that is worth a line in the log. A node that
// is stopped, and says so, misses nothing.
func (p *peer) miss() bool {
	if p.state == StateNone && p.block.State < StateInitializing {
		return false
	}
	p.misses++
	return p.misses > 1 && p.state != StateNone
}

// observe takes the block b of the node id. It returns false only if the node owes a heartbeat and has written none,
// which the caller counts as a miss.
func (p *peer) observe(now time.Duration, id int, b Status) bool {
	// A snapshot of the disk can bring back the block of a former master, whose successor is in another ring.
	// The heartbeat has then gone backwards, and the node must write a new one before this node votes with it.
	revived := b.State == StateMaster && p.block.State != StateMaster && b.Timestamp < p.lastHeartbeat
	p.block = b
	switch {
	case !p.everRead: // There is nothing to compare the first block with.
		p.everRead, p.lastHeartbeat, p.lastActiveAt = true, b.Timestamp, now
		if b.State >= StateInitializing {
			p.heartbeats++
		}
	case b.Updater != uint32(id):
		p.spared = false // An eviction notice is not its heartbeat.
	case b.State < StateInitializing: // The node has stopped, and writes no heartbeats.
		p.lastHeartbeat, p.spared = b.Timestamp, false
	case b.Timestamp == p.lastHeartbeat:
		return false
	default: // The node has written a new heartbeat.
		p.misses, p.lastHeartbeat, p.paused = 0, b.Timestamp, false
		// A spared master may have hung in this write while the others elected a successor. If the write counted in
		// heartbeatChanges, the election would see two masters.
		if !p.spared || b.State != StateMaster {
			p.heartbeatChanges++
		}
		p.answered, p.spared = false, false
		p.heartbeats++
		p.standing, p.standingAge, p.heartbeatsOwed = b.Rank.Standing, 0, max(p.heartbeatsOwed-1, 0)
		if b.State >= StateRunning {
			p.lastActiveAt = now
		}
	}
	if revived {
		p.heartbeatsOwed = max(p.heartbeatsOwed, 1)
	}
	return true
}

// peerChange is what became of a node in a cycle.
type peerChange int

const (
	peerUnchanged peerChange = iota
	peerLeaving
	peerLeft
	peerEvicted     // the notice is on its block
	peerDown        // it fell silent
	peerStillSilent // it is down, and no notice is on its block yet
	peerUndead      // it was evicted, but still writes heartbeats
	peerUp
	peerBecameMaster
)

// step updates p.state from the node's block and counters, and returns what has changed. The first case that fits
// wins, so the end of a daemon and its silence count before any sign of life. A node that stays up follows its block.
func (p *peer) step(id int, cfg *Config) (what peerChange) {
	dueToComeUp := p.state < StateInitializing && p.heartbeats > cfg.TKOUp
	switch {
	case p.state == StateExiting:
		p.state = StateNone
		return peerLeaving
	case p.incarnationEnded():
		return p.forgetIncarnation()
	case p.timedOut(cfg.TKO):
		what = peerStillSilent
		if p.isUp() {
			what, p.heartbeats = peerDown, 0
		}
		p.state, p.evictedIncarnation = StateEvicted, p.incarnation
		return what
	case p.isEvictedIncarnation() && p.stillWrites(id):
		return peerUndead
	case dueToComeUp && p.isCredible():
		// A master comes up as running, so that the next cycle reports peerBecameMaster.
		p.incarnation, p.evictedIncarnation, p.state = p.block.Incarnation, 0, min(p.block.State, StateRunning)
		return peerUp
	case !p.isUp():
		return peerUnchanged
	case p.state == StateRunning && p.block.State == StateMaster:
		what = peerBecameMaster
	}
	p.state = p.block.State
	if p.incarnation == 0 {
		p.incarnation = p.block.Incarnation
	}
	return what
}

// incarnationEnded reports whether the block shows that the daemon that counted has stopped, was evicted, or was
// replaced.
func (p *peer) incarnationEnded() bool {
	stopped := p.state >= StateEvicted && p.block.State <= StateEvicted
	replaced := p.incarnation != 0 && p.incarnation != p.block.Incarnation
	return stopped || replaced
}

// timedOut reports whether the node has been silent for so long that others may act on it.
func (p *peer) timedOut(tko int) bool {
	return p.misses > tko && p.block.State >= StateInitializing && p.state != StateNone
}

// stillWrites reports whether the last heartbeat is the node's own, and a new one.
func (p *peer) stillWrites(id int) bool {
	return p.block.Updater == uint32(id) && p.block.State >= StateInitializing && p.misses == 0
}

// forgetIncarnation resets the entry after the end of a daemon, and returns how that ended.
func (p *peer) forgetIncarnation() peerChange {
	what := peerEvicted
	if p.block.State != StateEvicted {
		what, p.evictedIncarnation = peerLeft, 0
	}
	p.incarnation, p.heartbeats, p.misses, p.heartbeatChanges, p.state = 0, 0, 0, 0, StateNone
	return what
}

// anyPeerIsRunning reports whether some other node could be master.
func (c *Core) anyPeerIsRunning() bool {
	return slices.ContainsFunc(c.peers[:], func(p peer) bool { return p.isRunning() })
}

// observeBlocks takes the blocks of all nodes from one read of the disk. It reports whether this daemon has ended,
// which it does if another node has written into its block, as with an eviction notice.
func (c *Core) observeBlocks(all *Blocks) bool {
	broken := 0
	for i := range all {
		if all[i].Err != nil {
			broken++
		}
	}
	for id := 1; id <= MaxNodes; id++ {
		b := all.Node(id)
		switch {
		case b.Err != nil:
			c.handleUnreadable(id, b.Err, broken == MaxNodes)
		case id != c.cfg.Node:
			c.peers[id].standingAge++
			c.noteLease(id, b.Status)
			if !c.peers[id].observe(c.now.Mono, id, b.Status) {
				c.countMiss(id)
			} else if c.peers[id].claimsPresence() {
				c.reportUnranked(id)
			}
		case c.checkOwnBlock(b.Status):
			return true
		}
	}
	return false
}

// handleUnreadable takes a block that could not be read. none says that no other block could be read either.
func (c *Core) handleUnreadable(id int, err error, none bool) {
	switch {
	case !none:
		c.fault(id, "Error reading node ID block %d: %v", id, err)
	case id == 1: // One line in the log stands for all blocks.
		c.fault(faultOfAll, "Error reading node ID block 1 and all others: %v", err)
	}
	// An I/O error fails this node's cycle, and says nothing about the other node. A corrupt block shows that the path
	// to the disk works, so it counts as a missed heartbeat of that node.
	if !isCorrupt(err) {
		c.cycle.failed = true
		return
	}
	c.cycle.damaged++
	if id != c.cfg.Node {
		c.peers[id].standingAge++
		c.countMiss(id)
	}
}

func (c *Core) countMiss(id int) {
	if p := &c.peers[id]; p.miss() {
		c.logf(Debug, "Node %d missed an update (%d/%d)", id, p.misses, c.cfg.TKO)
	}
}

// updatePeers finds out which nodes are up, and evicts those that are not.
func (c *Core) updatePeers() {
	c.own.Online = 0
	for id := range c.peers {
		p := &c.peers[id]
		if !p.everRead {
			continue
		}
		c.updateSpared(id)
		switch p.step(id, &c.cfg) {
		case peerLeaving:
			c.logf(Info, "Node %d is about to leave", id)
		case peerLeft:
			c.logf(Notice, "Node %d shutdown", id)
		case peerEvicted:
			c.logf(Notice, "Node %d evicted", id)
		case peerDown:
			c.logf(Debug, "Node %d DOWN", id)
			c.evictIfMaster(id)
		case peerStillSilent:
			c.evictIfMaster(id)
		case peerUndead:
			c.logf(Critical, "Node %d is undead.", id)
			c.logf(Alert, "Writing eviction notice (again) for node %d", id)
			c.evict(id)
		case peerUp:
			c.logf(Debug, "Node %d is UP", id)
		case peerBecameMaster:
			c.logf(Info, "Node %d is the master", id)
		}
		if p.isUp() {
			c.own.Online = c.own.Online.With(id)
		}
	}
}

// evictIfMaster evicts a silent node, if this one is the master.
func (c *Core) evictIfMaster(id int) {
	if c.own.State == StateMaster {
		c.logf(Notice, "Writing eviction notice for node %d", id)
		c.evict(id)
	}
}

// evict writes a notice into a node's block. The notice keeps the node's lease, which the others must still respect.
// If AllowKill is set, evict also tells the node through the ring, and has it removed from there.
func (c *Core) evict(id int) {
	c.write(Status{
		Updater: uint32(c.cfg.Node), Timestamp: uint64(max(c.now.Wall, 0)), Node: uint32(id), State: StateEvicted,
		Lease: c.peers[id].block.Lease,
	})
	if c.cfg.AllowKill && c.members.Has(id) {
		c.emit(Eviction{By: c.cfg.Node, Node: id, Incarnation: c.peers[id].evictedIncarnation})
		c.emit(Kill{id})
	}
}
