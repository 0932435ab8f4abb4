package fencing

import (
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
)

// This file has what the master, the one daemon that fences, waits for before it fences a victim, which is a failed
// node: post_fail_delay or post_join_delay, a running fence_check, the node's own delay, the restart of the victim's
// fence daemon, the end of maintenance mode, and the end of a relocation.
//
// A job is the fencing of one victim. It is held until post_fail_delay or post_join_delay is over, and released from
// then on. A change is a change of the fence domain's members, and each begins a new delay. Nothing here blocks: a
// function that has to wait asks with wakeAt to be called again.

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
func (fc *fencer) awaitDelay() {
	d := &fc.delay
	held := 0
	for _, j := range fc.jobs {
		held += phrase.Bit(!j.released)
	}
	if held == 0 {
		return
	}
	if d.changeSeq != fc.state.ChangeSeq {
		// The command fence_check may be using the fence devices. It gets some time to finish before the delay begins.
		if fc.checkPID != 0 {
			fc.limitCheck()
			if fc.now.Before(d.checkUntil) {
				fc.wakeAt(d.checkUntil)
				return
			}
			fc.killCheck()
		}
		fc.beginDelay(held)
	}
	if held < d.victims {
		// Some victims have come back, and the others may be on their way too. So the delay begins again, and is
		// lengthened to post_join_delay if that is longer.
		d.victims, d.startedAt = held, fc.now
		joinDelayIsLonger := fc.cfg.PostJoinDelay == Forever || fc.cfg.PostJoinDelay > d.length
		if d.length != Forever && joinDelayIsLonger {
			d.setting, d.length = "post_join_delay (modified)", fc.cfg.PostJoinDelay
		}
	}
	if d.length == Forever {
		return
	}
	end := d.startedAt.Add(d.length)
	if fc.now.Before(end) {
		fc.wakeAt(end)
		return
	}
	if d.length > 0 {
		fc.log(slog.LevelDebug, "delay of %ds leaves %d victims", seconds(d.length), held)
	}
	for _, j := range fc.jobs {
		if !j.released {
			fc.release(j, end)
			fc.log(slog.LevelDebug, "%s not a cluster member after %d sec %s",
				fc.nodeName(j.node), seconds(d.length), d.setting)
		}
	}
}

// limitCheck sets the time by which the running fence_check must end, unless it is set already.
func (fc *fencer) limitCheck() {
	d := &fc.delay
	if d.checkUntil.IsZero() {
		d.checkUntil = fc.now.Add(fc.cfg.CheckDelay)
		fc.log(slog.LevelDebug, "delay fencing for fence_check_pid %d", fc.checkPID)
	}
}

// killCheck asks the daemon to end the running fence_check.
func (fc *fencer) killCheck() {
	fc.log(slog.LevelDebug, "kill fence_check_pid %d delay %d", fc.checkPID, seconds(fc.cfg.CheckDelay))
	fc.do(StopCheck{fc.checkPID})
	fc.checkPID = 0
}

// beginDelay begins the delay for a number of victims.
func (fc *fencer) beginDelay(held int) {
	d := &fc.delay
	*d = fenceDelay{
		changeSeq: fc.state.ChangeSeq, setting: "post_fail_delay", length: fc.cfg.PostFailDelay, startedAt: fc.now,
		victims: held,
	}
	if fc.state.JoinPending || fc.engine.justGainedQuorum {
		d.setting, d.length = "post_join_delay", fc.cfg.PostJoinDelay
	}
	fc.log(slog.LevelDebug, "delay %s %d quorate_from_last_update %d",
		d.setting, seconds(d.length), phrase.Bit(fc.engine.justGainedQuorum))
}

