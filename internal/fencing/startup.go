package fencing

import (
	"log/slog"
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// candidates are the nodes to be fenced if the domain begins with this node.
func (c *Core) candidates() (out []named) {
	if c.cfg.CleanStart {
		return nil
	}
	for _, n := range c.cfg.Nodes {
		if n.ID != c.self.Node && !c.engine.has(n.ID) && (n.Methods || !c.cfg.SkipUndefined) {
			out = append(out, named{n.ID, n.Name})
		}
	}
	return out
}

// neverSeen says that a victim was never seen, neither by this daemon nor by the one
// before it.
func (c *Core) neverSeen(v *victim) bool {
	return v.reason == api.ReasonStartup && !slices.Contains(c.join.before, v.node)
}

// look finds out whether a node is off that was never seen since the domain began.
// It may be starting, or nobody has started the cluster there yet, so it is not
// fenced: it is waited for, until it comes, is found to be off, or a person fences
// it or vouches for it.
func (c *Core) look(j *job) {
	switch {
	case j.running:
	case c.engine.has(j.node):
		j.done = &api.FenceOp{
			Node: j.node, Name: c.name(j.node), Master: c.self.Node, How: api.HowMember, OK: true, Start: c.now,
			End: c.now, Attempts: 1, Reason: api.ReasonStartup,
		}
		c.attempt(j)
	case c.now.Before(j.next):
		c.wake(j.next)
	default:
		c.work.lastRun++
		j.attempt++
		j.running, j.run, j.started = true, c.work.lastRun, c.now
		c.revision++
		c.out = append(c.out, Fence{Run: j.run, Node: j.node, Name: c.name(j.node), Attempt: j.attempt, Look: true})
	}
}

// looked takes the result of a look.
func (c *Core) looked(j *job, r Result) {
	name, text, linked := c.name(j.node), "", j.linked
	j.linked = r.Linked
	var last Entry // that decides: methods that cannot tell may follow it
	for _, e := range r.Entries {
		if last.Code != api.CodeStatusOn && (!r.OK || e.Code == api.CodeStatusOff) {
			last = e
		}
	}
	switch {
	case r.OK:
		c.log(slog.LevelInfo, "%s is off: no need to fence it", name)
		j.done = &api.FenceOp{Node: j.node, Name: name, Master: c.self.Node, How: api.HowAgent, OK: true,
			Start: j.started,
			End:   c.now, Attempts: 1, Reason: api.ReasonStartup,
			Method: last.Method, Device: last.Device, Agent: last.Agent, Code: last.Code}
		return
	case r.Linked && linked: // twice: it may have been about to join
		text = "corosync there can be reached, but does not join: " +
			"is its byte order, version or configuration another one?"
	case last.Code == api.CodeStatusOn:
		text = "it is on: start the cluster there"
	default:
		text = "it is not known to be off: " + last.Code.String()
	}
	if text != j.result || !c.now.Before(j.still) {
		j.result, j.still = text, c.now.Add(stillEvery)
		c.log(slog.LevelWarn, "%s has not joined the cluster, and services wait for it; %s. "+
			"If it hangs, run fence_node %s", name, text, name)
	}
	j.next = c.now.Add(c.retryPause(j.attempt))
}
