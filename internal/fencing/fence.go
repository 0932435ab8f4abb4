package fencing

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// masterWork is the fencing that this node does as the master.
type masterWork struct {
	jobs []*job
	// detached are jobs whose node came back just as the agent began. The agent goes on,
	// because it has to switch the node on again.
	detached     []*job
	lastRun      int
	delay        fenceDelay
	checkPID     int // of a running fence_check, or 0
	killed       []killedEngine
	overrideOpen bool // the FIFO of fence_ack_manual is open
	// pausedUntil is set when this node was paused while there were victims.
	pausedUntil time.Time
}

// job is the fencing of a victim by this node.
type job struct {
	failureID uint64
	node      cluster.NodeID
	seenAt    time.Time // when this node knew of the victim
	// released says that the delay is over, base when the victim may be fenced
	// but for the race, and grace when that may be at the earliest while the node
	// is in the cluster.
	released               bool
	releasedAt, graceUntil time.Time
	attempt                int
	running                bool
	run                    int
	startedAt              time.Time
	retryAt                time.Time
	// success is the operation that made it off, if it did.
	success    *api.FenceOp
	sentDone   bool
	lastResult string // of the last attempt, for the limits of logging
	logAgainAt time.Time
	raceLogged bool // the wait for the race is in the log
	statusOnly bool // the node was never seen: it is looked at, and not fenced
	wasLinked  bool // corosync had a link to it at the last look
	sentIssued bool // kindShot was sent, and did not come back yet
	// mayHitUntil is until when the last attempt may still switch the node off.
	mayHitUntil time.Time
}

// killedEngine is a node whose engine was told to end, in a ring.
type killedEngine struct {
	node cluster.NodeID
	ring uint64
}

// fenceVictims is the work of the master.
func (c *Core) fenceVictims() {
	c.work.jobs = slices.DeleteFunc(c.work.jobs, func(j *job) bool {
		v := c.state.victim(j.node)
		gone := v == nil || v.failureID != j.failureID
		switch r := c.findRecord(j.node); {
		case !gone || !j.running:
		case !j.statusOnly && r != nil && r.how == api.HowMember:
			c.work.detached = append(c.work.detached, j)
		default:
			c.actions = append(c.actions, Cancel{j.run})
		}
		return gone
	})
	if len(c.state.victims) == 0 {
		c.change.blocked, c.change.phase = false, api.PhaseIdle
		c.sendComplete()
		return
	}
	for i := range c.state.victims {
		v := &c.state.victims[i]
		if c.job(v.node) == nil {
			j := &job{failureID: v.failureID, node: v.node, seenAt: c.now, statusOnly: c.neverSeen(v)}
			if v.fenceIssued { // by the master before
				j.mayHitUntil = c.now.Add(lateOffLimit)
			}
			c.work.jobs = append(c.work.jobs, j)
		}
	}
	slices.SortFunc(c.work.jobs, func(a, b *job) int { return int(int64(a.node) - int64(b.node)) })
	c.change.blocked = !c.ringsAgree() || !c.engine.quorate()
	if c.change.blocked {
		return
	}
	c.awaitDelay()
	for _, j := range c.work.jobs {
		c.advanceJob(j)
	}
	if !slices.ContainsFunc(c.work.jobs, func(j *job) bool { return !j.sentDone }) {
		c.sendComplete()
	}
}

// advanceJob begins the next attempt to fence a victim if it is time.
func (c *Core) advanceJob(j *job) {
	v := c.state.victim(j.node)
	if j.success != nil {
		if !j.sentDone {
			j.sentDone = true
			c.log(slog.LevelDebug, "send_victim_done cg %d flags 2 victim nodeid %d", c.change.seq, j.node)
			c.send(command{kind: kindVictimDone, node: j.node, failureID: j.failureID, how: j.success.How, op: *j.success})
		}
		return
	}
	if !j.released {
		return
	}
	if j.statusOnly {
		c.checkUnseen(j)
		return
	}
	base, over := c.awaitRelease(j)
	if !over {
		return
	}
	c.killEngine(v)
	if j.running {
		if !v.fenceIssued {
			c.sendFenceIssued(j, true)
		}
		return
	}
	if v.fenceIssued && c.hasRestarted(v) {
		// It came back as new. Either it is switched off in a moment, or the
		// attempts failed and it is left alone.
		if c.now.Before(j.mayHitUntil) {
			c.wakeAt(j.mayHitUntil)
		} else {
			j.retryAt = c.now.Add(c.cfg.OverrideTime) // it joins meanwhile
			c.sendFenceIssued(j, false)
		}
		return
	}
	if c.awaitTurn(j, v, base) {
		c.beginAttempt(j, v)
	}
}

// beginAttempt asks the shell to fence a victim.
func (c *Core) beginAttempt(j *job, v *victim) {
	name := c.nodeName(j.node)
	c.work.lastRun++
	j.attempt++
	j.running, j.run, j.startedAt = true, c.work.lastRun, c.now
	c.revision++
	switch {
	case j.attempt <= loggedRetries:
		c.log(slog.LevelInfo, "fencing node %s", name)
		j.logAgainAt = c.now.Add(retryLogEvery)
	case !c.now.Before(j.logAgainAt):
		c.log(slog.LevelInfo, "fencing node %s still retrying", name)
		j.logAgainAt = c.now.Add(retryLogEvery)
	}
	c.actions = append(c.actions, Fence{Run: j.run, Node: j.node, Name: name, Attempt: j.attempt})
	if !v.fenceIssued {
		c.sendFenceIssued(j, true)
	}
}

