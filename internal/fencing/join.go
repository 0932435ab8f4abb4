package fencing

import (
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// joining is this node's way into the fence domain, and out of it.
type joining struct {
	busy          bool // see Leave
	wanted, leave bool
	unfence       unfencing
	// before is the domain as the previous daemon of this node knew it.
	before []cluster.NodeID
	// orphaned is when the domain that was fencing this node lost its last member.
	orphaned time.Time
}

type unfencing uint8

const (
	unfenceNot unfencing = iota
	unfenceRuns
	unfenceDone
)

// advanceJoin introduces this daemon to the group, and joins or leaves the domain.
func (c *Core) advanceJoin() {
	mine := c.mine()
	if c.condemned() {
		c.sent.clean, c.sent.join = false, false // it says later that it is new
		return
	}
	if mine == nil {
		c.sent.leave, c.join.leave = false, false
		c.askToJoin()
		return
	}
	c.sent.join = false
	if c.join.leave && !c.sent.leave {
		c.sent.leave = true
		if c.join.busy {
			c.send(command{kind: kindLeaveBusy})
		} else {
			c.send(command{kind: kindLeave})
		}
	}
	c.tellRaceInput(mine)
}

// askToJoin says that this daemon is new. If it is to join, it unfences the node first.
func (c *Core) askToJoin() {
	if !c.sent.clean {
		c.sent.clean = true
		c.send(command{kind: kindClean})
	}
	if !c.join.wanted || c.sent.join || len(c.engine.members.Members) == 0 {
		return
	}
	if c.cfg.Unfence && c.join.unfence != unfenceDone {
		if c.join.unfence == unfenceNot {
			c.join.unfence = unfenceRuns
			c.out = append(c.out, Unfence{})
		}
		return
	}
	c.sent.join = true
	c.send(command{kind: kindJoin, nodes: c.candidates()})
}

func (c *Core) unfenced(r Result) {
	if c.join.unfence != unfenceRuns {
		return
	}
	name := c.name(c.self.Node)
	for _, e := range r.Entries {
		level := slog.LevelDebug
		if e.Code != api.CodeSuccess {
			level = slog.LevelError
		}
		c.log(level, "unfence %s", e.Line(name))
	}
	if !r.OK {
		c.join.unfence, c.join.wanted = unfenceNot, false
		c.log(slog.LevelError, "unfence %s failed: not joining the fence domain", name)
		return
	}
	c.join.unfence = unfenceDone
	c.log(slog.LevelInfo, "unfence %s success", name)
}

// condemned reports whether this node is about to lose its power. If no node is left
// to fence it, that ends once the last attempt can no longer switch it off.
func (c *Core) condemned() bool {
	x := c.st.victim(c.self.Node)
	if x == nil || !x.shot || len(c.st.domain) > 0 {
		c.join.orphaned = time.Time{}
		return x != nil && x.shot
	}
	if c.join.orphaned.IsZero() {
		c.join.orphaned = c.now
	}
	end := c.join.orphaned.Add(lateOff)
	if !c.now.Before(end) {
		return false
	}
	c.wake(end)
	return true
}
