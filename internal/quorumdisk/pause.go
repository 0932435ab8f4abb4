package quorumdisk

import (
	"slices"
	"strings"
	"time"
)

// This file lets the nodes outlast a pause of the storage, of Config.MaxPause at most.
//
//   - A node whose disk is silent says so through the ring, once a cycle. The others then count no misses for it. A
//     node that has failed says nothing, and is evicted as fast as ever.
//   - Members that have no quorum without the disk need its votes during the pause. Each writes a lease into its
//     heartbeat, and may then keep its votes for that long without the disk. The lease ends with the membership.
//     Nodes outside of that membership cast no votes until it has run out.

// pauseState is what a node remembers for a pause.
type pauseState struct {
	// announcedAt is when this node last told the others that its disk is silent.
	announcedAt time.Duration
	// leaseEnd is when this node's lease runs out, or 0 without one.
	leaseEnd time.Duration
	// steadyAt is the earliest time for a new lease.
	steadyAt time.Duration
}

// silenceLimit is how long the disk of a node may be silent before that has consequences for the node.
func (c Config) silenceLimit() time.Duration { return c.evictionTimeout() + c.MaxPause }

// leaseTime is how long a lease lasts: until the others have given up a master whose disk does not come back.
func (c Config) leaseTime() time.Duration { return c.silenceLimit() + c.evictionTimeout() }

// nextAnnouncement returns when the others must next hear that the disk is silent, or 0 if they never need to.
func (c *Core) nextAnnouncement() time.Duration {
	good := min(c.io.lastGoodReadAt, c.io.lastGoodWriteAt)
	if c.cfg.MaxPause == 0 || c.now.Mono >= good+c.cfg.silenceLimit() {
		return 0
	}
	return max(good+c.cfg.renewWindow(), c.pause.announcedAt+c.cfg.Interval)
}

// outlastPause runs after each step. While the disk is silent, it tells the others and renews a leased vote.
func (c *Core) outlastPause() {
	if c.io.silentFor(c.now.Mono) >= c.cfg.evictionTimeout() {
		// A master may be writing an eviction notice, which could hide the heartbeat with a new lease.
		c.pause.steadyAt = c.now.Mono + 2*c.cfg.evictionTimeout()
	}
	at := c.nextAnnouncement()
	if at == 0 || c.now.Mono < at {
		return
	}
	c.pause.announcedAt = c.now.Mono
	_, call := c.io.pending()
	c.emit(Announce{max(call, CallRead)})
	if c.leaseHolds() {
		c.poll(true)
	}
}

// needsDisk reports whether the members lack quorum without the disk's votes.
func (c *Core) needsDisk() bool {
	votes := 0
	for _, id := range c.members.IDs() {
		if id <= MaxNodes {
			votes += c.cfg.NodeVotes[id]
		}
	}
	return votes < c.cfg.Quorum
}

// offerLease puts the lease that this node wants into its next heartbeat. Only what is on the disk counts, so a
// change ends the present one.
func (c *Core) offerLease() {
	var lease Lease
	mayLease := c.cfg.MaxPause > 0 && c.ballot.cast
	if mayLease && c.needsDisk() {
		lease = Lease{Seconds: uint16((c.cfg.leaseTime() + time.Second - 1) / time.Second), Members: c.members}
	}
	if lease != c.own.Lease {
		c.own.Lease, c.pause.leaseEnd = lease, 0
	}
}

// takeLease follows a vote that a timely cycle has renewed, and so a heartbeat that the others can read.
func (c *Core) takeLease() {
	if c.own.Lease.Members != c.members {
		return
	}
	if c.now.Mono >= c.pause.steadyAt && c.heartbeatFeeds() {
		c.pause.leaseEnd = min(c.io.lastGoodReadAt, c.io.lastGoodWriteAt) + c.own.Lease.duration()
	}
}

// leaseHolds reports whether this node may renew its vote without the disk. A daemon that has not run for a while may
// not: its membership may be an old one.
func (c *Core) leaseHolds() bool {
	cast, _ := c.entitled()
	if !cast || c.now.Mono >= c.pause.leaseEnd {
		return false
	}
	hasRunLately := c.now.Mono-c.ballot.castAt < c.cfg.evictionTimeout()
	return hasRunLately && !c.leasedElsewhere()
}

// leaseMargin is how long a vote may count after its lease has run out: a few cycles that end late, and VoteTimeout.
func (c Config) leaseMargin() time.Duration {
	return 2*c.evictionTimeout() + c.renewWindow() + c.VoteTimeout
}

// assumeLeases is for the start. Until its block has been read, each node may have a lease.
func (c *Core) assumeLeases() {
	if c.cfg.MaxPause <= 0 {
		return
	}
	for id, votes := range c.cfg.NodeVotes {
		if votes > 0 && id != c.cfg.Node {
			c.peers[id].leasedUntil = c.now.Mono + c.cfg.leaseTime() + c.cfg.leaseMargin()
		}
	}
}

// noteLease takes the block of another node, before its peer does. A lease from a membership with this node does not
// matter: that membership is over when this node has one without the other.
func (c *Core) noteLease(id int, b Status) {
	p, until := &c.peers[id], time.Duration(0)
	if b.Lease.Seconds > 0 && !b.Lease.Members.Has(c.cfg.Node) {
		until = c.now.Mono + b.Lease.duration() + c.cfg.leaseMargin()
	}
	switch {
	case p.everRead && b == p.block:
		return
	case p.everRead && int(b.Updater) != id: // An eviction notice may hide heartbeats.
		p.leasedUntil = max(p.leasedUntil, until)
	default:
		p.leasedUntil = until
	}
}

// leasedElsewhere reports whether a node outside of this membership may have the votes by a lease.
func (c *Core) leasedElsewhere() bool {
	for id := range c.peers {
		left := c.peers[id].leasedUntil - c.now.Mono
		if left <= 0 || c.members.Has(id) {
			continue
		}
		if _, due := c.faults.due(c.now.Mono, faultOfLease, "leased"); due {
			c.logf(Notice, "Node %d may be waiting for paused storage; the quorum disk gives no votes here for %s",
				id, seconds(left))
		}
		return true
	}
	return false
}

// masterIsPaused reports whether the master is another node that has reported a silent disk since its last heartbeat.
func (c *Core) masterIsPaused() bool { return c.peers[c.election.master].paused }

// readsDisk reports whether a heuristic may have to wait for a disk. Three of the built-in ones never do.
func (h Heuristic) readsDisk() bool {
	kind, _, _ := strings.Cut(h.Program, ":")
	return !slices.Contains([]string{"ping", "tcp", "link"}, kind)
}
