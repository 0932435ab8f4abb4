package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// ProbeLimit is how long a member may probe for a virtual machine before it counts as not found. It is rgmanager's
// limit for an answer.
const ProbeLimit = 10 * time.Second

// unprobedNodes returns the members of the cluster that have no working rgmanager, if the service is a virtual
// machine. It may have been moved there by hand, and nobody can be asked. Those nodes were known to run nothing, so it
// is started, and the log says so.
func (c *Core) unprobedNodes(r *state.Record) (out []cluster.NodeID) {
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

// waitsForJoiners reports whether the failed check of a virtual machine is held back. The machine may have been moved
// to a node that can be probed as soon as it has joined. After a pause of several nodes, each of them joins again.
func (c *Core) waitsForJoiners(l *localService, r *state.Record) bool {
	return c.now.Before(l.checkFailedAt.Add(JoinLimit)) && c.st.PolicyOf(r).Migratory &&
		slices.ContainsFunc(c.st.Nodes, func(n *state.Node) bool { return n.Member && !n.Joined })
}

// runProbe runs the probe that the cluster has asked this node for.
func (c *Core) runProbe(l *localService, r *state.Record) {
	if r.Refresh.Asking() {
		c.runRefresh(l, r)
		return
	}
	if l.probeEpoch == r.Epoch || l.report.Kind != state.NoReport {
		return
	}
	l.probeEpoch, l.probeStartedAt = r.Epoch, c.now
	c.agenda.probes = append(c.agenda.probes, l)
	if l.tree == nil {
		c.reportProbe(l, r.Epoch, false) // not in this node's configuration
		return
	}
	c.begin(l, resource.StatusInquiry, forProbe, state.NoTask, "")
}

func (c *Core) reportProbe(l *localService, epoch uint64, found bool) {
	c.queueReport(l, state.ReportProbed, epoch, found, 0)
	c.agenda.touched = append(c.agenda.touched, l)
}

// expireProbes ends the probes that take too long.
func (c *Core) expireProbes() {
	var late []*localService
	c.agenda.probes = slices.DeleteFunc(c.agenda.probes, func(l *localService) bool {
		// "Not known" is not "not here": the others wait until it is known.
		over := c.now.Sub(l.probeStartedAt) >= ProbeLimit && !l.job.repeating()
		if over {
			late = append(late, l)
		}
		return over
	})
	for _, l := range late {
		if j := l.job; j != nil && j.purpose == forProbe && !j.abandoned {
			c.log(platform.LevelWarning, l.name, "Looking for %s took longer than %v", l.name, ProbeLimit)
			c.abandon(j)
		}
	}
}