// release sets the times of a job whose post_fail_delay or post_join_delay ends at end. The job's victim is in the
// state, because updateJobs has just run.
//
// In a fence race, both sides of a split take turns to fence, and the turns of both must count from the same time. If
// not all members had confirmed the input to the race (it is not settled), the other side may have chosen the other
// one of the two delays. So this side then waits for the longer one. A side that is settled does not wait, and keeps
// the difference in j.lead for its later turns.
func (fc *fencer) release(j *job, end time.Time) {
	// Forever is negative, so max ignores it.
	longer := later(end, fc.delay.startedAt.Add(max(fc.cfg.PostJoinDelay, fc.cfg.PostFailDelay)))
	if fc.cfg.Race != RaceNone && !fc.state.victim(j.node).RaceSettled {
		end = longer
	}
	j.released, j.lead = true, longer.Sub(end)
	// A node whose fence daemon has ended gets at least processGrace to start a new one.
	grace := later(end, j.seenAt.Add(processGrace))
	for _, n := range fc.cfg.Nodes {
		if n.ID == j.node {
			end, grace = end.Add(n.Delay), grace.Add(n.Delay)
		}
	}
	j.releasedAt, j.graceUntil = end, grace
}

// awaitRelease reports whether a victim's waits are over, and asks for a Tick if they are not. It waits for the
// victim's delays, for the current membership after this node was paused, and for the end of maintenance mode.
//
// base is the end of the delays, from which the turns of a fence race count. A victim that a probe has found off has
// no delay left. One whose fence daemon may be restarting gets the time for that.
func (fc *fencer) awaitRelease(j *job) (base time.Time, over bool) {
	if j.suspended && !fc.inMaintenance() {
		// The turns of a fence race begin anew. Otherwise the mode could end in one of the side that is to lose.
		j.suspended, j.releasedAt = false, later(j.releasedAt, fc.now.Add(fc.configuredNode(j.node).Delay))
	}
	j.suspended = fc.cfg.TwoNode && fc.inMaintenance()
	base = j.releasedAt
	if j.victimIsOff() {
		base = fc.now
	}
	if v := fc.state.victim(j.node); fc.mayBeRestarting(v) {
		base = later(j.graceUntil, fc.restartDeadline(v))
	}
	if first := later(base, fc.pausedUntil); fc.now.Before(first) {
		fc.wakeAt(first)
		return base, false
	}
	if !j.running && fc.inMaintenance() {
		fc.wakeAt(fc.clock.Deadline(fc.state.Maintenance.Until))
		return base, false
	}
	return base, true
}

// detectPause holds fencing back if this node was paused since the last step. It runs at the start of a step, while
// fc.now is still the time of the last one.
func (fc *fencer) detectPause(now time.Time) {
	if gap := now.Sub(fc.now); len(fc.jobs) > 0 && gap >= fc.cfg.PauseLimit {
		// This node may have lost quorum during the pause, so the engine gets time to say so. It knows at once that
		// the votes of a quorum disk have expired, so PauseLimit is enough after a short pause. After a pause of a
		// token timeout, the others may have declared this node failed, and the engine needs as long again to learn
		// that.
		wait := fc.cfg.PauseLimit
		if gap >= fc.cfg.Token {
			wait = fc.cfg.Token
		}
		fc.pausedUntil = later(fc.pausedUntil, now.Add(wait))
		fc.log(slog.LevelDebug, "paused for %s, waiting for the current membership",
			phrase.Duration(gap.Round(time.Millisecond)))
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// awaitsArrival reports whether the next attempt at a victim must wait, because the victim is moving.
func (fc *fencer) awaitsArrival(j *job) bool {
	if j.running || !fc.relocations.moving.has(j.node) {
		return false
	}
	limit := j.seenAt.Add(RelocationLimit)
	if !fc.now.Before(limit) {
		return false
	}
	if !j.arrivalLogged {
		j.arrivalLogged = true
		fc.log(slog.LevelWarn, "%s is moving to another host; fencing waits for its arrival, for at most %s",
			fc.nodeName(j.node), phrase.Duration(limit.Sub(fc.now).Round(time.Second)))
	}
	fc.wakeAt(limit)
	return true
}