// attemptEnded takes the result of an attempt.
func (c *Core) attemptEnded(ev FenceEnded) {
	c.work.detached = slices.DeleteFunc(c.work.detached, func(j *job) bool { return j.run == ev.Run })
	i := slices.IndexFunc(c.work.jobs, func(j *job) bool { return j.running && j.run == ev.Run })
	if i < 0 {
		return
	}
	j := c.work.jobs[i]
	j.running = false
	c.revision++
	if j.statusOnly {
		c.unseenChecked(j, ev.Result)
		return
	}
	name := c.nodeName(j.node)
	op := api.FenceOp{
		Node: j.node, Name: name, Master: c.self.Node, OK: ev.Result.OK, Start: j.startedAt, End: c.now, Attempts: 1,
	}
	if v := c.state.victim(j.node); v != nil {
		op.Reason = v.reason
	}
	var lines strings.Builder
	for _, e := range ev.Result.Entries {
		lines.WriteString(e.Line(name) + "\n")
		op.Method, op.Device, op.Agent, op.Code, op.Detail = e.Method, e.Device, e.Agent, e.Code, e.Detail
	}
	if loud := j.attempt <= loggedRetries || lines.String() != j.lastResult; loud || ev.Result.OK {
		for _, e := range ev.Result.Entries {
			level := slog.LevelDebug
			if e.Code != api.CodeSuccess {
				level = slog.LevelError
			}
			c.log(level, "fence %s", e.Line(name))
		}
		word := "failed"
		if ev.Result.OK {
			word = "success"
		}
		c.log(slog.LevelError, "fence %s %s", name, word)
	}
	j.lastResult = lines.String()
	if ev.Result.OK {
		op.How = api.HowAgent
		j.success = &op
		return
	}
	j.mayHitUntil = c.now
	if c.now.Sub(j.startedAt) >= c.cfg.OffTime {
		j.mayHitUntil = c.now.Add(lateOffLimit) // a refusal comes at once
	}
	pause := c.retryPause(j.attempt)
	j.retryAt = c.now.Add(pause)
	c.log(slog.LevelDebug, "fence %s attempt %d failed, next in %s", name, j.attempt, pause)
	if c.ready() {
		c.send(command{kind: kindAttemptFailed, op: op})
	}
}

// retryPause is the time between a failed attempt and the next one.
func (c *Core) retryPause(attempt int) time.Duration {
	p := c.cfg.OverrideTime
	for ; attempt > 1 && p < c.cfg.RetryMax; attempt-- {
		p *= 2
	}
	return min(p, c.cfg.RetryMax)
}

// sendFenceIssued tells all that a victim is being fenced from here on, or no longer.
func (c *Core) sendFenceIssued(j *job, on bool) {
	if !j.sentIssued {
		j.sentIssued = true
		c.send(command{kind: kindFenceIssued, node: j.node, failureID: j.failureID, on: on})
	}
}

// hasRestarted says that the node of a victim is in the group with a new daemon.
func (c *Core) hasRestarted(v *victim) bool {
	return slices.ContainsFunc(c.replica.View().Members, func(m cluster.Member) bool {
		return m.Node == v.node && m.Instance != v.instance
	})
}

// killEngine ends the engine of a victim that is there: its fence daemon failed, or it
// came back without having been restarted. That is not fencing; it makes its
// daemons stop.
func (c *Core) killEngine(v *victim) {
	stale := c.replica.View().Has(cluster.Member{Node: v.node, Instance: v.instance})
	k := killedEngine{v.node, c.engine.members.Ring.Seq}
	if v.reason != api.ReasonProcess && !stale || !c.engine.has(v.node) || slices.Contains(c.work.killed, k) {
		return
	}
	c.work.killed = append(slices.DeleteFunc(c.work.killed, func(o killedEngine) bool { return o.node == v.node }), k)
	c.log(slog.LevelInfo, "telling cman to remove nodeid %d from cluster", v.node)
	reason := v.reason.String()
	if stale {
		reason = "came back without a restart"
	}
	c.actions = append(c.actions, Kill{v.node, reason})
}

func (c *Core) dropJobs() {
	for _, j := range c.work.jobs {
		if j.running {
			c.actions = append(c.actions, Cancel{j.run})
		}
	}
	c.work.jobs, c.work.delay = nil, fenceDelay{}
}

func (c *Core) job(id cluster.NodeID) *job {
	for _, j := range c.work.jobs {
		if j.node == id {
			return j
		}
	}
	return nil
}

// victimNow returns the victim of a running attempt, or else one that awaits a retry.
func (w *masterWork) victimNow() cluster.NodeID {
	for _, running := range []bool{true, false} {
		for _, j := range w.jobs {
			if j.running == running && j.attempt > 0 && j.success == nil {
				return j.node
			}
		}
	}
	return 0
}
