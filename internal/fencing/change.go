package fencing

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// change is this node's progress through the newest change of the domain.
type change struct {
	id      uint64
	wait    api.DomainPhase
	master  cluster.NodeID
	blocked bool // fencing waits for quorum
}

// advanceChange takes this node through the states of the newest change.
func (c *Core) advanceChange() {
	if c.consistent() {
		c.engine.ring = max(c.engine.ring, c.engine.members.Ring.Seq)
		if c.engine.quorate() && len(c.st.victims) == 0 {
			c.engine.gained = false // who fails from now on did not wait for quorum
		}
	}
	mine := c.mine()
	if mine == nil {
		c.change.wait, c.change.id, c.change.blocked = api.PhaseIdle, 0, false
		c.dropJobs()
		return
	}
	if c.change.id != c.st.change {
		c.change.id, c.change.wait, c.said.notQuorate, c.change.blocked = c.st.change, api.PhaseQuorum, false, false
	}
	if c.change.wait == api.PhaseMessages && c.sent.start != c.change.id {
		c.change.wait = api.PhaseQuorum // what was sent is lost
	}
	if c.change.wait == api.PhaseQuorum && !c.awaitQuorum(mine) {
		return
	}
	if c.change.wait == api.PhaseMessages && !c.awaitMessages() {
		return
	}
	if c.change.master != c.self.Node {
		c.dropJobs()
		if c.change.wait == api.PhaseFencing && len(c.st.victims) > 0 {
			c.log(slog.LevelInfo, "fencing deferred to %s", c.name(c.change.master))
		}
		c.change.wait = api.PhaseIdle
		return
	}
	if c.change.wait == api.PhaseFencing {
		c.fence()
	}
}

// awaitQuorum tells the others that this node is ready for the change, once it has
// quorum. It reports whether the wait is over.
func (c *Core) awaitQuorum(mine *member) bool {
	if !c.consistent() {
		return false
	}
	if !c.engine.quorate() {
		if !c.said.notQuorate && c.engine.quorum.Ring == c.engine.members.Ring {
			c.said.notQuorate = true
			c.log(slog.LevelDebug, "check_quorum not quorate")
		}
		return false
	}
	v := c.replica.View()
	c.logRing()
	c.log(slog.LevelDebug, "check_ringid done cluster %d cpg %d:%d",
		c.engine.members.Ring.Seq, v.Ring.Node, v.Ring.Seq)
	c.log(slog.LevelDebug, "check_quorum done")
	if c.sent.start != c.change.id {
		c.sent.start = c.change.id
		failed := 0
		for _, x := range c.st.victims {
			failed += bit(x.id == c.change.id)
		}
		c.said.counts = fmt.Sprintf("started %d m %d j %d r %d f %d",
			mine.started, len(c.st.domain), bit(c.st.joining), failed, failed)
		c.log(slog.LevelDebug, "send_start %d:%d flags %d %s",
			c.self.Node, c.change.id, bit(!mine.complete)|bit(mine.complete)<<1, c.said.counts)
		c.send(command{kind: kindStart, change: c.change.id})
	}
	c.change.wait = api.PhaseMessages
	return true
}

// awaitMessages picks the master once all members are ready for the change. It reports
// whether the wait is over.
func (c *Core) awaitMessages() bool {
	if slices.ContainsFunc(c.st.domain, func(m member) bool { return m.started != c.change.id }) {
		return false
	}
	c.log(slog.LevelDebug, "wait_messages cg %d got all %d", c.change.id, len(c.st.domain))
	master, complete := c.st.master()
	word := "low"
	if complete {
		word = "complete"
	}
	c.log(slog.LevelDebug, "set_master from %d to %s node %d", c.change.master, word, master)
	c.change.master, c.change.wait = master, api.PhaseFencing
	return true
}

// complete ends the change, once. Sent right behind the word about the last
// victim it arrives behind it, and no victim comes without a new change.
func (c *Core) complete() {
	if c.sent.complete != c.change.id {
		c.sent.complete = c.change.id
		c.log(slog.LevelDebug, "send_complete %d:%d flags 2 %s", c.self.Node, c.change.id, c.said.counts)
		c.send(command{kind: kindComplete, change: c.change.id})
	}
}
