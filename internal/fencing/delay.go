package fencing

import (
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// fenceDelay is the post_fail_delay or post_join_delay before the victims of a change are fenced.
type fenceDelay struct {
	// changeSeq is the change for which the delay has begun.
	changeSeq uint64
	// setting names the delay in the log.
	setting string
	// length may be Forever.
	length    time.Duration
	startedAt time.Time
	// victims is how many victims were waiting at startedAt. The delay begins again when one of them comes back.
	victims int
	// checkUntil is how long a running fence_check may hold the delay up. It is zero if none was seen.
	checkUntil time.Time
}

// awaitDelay releases the waiting jobs after post_fail_delay or post_join_delay.
func (c *Core) awaitDelay() {
	d := &c.work.delay
	held := 0
	for _, j := range c.work.jobs {
		held += bit(!j.released)
	}
	if held == 0 {
		return
	}
	if d.changeSeq != c.change.seq {
		if c.work.checkPID != 0 {
			c.limitCheck()
			if c.now.Before(d.checkUntil) {
				c.wakeAt(d.checkUntil)
				return
			}
			c.killCheck()
		}
		c.beginDelay(held)
	}
	if held < d.victims {
		// Some came back: the others may be on their way too.
		d.victims, d.startedAt = held, c.now
		if d.length != Forever && (c.cfg.PostJoinDelay == Forever || c.cfg.PostJoinDelay > d.length) {
			d.setting, d.length = "post_join_delay (modified)", c.cfg.PostJoinDelay
		}
	}
	if d.length == Forever {
		return
	}
	end := d.startedAt.Add(d.length)
	if c.now.Before(end) {
		c.wakeAt(end)
		return
	}
	if d.length > 0 {
		c.log(slog.LevelDebug, "delay of %ds leaves %d victims", seconds(d.length), held)
	}
	for _, j := range c.work.jobs {
		if !j.released {
			j.released = true
			j.releasedAt, j.graceUntil = c.releaseTimes(j, end)
			c.log(slog.LevelDebug, "%s not a cluster member after %d sec %s",
				c.nodeName(j.node), seconds(d.length), d.setting)
		}
	}
}

// limitCheck sets the time by which the running fence_check must end, unless it is set already.
func (c *Core) limitCheck() {
	d := &c.work.delay
	if d.checkUntil.IsZero() {
		d.checkUntil = c.now.Add(c.cfg.CheckDelay)
		c.log(slog.LevelDebug, "delay fencing for fence_check_pid %d", c.work.checkPID)
	}
}

// killCheck asks the daemon to end the running fence_check.
func (c *Core) killCheck() {
	c.log(slog.LevelDebug, "kill fence_check_pid %d delay %d", c.work.checkPID, seconds(c.cfg.CheckDelay))
	c.actions = append(c.actions, StopCheck{c.work.checkPID})
	c.work.checkPID = 0
}

// beginDelay begins the delay for a number of victims.
func (c *Core) beginDelay(held int) {
	d := &c.work.delay
	*d = fenceDelay{
		changeSeq: c.change.seq, setting: "post_fail_delay", length: c.cfg.PostFailDelay, startedAt: c.now,
		victims: held,
	}
	if c.state.joinPending || c.engine.justGainedQuorum {
		d.setting, d.length = "post_join_delay", c.cfg.PostJoinDelay
	}
	c.log(slog.LevelDebug, "delay %s %d quorate_from_last_update %d",
		d.setting, seconds(d.length), bit(c.engine.justGainedQuorum))
}

// releaseTimes returns job.releasedAt and job.graceUntil for a delay that ends at end. An unsettled side of a race
// waits for the longer of the two configured delays, because the other side may have chosen that one.
func (c *Core) releaseTimes(j *job, end time.Time) (base, grace time.Time) {
	v := c.state.victim(j.node)
	if c.cfg.Race != RaceNone && !v.raceSettled {
		end = later(end, c.work.delay.startedAt.Add(max(c.cfg.PostJoinDelay, c.cfg.PostFailDelay)))
	}
	grace = later(end, j.seenAt.Add(processGrace))
	for _, n := range c.cfg.Nodes {
		if n.ID == j.node {
			end, grace = end.Add(n.Delay), grace.Add(n.Delay)
		}
	}
	return end, grace
}

// awaitRelease waits for a victim's delays, for news after a pause, and for fencing to be
// armed. base is the end of the delays.
func (c *Core) awaitRelease(j *job) (base time.Time, over bool) {
	base = j.releasedAt
	if j.rivalIsOff() {
		base = c.now
	}
	// A node that rebooted within the token timeout leaves and joins in one membership.
	v := c.state.victim(j.node)
	if c.engine.has(j.node) && !v.fenceIssued &&
		!c.replica.View().Has(cluster.Member{Node: j.node, Instance: v.instance}) {
		base = j.graceUntil
	}
	if first := later(base, c.work.pausedUntil); c.now.Before(first) {
		c.wakeAt(first)
		return base, false
	}
	if !j.running && c.disarmed() {
		c.wakeAt(c.state.disarm.Until)
		return base, false
	}
	return base, true
}

// detectPause holds fencing back if this node was paused since the last step.
func (c *Core) detectPause(now time.Time) {
	if gap := now.Sub(c.now); len(c.work.jobs) > 0 && gap >= c.cfg.PauseLimit {
		// The engine may have news that this Step does not know of. It needs a token timeout to learn that the
		// others have declared this node failed. It knows at once that the votes of a quorum disk have expired.
		wait := c.cfg.PauseLimit
		if gap >= c.cfg.Token {
			wait = c.cfg.Token
		}
		c.work.pausedUntil = later(c.work.pausedUntil, now.Add(wait))
		c.log(slog.LevelDebug, "paused for %s, waiting for news of the cluster", gap.Round(time.Millisecond))
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
