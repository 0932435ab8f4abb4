package fencing

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// work is the fencing that this node does as the master.
type work struct {
	jobs []*job
	// letGo are jobs whose node came back just as the agent began. The agent goes on,
	// because it has to switch the node on again.
	letGo    []*job
	lastRun  int
	delay    delay
	checkPID int // of a running fence_check, or 0
	killed   []killed
	override bool // the FIFO of fence_ack_manual is open
	// pausedUntil is set when this node was paused while there were victims.
	pausedUntil time.Time
}

// job is the fencing of a victim by this node.
type job struct {
	id   uint64
	node cluster.NodeID
	seen time.Time // when this node knew of the victim
	// released says that the delay is over, base when the victim may be fenced
	// but for the race, and grace when that may be at the earliest while the node
	// is in the cluster.
	released    bool
	base, grace time.Time
	attempt     int
	running     bool
	run         int
	started     time.Time
	next        time.Time
	// done is the operation that made it off, if it did.
	done     *api.FenceOp
	sentDone bool
	result   string // of the last attempt, for the limits of logging
	still    time.Time
	told     bool // the wait for the race is in the log
	look     bool // the node was never seen: it is looked at, and not fenced
	linked   bool // corosync had a link to it at the last look
	asked    bool // kindShot was sent, and did not come back yet
	// due is until when the last attempt may still switch the node off.
	due time.Time
}

// killed is a node whose engine was told to end, in a ring.
type killed struct {
	node cluster.NodeID
	ring uint64
}

// fence is the work of the master.
func (c *Core) fence() {
	c.work.jobs = slices.DeleteFunc(c.work.jobs, func(j *job) bool {
		v := c.st.victim(j.node)
		gone := v == nil || v.id != j.id
		switch r := c.find(j.node); {
		case !gone || !j.running:
		case !j.look && r != nil && r.how == api.HowMember:
			c.work.letGo = append(c.work.letGo, j)
		default:
			c.out = append(c.out, Cancel{j.run})
		}
		return gone
	})
	if len(c.st.victims) == 0 {
		c.change.blocked, c.change.wait = false, api.PhaseIdle
		c.complete()
		return
	}
	for i := range c.st.victims {
		v := &c.st.victims[i]
		if c.job(v.node) == nil {
			j := &job{id: v.id, node: v.node, seen: c.now, look: c.neverSeen(v)}
			if v.shot { // by the master before
				j.due = c.now.Add(lateOff)
			}
			c.work.jobs = append(c.work.jobs, j)
		}
	}
	slices.SortFunc(c.work.jobs, func(a, b *job) int { return int(int64(a.node) - int64(b.node)) })
	c.change.blocked = !c.consistent() || !c.engine.quorate()
	if c.change.blocked {
		return
	}
	c.awaitDelay()
	for _, j := range c.work.jobs {
		c.attempt(j)
	}
	if !slices.ContainsFunc(c.work.jobs, func(j *job) bool { return !j.sentDone }) {
		c.complete()
	}
}

// attempt begins the next attempt to fence a victim if it is time.
func (c *Core) attempt(j *job) {
	v := c.st.victim(j.node)
	if j.done != nil {
		if !j.sentDone {
			j.sentDone = true
			c.log(slog.LevelDebug, "send_victim_done cg %d flags 2 victim nodeid %d", c.change.id, j.node)
			c.send(command{kind: kindDone, node: j.node, id: j.id, how: j.done.How, op: *j.done})
		}
		return
	}
	if !j.released {
		return
	}
	if j.look {
		c.look(j)
		return
	}
	base, over := c.awaitRelease(j)
	if !over {
		return
	}
	c.kill(v)
	if j.running {
		if !v.shot {
			c.tellShot(j, true)
		}
		return
	}
	if v.shot && c.back(v) {
		// It came back as new. Either it is switched off in a moment, or the
		// attempts failed and it is left alone.
		if c.now.Before(j.due) {
			c.wake(j.due)
		} else {
			j.next = c.now.Add(c.cfg.OverrideTime) // it joins meanwhile
			c.tellShot(j, false)
		}
		return
	}
	if c.awaitTurn(j, v, base) {
		c.beginAttempt(j, v)
	}
}

