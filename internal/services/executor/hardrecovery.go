package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// wantsFencing reports whether this node offers to be fenced for a service that it cannot
// stop. The others need a fence method for that, and quorum without it.
func (c *Core) wantsFencing(l *localService) bool {
	conf, n := c.conf.current.Config, c.conf.tree[l.name]
	if me := conf.NodeByID(int(c.self.Node)); n == nil || !n.HardRecovery() || me == nil || len(me.Methods) == 0 {
		return false
	}
	votes := conf.DeviceVotes()
	for _, x := range conf.Nodes {
		if id := cluster.NodeID(x.ID); id != c.self.Node && slices.Contains(c.engine.members, id) {
			votes += x.Votes
		}
	}
	return votes >= conf.Quorum(votes)
}

// fenceSelf leaves the cluster as a node that has failed, so that fenced fences it.
func (c *Core) fenceSelf() {
	c.log(platform.LevelEmerg, "", "%s; this node goes down", c.fenceReason)
	c.do(HardDown{Reason: c.fenceReason, Fence: true})
	c.exited = true
}
