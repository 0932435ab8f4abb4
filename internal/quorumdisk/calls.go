package quorumdisk

import "time"

// calls are those of the disk: what is under way, and when it last went well.
type calls struct {
	reading   bool
	readBegan time.Duration
	writes    []pendingWrite
	// lastRead and lastWrite are when the last good ones began; a write of this
	// node's block alone counts.
	lastRead, lastWrite time.Duration
	took                []time.Duration // by the last writes, in a ring
	next                int
}

type pendingWrite struct {
	node  int
	began time.Duration
}

// pending is the call that is under way, and since when.
func (d *calls) pending() (time.Duration, Call) {
	switch {
	case d.reading:
		return d.readBegan, CallRead
	case len(d.writes) > 0:
		return d.writes[0].began, CallWrite
	}
	return 0, 0
}

// silent is for how long the disk has not answered well.
func (d *calls) silent(now time.Duration) time.Duration {
	return max(now-d.lastWrite, now-d.lastRead)
}

// maxWriteTimes is how many writes the mean is of (qdiskd).
const maxWriteTimes = 60

func (d *calls) tookWrite(t time.Duration) {
	if len(d.took) < maxWriteTimes {
		d.took = append(d.took, t)
		return
	}
	d.took[d.next] = t
	d.next = (d.next + 1) % maxWriteTimes
}

// times are the mean of the last writes and the one before the last.
func (d *calls) times() (mean, before Elapsed) {
	var sum time.Duration
	for _, t := range d.took {
		sum += t
	}
	n := len(d.took)
	if n == 0 {
		return
	}
	mean = elapsed(sum / time.Duration(n))
	if n > 1 {
		before = elapsed(d.took[(d.next+n-2)%n])
	}
	return mean, before
}

func elapsed(d time.Duration) Elapsed {
	return Elapsed{uint32(d / time.Second), uint32(d % time.Second / time.Microsecond)}
}

// watch looks after the disk while nothing else happens, and sets the timer.
func (c *Core) watch() {
	if c.phase == phaseNew || c.phase == phaseEnd {
		return
	}
	limit, silent := c.cfg.limit(), c.calls.silent(c.now.Mono)
	if c.phase == phaseRun && silent >= limit && c.ballot.cast {
		// Others may evict this node from now on, and count without it.
		c.logf(Critical, "The quorum disk has been silent for %s; withdrawing its votes", seconds(silent))
		c.poll(false)
	}
	switch {
	case c.phase == phaseRun && silent >= limit && c.cfg.IOTimeout:
		what, d := "send a heartbeat within", c.now.Mono-c.calls.lastWrite
		if d < limit {
			what, d = "read from qdisk within", silent
		}
		c.logf(Emergency, "Failed to %s %s (%s) - REBOOTING", what, plural(limit), micros(d))
		c.reboot("the quorum disk is silent")
	case c.phase == phaseRun && silent >= limit && c.stopping:
		c.end(0, "stopped; the disk is silent, and says nothing of a successor")
	case c.phase == phaseLast && c.now.Mono-c.cycle.began >= limit:
		c.end(0, "the last block could not be written")
	default:
		c.ping()
		c.do(SetTimer{c.wake()})
	}
}

// wake is when there is something to do next, if nothing happens before.
func (c *Core) wake() time.Duration {
	now, limit := c.now.Mono, c.cfg.limit()
	next := now + c.cfg.Interval
	if c.cycle.idle {
		next = c.cycle.next
	} else if began, call := c.calls.pending(); call != 0 && !c.cycle.told {
		// Half of the time until eviction (the original's I/O watchdog).
		if tell := began + limit/2; now < tell {
			next = min(next, tell)
		} else {
			c.cycle.told = true
			c.hangs(call, now-began)
		}
	}
	for _, at := range []time.Duration{c.calls.lastWrite + limit, c.calls.lastRead + limit, c.ballot.hold,
		c.nextPing()} {
		if at > now {
			next = min(next, at)
		}
	}
	return next
}

// hangs tells of a call that takes too long. A disk whose calls do so again and
// again is in the log as other faults are; the others hear of each.
func (c *Core) hangs(call Call, d time.Duration) {
	if again, due := c.faults.due(c.now.Mono, faultOfCall, "a call hangs"); due {
		c.logf(Warning, "qdiskd: %s (system call) has hung for %d seconds%s", call, int(d/time.Second), again)
		c.logf(Warning, "In %d more seconds, we will be evicted", int((c.cfg.limit()-d)/time.Second))
	}
	c.do(Announce{call})
}
