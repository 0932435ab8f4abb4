package executor

import (
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

// A run of an agent has three results: good, bad, and nothing found out
// (AgentEnded.Unknown), when this node was short of something or somebody who
// knows did not answer. The third one stays on this node: the state of the
// cluster never hears of it. A check of a started service leaves it as it is and
// is repeated; anything else is tried again within these limits, which are ours.
const (
	// RepeatStop is how long a stop that cannot be run is tried again before it
	// counts as failed. Nobody can start the service elsewhere until it is
	// stopped, so there is nothing to gain from an early end.
	RepeatStop = 10 * time.Minute
	// RepeatStart is the same for a start and for all else: another node may be
	// able to do it.
	RepeatStart = time.Minute
	// repeatPause is between two tries; it doubles each time up to
	// repeatPauseMax.
	repeatPause    = time.Second
	repeatPauseMax = 10 * time.Second
	// AlarmAfter is how long this may go on before a person must hear of it.
	AlarmAfter = time.Minute
)

// unknownReason is what the log says of a third result; the agent's own line, just
// before it, says more.
const unknownReason = "this node is short of something, or a program that knows does not answer"

// describeCall names the work of a step: "stop ip:10.0.0.1 of service:web".
func describeCall(l *localService, call *resource.Call) string {
	verb, id := call.Action, call.Node.ID()
	if verb == "status" {
		verb = "check"
	}
	if id != l.name {
		id += " of " + l.name
	}
	return verb + " " + id
}

// repeat decides what follows a run that found or did nothing. It returns false
// if the job goes on with the exit status of its step.
func (c *Core) repeat(r *run) bool {
	j := r.job
	l, call := j.service, &r.step.Call
	check := call.Action == "status"
	if check && j.purpose == forStatus {
		c.unchecked(l, call)
		r.step.Exit = resource.ExitUnknown
		return false
	}
	if r.unknownCount == 0 {
		r.unknownSince, r.alarmed = c.now, false
	}
	limit := RepeatStart
	if call.Action == "stop" || check && !l.possiblyRunning {
		limit = RepeatStop
	}
	past := c.now.Sub(r.unknownSince)
	switch {
	case past >= limit && j.purpose != forProbe:
		if check && l.possiblyRunning {
			// It was well when the last process looked. The next checks go on.
			c.log(platform.LevelAlert, l.name, "Could not %s for %v; it counts as running",
				describeCall(l, call), limit)
			r.step.Exit = resource.ExitUnknown
		} else {
			c.log(platform.LevelAlert, l.name, "Could not %s for %v; this counts as a failure",
				describeCall(l, call), limit)
		}
		return false
	case r.unknownCount == 0:
		c.log(platform.LevelErr, l.name, "Cannot %s now: %s; trying again for up to %v",
			describeCall(l, call), unknownReason, limit)
	case past >= AlarmAfter && !r.alarmed:
		r.alarmed = true
		c.log(platform.LevelAlert, l.name,
			"Still cannot %s after %v; look at the processes, descriptors and memory of this node",
			describeCall(l, call), past.Round(time.Second))
	}
	r.retryAt = c.now.Add(min(repeatPause<<min(r.unknownCount, 4), repeatPauseMax))
	r.unknownCount++
	c.jobs.hold(j)
	return true
}

// unchecked notes that a check of a started service found nothing out.
func (c *Core) unchecked(l *localService, call *resource.Call) {
	past := c.now.Sub(l.uncheckedSince)
	switch {
	case l.unchecked == "":
		l.unchecked, l.uncheckedSince, l.alarmed = call.Node.ID(), c.now, false
		c.log(platform.LevelWarning, l.name, "Cannot %s now: %s; it counts as running",
			describeCall(l, call), unknownReason)
	case l.unchecked == call.Node.ID() && !l.alarmed && past >= AlarmAfter:
		l.alarmed = true
		c.log(platform.LevelAlert, l.name,
			"Still cannot %s after %v; look at the processes, descriptors and memory of this node",
			describeCall(l, call), past.Round(time.Second))
	}
}

// checked notes that an agent found something out or did something.
func (c *Core) checked(l *localService, resource string) {
	if l.unchecked == resource {
		c.log(platform.LevelNotice, l.name, "%s can be checked again", resource)
		l.unchecked = ""
	}
}
