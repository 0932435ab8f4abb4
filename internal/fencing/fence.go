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
	// jobs has one job for each victim, sorted by node ID.
	jobs []*job
	// detached are jobs whose node came back just as the agent began. The agent goes on, because it has to switch
	// the node on again.
	detached []*job
	// lastRun is the Run of the newest Fence action.
	lastRun int
	delay   fenceDelay
	// checkPID is the process of a running fence_check, or 0.
	checkPID int
	// killed are the engines that this node has told to end, at most one for a node.
	killed []killedEngine
	// overrideOpen says that the FIFO of fence_ack_manual is open.
	overrideOpen bool
	// pausedUntil holds fencing back after this node was paused while there were victims.
	pausedUntil time.Time
}

// job is the fencing of a victim by this node.
type job struct {
	node      cluster.NodeID
	failureID uint64
	// statusOnly says that the node was never seen. The job then only asks whether it is off.
	statusOnly bool
	// seenAt is when this node learned of the victim.
	seenAt time.Time

	// released says that post_fail_delay or post_join_delay is over. The next two fields are zero until then.
	released bool
	// releasedAt is when the victim may be fenced, apart from a fence race.
	releasedAt time.Time
	// graceUntil takes the place of releasedAt while the node is in the cluster without its old daemon.
	graceUntil time.Time

	// probes ask whether the victim is off, while the next attempt waits for a fence race.
	probes probeSeries

	// attempt counts the attempts that have begun.
	attempt int
	// running says that the newest attempt has no result yet.
	running bool
	// run is the Run of the newest attempt.
	run int
	// startedAt is when the newest attempt began.
	startedAt time.Time
	// retryAt is the earliest time for the next attempt.
	retryAt time.Time
	// mayHitUntil is how long the last attempt may still switch the node off, although it has failed.
	mayHitUntil time.Time
	// success is the operation that ends the victim, or nil.
	success *api.FenceOp

	// sentDone says that success was sent to the group.
	sentDone bool
	// sentIssued says that kindFenceIssued was sent, and has not come back yet.
	sentIssued bool

	// lastResult is the text of the last attempt's result. The log repeats it only now and then.
	lastResult string
	// logAgainAt is when the log next says that the victim is still there.
	logAgainAt time.Time
	// raceLogged says that the log has mentioned the wait for a fence race.
	raceLogged bool
	// arrivalLogged says that it has mentioned the wait for a relocation.
	arrivalLogged bool
	// wasLinked says that corosync had a link to the node at the last status check.
	wasLinked bool
}

// killedEngine is a node whose engine was told to end, in a ring.
type killedEngine struct {
	node cluster.NodeID
	ring uint64
}

// dropFinishedJobs removes the jobs whose victim has ended, and cancels their agents.
func (c *Core) dropFinishedJobs() {
	var remaining []*job
	for _, j := range c.work.jobs {
		v := c.state.victim(j.node)
		switch {
		case v != nil && v.failureID == j.failureID:
			remaining = append(remaining, j)
		case j.running:
			c.detachOrCancel(j)
		default:
			c.cancelEarly(&j.probes.run)
		}
	}
	c.work.jobs = remaining
}

// detachOrCancel deals with the running agent of a victim that has ended: see masterWork.detached.
func (c *Core) detachOrCancel(j *job) {
	r := c.findRecord(j.node)
	if !j.statusOnly && r != nil && r.how == api.HowMember {
		c.work.detached = append(c.work.detached, j)
	} else {
		c.actions = append(c.actions, Cancel{j.run})
	}
}

// fenceVictims does the work of the master: it keeps a job for each victim, and completes the change after the last.
func (c *Core) fenceVictims() {
	c.dropFinishedJobs()
	if len(c.state.victims) == 0 {
		c.change.blocked, c.change.phase = false, api.PhaseIdle
		c.sendComplete()
		return
	}
	for i := range c.state.victims {
		v := &c.state.victims[i]
		if c.job(v.node) == nil {
			j := &job{failureID: v.failureID, node: v.node, seenAt: c.now, statusOnly: c.neverSeen(v)}
			if v.fenceIssued { // The previous master has started an agent.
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
			c.send(command{
				kind: kindVictimDone, node: j.node, failureID: j.failureID, how: j.success.How, op: *j.success,
			})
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
	if c.awaitsArrival(j) {
		c.dropProbes(j)
		return
	}
	c.probeRival(j, v)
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
		// The node is back with a new daemon. Either it is switched off in a moment, or the
		// attempts have failed and it is left alone.
		if c.now.Before(j.mayHitUntil) {
			c.wakeAt(j.mayHitUntil)
		} else {
			j.retryAt = c.now.Add(c.cfg.OverrideTime) // The node joins meanwhile.
			c.sendFenceIssued(j, false)
		}
		return
	}
	due, at := c.nextTurn(j, v, base)
	if !due {
		c.logRaceWait(j, v, at)
		c.wakeAt(at)
		return
	}
	earlierAgentRuns := slices.ContainsFunc(c.work.detached, func(o *job) bool { return o.node == j.node })
	if !earlierAgentRuns {
		c.beginAttempt(j, v)
	}
}

// beginAttempt asks the daemon to fence a victim.
func (c *Core) beginAttempt(j *job, v *victim) {
	name := c.nodeName(j.node)
	c.dropProbes(j)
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
	loud := j.attempt <= loggedRetries || lines.String() != j.lastResult
	if loud || ev.Result.OK {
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
		j.mayHitUntil = c.now.Add(lateOffLimit) // A refusal would have come at once.
	}
	pause := c.retryPause(j.attempt)
	j.retryAt = c.now.Add(pause)
	c.log(slog.LevelDebug, "fence %s attempt %d failed, next in %s", name, j.attempt, pause)
	if c.ready() {
		c.send(command{kind: kindAttemptFailed, op: op})
	}
}

// retryPause returns the time between a failed attempt and the next one.
func (c *Core) retryPause(attempt int) time.Duration {
	p := c.cfg.OverrideTime
	for ; attempt > 1 && p < c.cfg.RetryMax; attempt-- {
		p *= 2
	}
	return min(p, c.cfg.RetryMax)
}

// sendFenceIssued tells the group that an agent may be switching a victim off, or no longer can.
func (c *Core) sendFenceIssued(j *job, issued bool) {
	if !j.sentIssued {
		j.sentIssued = true
		c.send(command{kind: kindFenceIssued, node: j.node, failureID: j.failureID, issued: issued})
	}
}

// hasRestarted reports whether the node of a victim is in the group with a new daemon.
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
	mustEnd := v.reason == api.ReasonProcess || stale
	alreadyKilled := slices.Contains(c.work.killed, k)
	if !mustEnd || !c.engine.has(v.node) || alreadyKilled {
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
		c.dropProbes(j)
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
