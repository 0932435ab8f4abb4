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
//     into its normal heartbeats: "I may keep the votes for this long without another heartbeat". The lease ends with
//     the membership. Nodes outside of that membership read it, and cast no votes until it has run out. Otherwise two
//     sides of a split could both count the disk's votes.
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
	// steadyAt is the earliest time for a new lease.
	steadyAt time.Duration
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
	if c.io.silentFor(c.now.Mono) >= c.cfg.evictionTimeout() {
		// After so long a silence, the master may be writing an eviction notice. That could overwrite a heartbeat with
		// a new lease before the others have read it, so no lease is taken for a while.
		c.pause.steadyAt = c.now.Mono + 2*c.cfg.evictionTimeout()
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
	if c.leaseHolds() {
		c.poll(withVotes) // This tells corosync that the disk still votes for this node.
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

// offerLease puts the lease that this node wants into its next heartbeat. A lease counts only once it is on the
// disk, so a different offer ends the present lease until takeLease starts the new one.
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

// takeLease starts or extends this node's lease. It is called when a cycle has ended in time and has renewed the
// vote, so the heartbeat that offers the lease is on the disk, where the others can read it.
func (c *Core) takeLease() {
	if c.own.Lease.Members != c.members {
		return // That heartbeat has offered no lease, or one for an earlier membership.
	}
	// heartbeatFeeds is false if fence_qdisk is in use, and this node has not lately checked that it is not being
	// fenced.
	if c.now.Mono >= c.pause.steadyAt && c.heartbeatFeeds() {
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
// peer.observe, because it compares b with the previous block. A lease whose membership includes this node is
// ignored. As soon as this node is in a ring without the other one, that membership has ended, and the lease with it.
func (c *Core) noteLease(id int, b Status) {
	p, until := &c.peers[id], time.Duration(0)
	if b.Lease.Seconds > 0 && !b.Lease.Members.Has(c.cfg.Node) {
		until = c.now.Mono + b.Lease.duration() + c.cfg.leaseMargin()
	}
	switch {
	case p.everRead && b == p.block: // Only a new heartbeat extends a lease.
		return
	case p.everRead && int(b.Updater) != id: // An eviction notice may hide heartbeats.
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
