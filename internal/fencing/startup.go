package fencing

import (
	"log/slog"
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// startupVictims returns the nodes that become victims if the domain begins with this node.
func (c *Core) startupVictims() (out []namedNode) {
	if c.cfg.CleanStart {
		return nil
	}
	for _, n := range c.cfg.Nodes {
		if n.ID != c.self.Node && !c.engine.has(n.ID) && (n.HasMethods || !c.cfg.SkipUndefined) {
			out = append(out, namedNode{n.ID, n.Name})
		}
	}
	return out
}

// neverSeen reports whether a victim was never seen, neither by this daemon nor by the one
// before it.
func (c *Core) neverSeen(v *victim) bool {
	return v.reason == api.ReasonStartup && !slices.Contains(c.join.previousDomain, v.node)
}

// checkUnseen finds out whether a node is off that was never seen since the domain began.
// It may be starting, or nobody has started the cluster there yet, so it is not
// fenced: it is waited for, until it comes, is found to be off, or a person fences
// it or confirms that it is off.
func (c *Core) checkUnseen(j *job) {
	if j.running {
		return
	}
	switch {
	case c.engine.has(j.node):
		j.success = &api.FenceOp{
			Node: j.node, Name: c.nodeName(j.node), Master: c.self.Node, How: api.HowMember, OK: true, Start: c.now,
			End: c.now, Attempts: 1, Reason: api.ReasonStartup,
		}
		c.advanceJob(j)
	case c.now.Before(j.retryAt):
		c.wakeAt(j.retryAt)
	default:
		c.work.lastRun++
		j.attempt++
		j.running, j.run, j.startedAt = true, c.work.lastRun, c.now
		c.revision++
		c.actions = append(c.actions,
			Fence{Run: j.run, Node: j.node, Name: c.nodeName(j.node), Attempt: j.attempt, StatusOnly: true})
	}
}

// unseenChecked takes the result of a status check.
func (c *Core) unseenChecked(j *job, r Result) {
	name, text, linked := c.nodeName(j.node), "", j.wasLinked
	j.wasLinked = r.Linked
	var last Entry // This entry decides. Methods that cannot tell may follow it.
	for _, e := range r.Entries {
		if last.Code != api.CodeStatusOn && (!r.OK || e.Code == api.CodeStatusOff) {
			last = e
		}
	}
	switch {
	case r.OK:
		c.log(slog.LevelInfo, "%s is off: no need to fence it", name)
		j.success = &api.FenceOp{Node: j.node, Name: name, Master: c.self.Node, How: api.HowAgent, OK: true,
			Start: j.startedAt,
			End:   c.now, Attempts: 1, Reason: api.ReasonStartup,
			Method: last.Method, Device: last.Device, Agent: last.Agent, Code: last.Code}
		return
	case r.Linked && linked: // Once is not enough: it may have been about to join.
		text = "corosync there can be reached, but does not join: " +
			"is its byte order, version or configuration another one?"
	case last.Code == api.CodeStatusOn:
		text = "it is on: start the cluster there"
	default:
		text = "it is not known to be off: " + last.Code.String()
	}
	if text != j.lastResult || !c.now.Before(j.logAgainAt) {
		j.lastResult, j.logAgainAt = text, c.now.Add(retryLogEvery)
		c.log(slog.LevelWarn, "%s has not joined the cluster, and services wait for it; %s. "+
			"If it hangs, run haobox node fence %s", name, text, name)
	}
	j.retryAt = c.now.Add(c.retryPause(j.attempt))
}
