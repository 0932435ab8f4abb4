package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// hintAfter is how long services wait for a node before the log says what a
// person can do. Our choice: longer than rgmanager takes to start.
const hintAfter = 15 * time.Second

// housekeeper is the state of housekeeping.
type housekeeper struct {
	nextAt   time.Time
	waitsFor string    // the nodes that services wait for, as last logged
	hintAt   time.Time // when to log what an administrator can do about them
}

// housekeeping does what the lowest member does for all, at most once a second.
func (c *Core) housekeeping() {
	if c.join.phase != phaseReady || c.now.Before(c.housekeeper.nextAt) || c.st.LowestMember() != c.self.Node ||
		!c.MayAct() {
		return
	}
	c.housekeeper.nextAt = c.now.Add(time.Second)
	c.compare()
	if t := c.st.DisarmedUntil; t != 0 && t <= c.now.Unix() {
		c.broadcast(state.RequestMsg{Request: state.Arm{}})
	}
	c.awaitUnknownNodes()
	if at := c.st.AttributesDueAt(); at != 0 && at <= c.now.Unix() {
		c.broadcast(state.RetryMsg{})
	}
	for _, r := range c.st.OrderedRecords() {
		if at := r.DueAt(); at != 0 && at <= c.now.Unix() {
			c.broadcast(state.RetryMsg{})
			break
		}
	}
}

// awaitUnknownNodes logs which nodes the services wait for, and ends the wait after
// Options.AssumeIdle.
func (c *Core) awaitUnknownNodes() {
	unknown := c.st.UnknownNodes()
	if names := c.st.NodeNames(unknown); names != c.housekeeper.waitsFor {
		c.housekeeper.waitsFor = names
		if names != "" {
			c.log(platform.LevelNotice, "", "Services wait until rgmanager runs on %s, or it is known to be off",
				names)
		}
		c.housekeeper.hintAt = c.now.Add(hintAfter)
	}
	if idle := c.idleNames(); idle != "" && !c.housekeeper.hintAt.IsZero() && !c.now.Before(c.housekeeper.hintAt) {
		c.housekeeper.hintAt = time.Time{}
		c.log(platform.LevelNotice, "", "If you know that none of them runs there, confirm it: haobox idle %s", idle)
	}
	for _, id := range unknown {
		n := c.st.Node(id)
		since, there := c.engine.since[id]
		if !n.Member && there && c.opt.AssumeIdle > 0 && c.now.Sub(since) >= c.opt.AssumeIdle &&
			c.now.Sub(c.join.readyAt) >= c.opt.AssumeIdle {
			c.broadcast(state.AssumeIdleMsg{Node: id})
		}
	}
}

// idleNames returns the nodes for which "haobox idle" works: members of the cluster that are not in the group. For
// others there is fence_ack_manual.
func (c *Core) idleNames() string {
	var ids []cluster.NodeID
	for _, id := range c.st.UnknownNodes() {
		if n := c.st.Node(id); !n.Member && slices.Contains(c.engine.members, id) {
			ids = append(ids, id)
		}
	}
	return c.st.NodeNames(ids)
}

// housekeepingDue adds the times at which housekeeping has something to do.
func (c *Core) housekeepingDue(next *earliest) {
	if c.join.phase == phaseReady && c.st.LowestMember() == c.self.Node {
		for _, r := range c.st.OrderedRecords() {
			if at := r.DueAt(); at != 0 {
				next.add(time.Unix(at+1, 0))
			}
		}
		if at := c.st.AttributesDueAt(); at != 0 {
			next.add(time.Unix(max(at, c.now.Unix()+1), 0))
		}
		if c.opt.AssumeIdle > 0 && len(c.st.UnknownNodes()) > 0 {
			next.add(c.now.Add(time.Second))
		}
	}
	if t := c.st.DisarmedUntil; t != 0 {
		next.add(time.Unix(max(t, c.now.Unix()+1), 0))
	}
}
