package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// wantsFencing reports whether this node offers to be fenced for a service that it cannot
// stop.
func (c *Core) wantsFencing(l *localService) bool {
	n := c.conf.tree[l.name]
	return n != nil && n.Service().HardRecovery && c.mayBeFenced()
}

// mayBeFenced reports whether the others have a fence method for this node, and quorum without it.
func (c *Core) mayBeFenced() bool {
	conf := c.conf.current.Config
	if me := conf.NodeByID(int(c.self.Node)); me == nil || len(me.Methods) == 0 {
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
