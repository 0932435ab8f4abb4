package fencing

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// A guest that is relocated stands still for a moment, and both hosts may call it inactive then. So nothing is asked
// about it, and it is not fenced, while its hypervisor says that it is moving. See docs/adr/0121.

// RelocationLimit is how long fencing waits for a victim that is moving. Ours: z/VM gives a relocation up when the
// guest has stood still for 10 s (MAXQUIESCE of VMRELOCATE), and a site may allow several times that.
const RelocationLimit = time.Minute

// relocation is a node that its hypervisor is moving.
type relocation struct {
	node cluster.NodeID
	// until is when the report ends, unless it is renewed.
	until time.Time
}

// relocations holds at most one entry for a node. Each daemon has its own, from the reports that it gets.
type relocations []relocation

func (all relocations) index(id cluster.NodeID) int {
	return slices.IndexFunc(all, func(r relocation) bool { return r.node == id })
}

func (all relocations) has(id cluster.NodeID) bool { return all.index(id) >= 0 }

// reportRelocation takes api.VoteMoving and api.VoteArrived.
func (c *Core) reportRelocation(v Vote) {
	if c.configuredNode(v.Node).ID == 0 {
		return
	}
	i, until := c.moving.index(v.Node), c.now.Add(cmp.Or(v.Lease, WatchLease))
	switch {
	case v.Verb == api.VoteArrived:
		c.log(slog.LevelInfo, "%s reports that the relocation of %s has ended; proving fencing again",
			v.Voter, c.nodeName(v.Node))
		c.reportEarly(api.EventReported, v.Node, v.Voter, "the end of a relocation")
		c.endRelocation(v.Node)
	case i >= 0:
		c.moving[i].until = until
	default:
		c.log(slog.LevelInfo, "%s reports that %s is moving to another host", v.Voter, c.nodeName(v.Node))
		c.moving = append(c.moving, relocation{v.Node, until})
		c.revision++
	}
}

// endRelocation proves all nodes again, because the one that has moved must also reach the devices of the others.
func (c *Core) endRelocation(id cluster.NodeID) {
	c.moving = slices.DeleteFunc(c.moving, func(r relocation) bool { return r.node == id })
	clear(c.proving.attempts)
	c.revision++
}

// expireRelocations ends the reports that were not renewed.
func (c *Core) expireRelocations() {
	for _, r := range slices.Clone(c.moving) {
		if c.now.Before(r.until) {
			c.wakeAt(r.until)
			continue
		}
		c.log(slog.LevelWarn, "the end of the relocation of %s was not reported; proving fencing again",
			c.nodeName(r.node))
		c.endRelocation(r.node)
	}
}

// awaitsArrival reports whether the next attempt at a victim must wait, because the victim is moving.
func (c *Core) awaitsArrival(j *job) bool {
	limit := j.seenAt.Add(RelocationLimit)
	if j.running || !c.moving.has(j.node) || !c.now.Before(limit) {
		return false
	}
	if !j.arrivalLogged {
		j.arrivalLogged = true
		c.log(slog.LevelWarn, "%s is moving to another host; fencing waits for its arrival, for at most %s",
			c.nodeName(j.node), limit.Sub(c.now).Round(time.Second))
	}
	c.wakeAt(limit)
	return true
}
