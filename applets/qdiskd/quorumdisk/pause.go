package quorumdisk

import (
	"slices"
	"strings"
	"time"
)

// This file lets the nodes survive a pause of the storage, during which the disk answers no call (it is silent). The
// pause may last for Config.MaxPause at most.
//   - A node whose disk is silent says so through the ring, once a cycle. The others then do not count its missing
//     heartbeats. A node that has failed says nothing, and is evicted as fast as ever.
//   - Members that have no quorum without the disk need its votes during the pause. So each of them writes a lease
//     into its normal heartbeats: "I may keep the votes for this long without another heartbeat". The lease names the
//     members that write heartbeats, and ends when one of them leaves the ring. All other nodes read it, and cast no
//     votes in a ring of their own until it has run out. Otherwise two sides of a split could both count the disk's
//     votes. A failed member is left out long before corosync drops it, so the lease outlasts that change.
//
// The ring is corosync's membership. The master evicts a node that has written no heartbeat for evictionTimeout, by
// writing a notice into its block. A node renews its vote in each cycle, but normally only within renewWindow of its
// last good cycle. All times are on the monotonic clock c.now.Mono.

// pauseState is what a node remembers for a pause.
type pauseState struct {
	// announcedAt is when this node last told the others that its disk is silent.
	announcedAt time.Duration
	// leaseEnd is when this node's lease runs out, or 0 without one.
	leaseEnd time.Duration
	// named holds the nodes that do not wait for that lease, because a heartbeat may have named them since it began.
	named Mask
	// lostAt is when the disk was last unreachable for this node, or 0 if it never was.
	lostAt time.Duration
}

// silenceLimit is how long the disk of a node may be silent before that has consequences for the node.
func (c Config) silenceLimit() time.Duration { return c.evictionTimeout() + c.MaxPause }

// leaseTime is how long a lease lasts: until the others have given up a master whose disk does not come back.
func (c Config) leaseTime() time.Duration { return c.silenceLimit() + c.evictionTimeout() }

// nextAnnouncement returns when the others must next hear that the disk is silent, or 0 if they never need to.
func (c *Core) nextAnnouncement() time.Duration {
	good := min(c.io.lastGoodReadAt, c.io.lastGoodWriteAt) // The disk counts as silent if either direction is.
	if c.cfg.MaxPause == 0 || c.now.Mono >= good+c.cfg.silenceLimit() {
		return 0
	}
	return max(good+c.cfg.renewWindow(), c.pause.announcedAt+c.cfg.Interval)
}

// outlastPause runs after each step. While the disk is silent, it tells the others and renews a leased vote.
func (c *Core) outlastPause() {
	if c.Unreachable() {
		c.pause.lostAt = c.now.Mono
	}
	at := c.nextAnnouncement()
	if at == 0 || c.now.Mono < at {
		return
	}
	c.pause.announcedAt = c.now.Mono
	_, call := c.io.pending()
	if call == 0 { // No call hangs, as when the calls fail at once. The message must name one all the same.
		call = CallRead
	}
	c.emit(Announce{call})
	if c.leaseHolds() && c.now.Mono >= c.ballot.holdUntil {
		c.poll(withVotes) // This tells corosync that the disk still votes for this node.
	}
}

// lostDiskWithin reports whether the disk was unreachable for this node less than d ago.
func (c *Core) lostDiskWithin(d time.Duration) bool {
	return c.pause.lostAt != 0 && c.now.Mono < c.pause.lostAt+d
}

// needDisk reports whether some nodes lack quorum without the disk's votes.
func (c *Core) needDisk(nodes Mask) bool {
	votes := 0
	for _, id := range nodes.IDs() {
		if id <= MaxNodes {
			votes += c.cfg.NodeVotes[id]
		}
	}
	return votes < c.cfg.Quorum
}

// writingMembers returns this node, and the members that write heartbeats or have just explained why they do not.
func (c *Core) writingMembers() Mask {
	nodes := MaskOf(c.cfg.Node)
	for id := range c.peers {
		if p := &c.peers[id]; c.members.Has(id) && p.isCredible() && p.misses < callAfter {
			nodes = nodes.With(id)
		}
	}
	return nodes
}