// beginAttempt asks the shell to fence a victim.
func (c *Core) beginAttempt(j *job, v *victim) {
	name := c.name(j.node)
	c.work.lastRun++
	j.attempt++
	j.running, j.run, j.started = true, c.work.lastRun, c.now
	c.revision++
	switch {
	case j.attempt <= loggedRetries:
		c.log(slog.LevelInfo, "fencing node %s", name)
		j.still = c.now.Add(stillEvery)
	case !c.now.Before(j.still):
		c.log(slog.LevelInfo, "fencing node %s still retrying", name)
		j.still = c.now.Add(stillEvery)
	}
	c.out = append(c.out, Fence{Run: j.run, Node: j.node, Name: name, Attempt: j.attempt})
	if !v.shot {
		c.tellShot(j, true)
	}
}

// ended takes the result of an attempt.
func (c *Core) ended(ev Ended) {
	c.work.letGo = slices.DeleteFunc(c.work.letGo, func(j *job) bool { return j.run == ev.Run })
	i := slices.IndexFunc(c.work.jobs, func(j *job) bool { return j.running && j.run == ev.Run })
	if i < 0 {
		return
	}
	j := c.work.jobs[i]
	j.running = false
	c.revision++
	if j.look {
		c.looked(j, ev.Result)
		return
	}
	name := c.name(j.node)
	op := api.FenceOp{
		Node: j.node, Name: name, Master: c.self.Node, OK: ev.Result.OK, Start: j.started, End: c.now, Attempts: 1,
	}
	if v := c.st.victim(j.node); v != nil {
		op.Reason = v.reason
	}
	var lines strings.Builder
	for _, e := range ev.Result.Entries {
		lines.WriteString(e.Line(name) + "\n")
		op.Method, op.Device, op.Agent, op.Code, op.Detail = e.Method, e.Device, e.Agent, e.Code, e.Detail
	}
	if loud := j.attempt <= loggedRetries || lines.String() != j.result; loud || ev.Result.OK {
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
	j.result = lines.String()
	if ev.Result.OK {
		op.How = api.HowAgent
		j.done = &op
		return
	}
	j.due = c.now
	if c.now.Sub(j.started) >= c.cfg.OffTime {
		j.due = c.now.Add(lateOff) // a refusal comes at once
	}
	pause := c.retryPause(j.attempt)
	j.next = c.now.Add(pause)
	c.log(slog.LevelDebug, "fence %s attempt %d failed, next in %s", name, j.attempt, pause)
	if c.ready() {
		c.send(command{kind: kindFailed, op: op})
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

// tellShot tells all that a victim is being fenced from here on, or no longer.
func (c *Core) tellShot(j *job, on bool) {
	if !j.asked {
		j.asked = true
		c.send(command{kind: kindShot, node: j.node, id: j.id, on: on})
	}
}

// back says that the node of a victim is in the group with a new daemon.
func (c *Core) back(v *victim) bool {
	return slices.ContainsFunc(c.replica.View().Members, func(m cluster.Member) bool {
		return m.Node == v.node && m.Instance != v.instance
	})
}

// kill ends the engine of a victim that is there: its fence daemon failed, or it
// came back without having been restarted. That is not fencing; it makes its
// daemons stop.
func (c *Core) kill(v *victim) {
	stale := c.replica.View().Has(cluster.Member{Node: v.node, Instance: v.instance})
	k := killed{v.node, c.engine.members.Ring.Seq}
	if v.reason != api.ReasonProcess && !stale || !c.engine.has(v.node) || slices.Contains(c.work.killed, k) {
		return
	}
	c.work.killed = append(slices.DeleteFunc(c.work.killed, func(o killed) bool { return o.node == v.node }), k)
	c.log(slog.LevelInfo, "telling cman to remove nodeid %d from cluster", v.node)
	reason := v.reason.String()
	if stale {
		reason = "came back without a restart"
	}
	c.out = append(c.out, Kill{v.node, reason})
}

func (c *Core) dropJobs() {
	for _, j := range c.work.jobs {
		if j.running {
			c.out = append(c.out, Cancel{j.run})
		}
	}
	c.work.jobs, c.work.delay = nil, delay{}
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
func (w *work) victimNow() cluster.NodeID {
	for _, running := range []bool{true, false} {
		for _, j := range w.jobs {
			if j.running == running && j.attempt > 0 && j.done == nil {
				return j.node
			}
		}
	}
	return 0
}
