package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// LookLimit is how long a member may look for a guest; then it has not found
// it. rgmanager's limit for an answer.
const LookLimit = 10 * time.Second

// cannotLook are the members of the cluster without rgmanager, where a guest may
// have been moved by hand and nobody can be asked. When their rgmanager ended, or
// was not there, they were known to run nothing: so the guest is started, and a
// person is told.
func (c *Core) cannotLook(r *state.Record) (out []cluster.NodeID) {
	if !c.st.PolicyOf(r).Migratory {
		return nil
	}
	for _, id := range c.engine.members {
		if !c.st.Node(id).Alive() {
			out = append(out, id)
		}
	}
	return out
}

// JoinLimit is how long the failure of a guest waits for rgmanagers that are
// about to join. They join within a second or two; one that has to stop
// services first may take longer than anybody wants to wait.
const JoinLimit = 10 * time.Second

// waitsForLookers: a guest that is not well on its owner may have been moved, to
// a node whose rgmanager can be asked as soon as it has joined: after a pause of
// several nodes each of them joins again.
func (c *Core) waitsForLookers(l *local, r *state.Record) bool {
	end := l.failedAt.Add(JoinLimit)
	if !c.now.Before(end) || !c.st.PolicyOf(r).Migratory ||
		!slices.ContainsFunc(c.st.Nodes, func(n *state.Node) bool { return n.Member && !n.Joined }) {
		return false
	}
	c.agenda.dueBy(end)
	return true
}

// lookOn runs the check that this node was asked for.
func (c *Core) lookOn(l *local, r *state.Record) {
	if l.lookEpoch == r.Epoch || l.message.Kind != state.NoReport {
		return
	}
	l.lookEpoch, l.lookSince = r.Epoch, c.now
	c.agenda.looks = append(c.agenda.looks, l)
	if l.node == nil {
		c.reportLook(l, r.Epoch, false) // not in this node's configuration
		return
	}
	c.begin(l, resource.StatusInquiry, forLook, state.NoTask, "")
}

func (c *Core) reportLook(l *local, epoch uint64, found bool) {
	c.report(l, state.ReportProbed, epoch, found, 0)
	c.agenda.touched = append(c.agenda.touched, l)
}

// lookLate ends the looks that take too long.
func (c *Core) lookLate() {
	var late []*local
	c.agenda.looks = slices.DeleteFunc(c.agenda.looks, func(l *local) bool {
		// "Not known" is not "not here": the others wait until it is known.
		over := c.now.Sub(l.lookSince) >= LookLimit && !l.job.repeating()
		if over {
			late = append(late, l)
		}
		return over
	})
	for _, l := range late {
		if j := l.job; j != nil && j.why == forLook && !j.kill {
			c.log(platform.LevelWarning, l.name, "Looking for %s took longer than %v", l.name, LookLimit)
			c.abandon(j)
		}
	}
}
