package fencing

import (
	"fmt"
	"log/slog"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// changeProgress is this node's progress through the newest change of the domain.
type changeProgress struct {
	// seq is the state.changeSeq that the other fields are about. It is 0 while this node is not a member.
	seq   uint64
	phase api.DomainPhase
	// master is the node that fences. It is chosen when all members have quorum for a change.
	master cluster.NodeID
	// blocked says that this node is the master, and waits for quorum before it fences.
	blocked bool
}

// advanceChange takes this node through the states of the newest change.
func (c *Core) advanceChange() {
	if c.ringsAgree() {
		c.engine.processedRing = max(c.engine.processedRing, c.engine.members.Ring.Seq)
		if c.engine.quorate() && len(c.state.victims) == 0 {
			c.engine.justGainedQuorum = false // A node that fails from now on gets post_fail_delay.
		}
	}
	mine := c.localMember()
	if mine == nil {
		c.change.phase, c.change.seq, c.change.blocked = api.PhaseIdle, 0, false
		c.dropJobs()
		return
	}
	if c.change.seq != c.state.changeSeq {
		c.change.seq = c.state.changeSeq
		c.change.phase = api.PhaseQuorum
		c.logged.notQuorate = false
		c.change.blocked = false
	}
	if c.change.phase == api.PhaseMessages && c.sent.start != c.change.seq {
		c.change.phase = api.PhaseQuorum // The kindStart was dropped.
	}
	if c.change.phase == api.PhaseQuorum {
		c.awaitQuorum(mine)
	}
	if c.change.phase == api.PhaseMessages {
		c.awaitMessages()
	}
	if c.change.phase == api.PhaseQuorum || c.change.phase == api.PhaseMessages {
		return
	}
	if c.change.master != c.self.Node {
		c.dropJobs()
		if c.change.phase == api.PhaseFencing && len(c.state.victims) > 0 {
			c.log(slog.LevelInfo, "fencing deferred to %s", c.nodeName(c.change.master))
		}
		c.change.phase = api.PhaseIdle
		return
	}
	if c.change.phase == api.PhaseFencing {
		c.fenceVictims()
	}
}

// awaitQuorum tells the others that this node is ready for the change, once it has quorum. It then goes on to the
// phase "messages".
func (c *Core) awaitQuorum(mine *member) {
	if !c.ringsAgree() {
		return
	}
	if !c.engine.quorate() {
		if !c.logged.notQuorate && c.engine.quorum.Ring == c.engine.members.Ring {
			c.logged.notQuorate = true
			c.log(slog.LevelDebug, "check_quorum not quorate")
		}
		return
	}
	v := c.replica.View()
	c.logRing()
	c.log(slog.LevelDebug, "check_ringid done cluster %d cpg %d:%d",
		c.engine.members.Ring.Seq, v.Ring.Node, v.Ring.Seq)
	c.log(slog.LevelDebug, "check_quorum done")
	if c.sent.start != c.change.seq {
		c.sent.start = c.change.seq
		failed := 0
		for _, x := range c.state.victims {
			failed += bit(x.failureID == c.change.seq)
		}
		c.logged.counts = fmt.Sprintf("started %d m %d j %d r %d f %d",
			mine.startedSeq, len(c.state.members), bit(c.state.joinPending), failed, failed)
		c.log(slog.LevelDebug, "send_start %d:%d flags %d %s",
			c.self.Node, c.change.seq, bit(!mine.established)|bit(mine.established)<<1, c.logged.counts)
		c.send(command{kind: kindStart, changeSeq: c.change.seq})
	}
	c.change.phase = api.PhaseMessages
}

// awaitMessages picks the master once all members are ready for the change. It then goes on to the phase "fencing".
func (c *Core) awaitMessages() {
	if slices.ContainsFunc(c.state.members, func(m member) bool { return m.startedSeq != c.change.seq }) {
		return
	}
	c.log(slog.LevelDebug, "wait_messages cg %d got all %d", c.change.seq, len(c.state.members))
	master, established := c.state.master()
	word := "low"
	if established {
		word = "complete"
	}
	c.log(slog.LevelDebug, "set_master from %d to %s node %d", c.change.master, word, master)
	c.change.master, c.change.phase = master, api.PhaseFencing
}

// sendComplete ends the change, once. The command arrives right after the kindVictimDone of the last victim, and no
// new victim comes without a new change.
func (c *Core) sendComplete() {
	if c.sent.complete != c.change.seq {
		c.sent.complete = c.change.seq
		c.log(slog.LevelDebug, "send_complete %d:%d flags 2 %s", c.self.Node, c.change.seq, c.logged.counts)
		c.send(command{kind: kindComplete, changeSeq: c.change.seq})
	}
}