// offerLease puts the lease that this node wants into its next heartbeat. That write may hang, and the disk then has
// either this offer or the one before. So the present lease goes on only as far as both allow.
func (c *Core) offerLease() {
	var lease Lease
	mayLease := c.cfg.MaxPause > 0 && c.ballot.cast
	if named := c.writingMembers(); mayLease && c.needDisk(named) {
		lease = Lease{Seconds: uint16(wholeSeconds(c.cfg.leaseTime())), Members: named}
	}
	if lease.Seconds != c.own.Lease.Seconds {
		c.pause.leaseEnd = 0
	}
	c.own.Lease, c.pause.named = lease, c.pause.named|lease.Members
}

// wholeSeconds rounds a time up to seconds.
func wholeSeconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }

// checkLeaseMembers runs for each new ring. It ends the lease if a node has left that does not wait for it.
func (c *Core) checkLeaseMembers() {
	if c.pause.named&^c.members != 0 {
		c.pause.leaseEnd = 0
	}
}

// takeLease starts or extends this node's lease. It is called when a cycle has ended in time and has renewed the
// vote, so the heartbeat that offers the lease is on the disk, where the others can read it.
func (c *Core) takeLease() {
	if c.own.Lease.Seconds == 0 || c.own.Lease.Members&^c.members != 0 {
		return // That heartbeat has offered no lease, or one with a node that has left since.
	}
	if c.lostDiskWithin(2 * c.cfg.evictionTimeout()) {
		return // The master may be writing an eviction notice, which could overwrite the offer before it is read.
	}
	// heartbeatFeeds is false if fence_qdisk is in use, and this node has not lately checked that it is not being
	// fenced.
	if c.heartbeatFeeds() {
		c.pause.named = c.own.Lease.Members
		c.pause.leaseEnd = min(c.io.lastGoodReadAt, c.io.lastGoodWriteAt) + c.own.Lease.duration()
	}
}

// leaseHolds reports whether this node may renew its vote without the disk. A daemon that has not voted for a while
// may not: it may have been paused itself, and may not know yet that its membership has ended. It changes nothing, but
// leasedElsewhere may write to the log.
func (c *Core) leaseHolds() bool {
	cast, _ := c.entitled() // The second result is about keeping a vote without renewing it.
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

// assumeLeases runs when the daemon starts. Each other node is assumed to have a lease until its block has been read.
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

// noteLease records until when another node may have votes by the lease in its block b. It must run before
// peer.observe, because it compares b with the previous block. A lease that names this node is ignored, because it
// ends as soon as the two nodes are in different rings.
func (c *Core) noteLease(id int, b Status) {
	p, until := &c.peers[id], time.Duration(0)
	if b.Lease.Seconds > 0 && !b.Lease.Members.Has(c.cfg.Node) {
		until = c.now.Mono + b.Lease.duration() + c.cfg.leaseMargin()
	}
	switch {
	case p.everRead && b == p.block: // Only a new heartbeat extends a lease.
		return
	case p.everRead && (int(b.Updater) != id || b.Timestamp < p.lastHeartbeat):
		// An eviction notice may hide heartbeats, and so may a disk that has come back from a snapshot.
		p.leasedUntil = max(p.leasedUntil, until)
	default:
		p.leasedUntil = until
	}
}

// leasedElsewhere reports whether a node outside of this membership may have the votes by a lease. If so, it also
// says that in the log now and then.
func (c *Core) leasedElsewhere() bool {
	for id := range c.peers {
		left := c.peers[id].leasedUntil - c.now.Mono
		if left <= 0 || c.members.Has(id) {
			continue
		}
		if _, due := c.faults.note(c.now.Mono, faultOfLease, "leased"); due {
			c.logf(Notice, "Node %d may be waiting for paused storage; the quorum disk gives no votes here for %s",
				id, seconds(left))
		}
		return true
	}
	return false
}

// masterIsPaused reports whether the master is another node that has reported a silent disk since its last heartbeat.
// Without a master, the index is 0, which is an entry that belongs to no node.
func (c *Core) masterIsPaused() bool { return c.peers[c.election.master].paused }

// readsDisk reports whether a heuristic may have to wait for a disk. Three of the built-in ones never do.
func (h Heuristic) readsDisk() bool {
	kind, _, _ := strings.Cut(h.Program, ":")
	return !slices.Contains([]string{"ping", "tcp", "link"}, kind)
}
