// This file notices a quorum disk that is "silent": it has not completed a good read or a good write for some time.
// Two limits apply:
//   - After evictionTimeout, the others may evict this node, so it withdraws the votes of the disk. It may keep them
//     while it holds a "lease": its heartbeats have told the others that it would do so (pause.go).
//   - After silenceLimit, which adds the longest pause of the storage that is tolerated, it reboots if IOTimeout is
//     set.
//
// A cycle is one read of all blocks, followed by the write of this node's heartbeat. All times are those of the
// monotonic clock (c.now.Mono).

package quorumdisk

import "time"

// diskIO tracks the calls of the disk: which are under way, and when they last succeeded.
type diskIO struct {
	// reading is true from ReadDisk until its answer.
	reading       bool
	readStartedAt time.Duration
	// writes lists the writes that are under way, oldest first.
	writes []pendingWrite
	// lastGoodReadAt is when the last read without an error began.
	lastGoodReadAt time.Duration
	// lastGoodWriteAt is when the last successful write of this node's own block began.
	lastGoodWriteAt time.Duration
	// writeTimes is a ring with the durations of the last such writes.
	writeTimes []time.Duration
	// oldestWriteTime is the index in writeTimes that is overwritten next.
	oldestWriteTime int
}

// pendingWrite is a write of a node's block that has not returned yet.
type pendingWrite struct {
	node      int
	startedAt time.Duration
}

// pending returns the oldest call that is under way and when it began. The call is 0 if there is none.
func (d *diskIO) pending() (time.Duration, Call) {
	switch {
	case d.reading:
		return d.readStartedAt, CallRead
	case len(d.writes) > 0:
		return d.writes[0].startedAt, CallWrite
	}
	return 0, 0
}

// silentFor returns how long ago the older of the last good read and the last good write began.
func (d *diskIO) silentFor(now time.Duration) time.Duration {
	return max(now-d.lastGoodWriteAt, now-d.lastGoodReadAt)
}

// maxWriteTimes is how many writes the mean covers, as in the original qdiskd.
const maxWriteTimes = 60

func (d *diskIO) recordWriteTime(t time.Duration) {
	if len(d.writeTimes) < maxWriteTimes {
		d.writeTimes = append(d.writeTimes, t)
		return
	}
	d.writeTimes[d.oldestWriteTime] = t
	d.oldestWriteTime = (d.oldestWriteTime + 1) % maxWriteTimes
}

// writeStats returns the mean time of the last writes, and the time of the write before the last one. They are only
// shown, as Status.AverageWrite and Status.LastWrite, and decide nothing.
func (d *diskIO) writeStats() (mean, before Elapsed) {
	var sum time.Duration
	for _, t := range d.writeTimes {
		sum += t
	}
	n := len(d.writeTimes)
	if n == 0 {
		return
	}
	mean = elapsed(sum / time.Duration(n))
	if n > 1 {
		// The newest entry lies just before oldestWriteTime, which stays 0 until the ring is full.
		before = elapsed(d.writeTimes[(d.oldestWriteTime+n-2)%n])
	}
	return mean, before
}

func elapsed(d time.Duration) Elapsed {
	return Elapsed{uint32(d / time.Second), uint32(d % time.Second / time.Microsecond)}
}

// checkDiskTimeout runs after each step. It acts on a disk that has been silent for too long, and sets the timer.
func (c *Core) checkDiskTimeout() {
	if c.phase == phaseNew || c.phase == phaseEnd {
		return
	}
	c.outlastPause() // It tells the others of the silence, and renews a vote that has a lease.
	limit, silent := c.cfg.evictionTimeout(), c.io.silentFor(c.now.Mono)
	hasVote := c.phase == phaseRun && c.ballot.cast
	votesWithoutDisk := hasVote && silent >= limit
	if votesWithoutDisk && !c.leaseHolds() {
		// Others may evict this node from now on, and count without it.
		c.logf(Critical, "The quorum disk has been silent for %s; withdrawing its votes", seconds(silent))
		c.poll(withoutVotes)
	}
	beyondAnyPause := c.phase == phaseRun && silent >= c.cfg.silenceLimit() && !c.inMaintenance()
	awaitsSuccessor := c.phase == phaseRun && c.stopping // A master that was asked to stop waits for the next one.
	switch {
	case beyondAnyPause && c.cfg.IOTimeout:
		what, d := "send a heartbeat within", c.now.Mono-c.io.lastGoodWriteAt
		if d < c.cfg.silenceLimit() {
			what, d = "read from qdisk within", silent
		}
		c.logf(Emergency, "Failed to %s %s (%s) - REBOOTING", what, plural(c.cfg.silenceLimit()), micros(d))
		c.reboot("the quorum disk is silent")
	case awaitsSuccessor && silent >= limit:
		c.end(exitStopped, "stopped; the disk is not responding, so the next master is unknown")
	case c.phase == phaseLeaving && c.now.Mono-c.cycle.startedAt >= limit:
		c.end(exitStopped, "the last block could not be written")
	default:
		c.ping() // If it is due, it tests this node's quorum for the watchdog.
		c.checkHungCall()
		c.emit(SetTimer{c.planWakeUp()})
	}
}

// hangsAt returns the oldest call of this cycle, and when it counts as hung: after half of the time until eviction, as
// in the original qdiskd. The call is 0 if there is none, or if this cycle has already reported one.
func (c *Core) hangsAt() (time.Duration, Call) {
	if c.cycle.idle || c.cycle.hangReported {
		return 0, 0
	}
	began, call := c.io.pending()
	return began + c.cfg.evictionTimeout()/2, call
}

// checkHungCall reports a call of the disk that hangs, once in a cycle.
func (c *Core) checkHungCall() {
	if at, call := c.hangsAt(); call != 0 && c.now.Mono >= at {
		began, _ := c.io.pending()
		c.cycle.hangReported = true
		c.reportHungCall(call, c.now.Mono-began)
	}
}

// planWakeUp returns when the core has something to do next, if nothing happens before.
func (c *Core) planWakeUp() time.Duration {
	now, limit := c.now.Mono, c.cfg.evictionTimeout()
	next := now + c.cfg.Interval
	if c.cycle.idle {
		next = c.cycle.nextAt
	} else if at, call := c.hangsAt(); call != 0 {
		next = min(next, at)
	}
	// These are the deadlines of the writes, the reads, a vote that is held back, the next ping, the next message
	// about a silent disk, and the lease. One that has passed was already handled, and would only make the timer spin.
	for _, at := range []time.Duration{c.io.lastGoodWriteAt + limit, c.io.lastGoodReadAt + limit, c.ballot.holdUntil,
		c.nextPing(), c.nextAnnouncement(), c.pause.leaseEnd} {
		if at > now {
			next = min(next, at)
		}
	}
	return next
}

// reportHungCall tells the other nodes of each call that takes too long. The log gets it less and less often, as it
// does other faults.
func (c *Core) reportHungCall(call Call, d time.Duration) {
	// For a repetition, again is a text that says how long the fault has lasted.
	if again, due := c.faults.note(c.now.Mono, faultOfCall, "a call hangs"); due {
		c.logf(Warning, "qdiskd: %s (system call) has hung for %d seconds%s", call, int(d/time.Second), again)
		// No member is evicted in maintenance mode, or if some node reaches the disk over a link between sites.
		if !c.cfg.Remote && !c.inMaintenance() {
			c.logf(Warning, "In %d more seconds, we will be evicted", int((c.cfg.silenceLimit()-d)/time.Second))
		}
	}
	c.emit(Announce{call})
}
