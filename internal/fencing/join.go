package fencing

import (
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// joinState is this node's way into the fence domain, and out of it.
type joinState struct {
	// joinWanted says that Join was asked for, and neither Leave nor a failed unfencing has taken it back.
	joinWanted bool
	// leaveWanted says that Leave was asked for, and this node is still a member.
	leaveWanted bool
	// busy is Leave.Busy.
	busy    bool
	unfence unfenceState
	// previousDomain is the domain as the previous daemon of this node knew it.
	previousDomain []cluster.NodeID
	// orphanedAt is when the domain that was fencing this node lost its last member. It is zero otherwise.
	orphanedAt time.Time
}

type unfenceState uint8

const (
	unfencePending unfenceState = iota
	unfenceRunning
	unfenceDone
)

// advanceJoin introduces this daemon to the group, and joins or leaves the domain.
func (c *Core) advanceJoin() {
	mine := c.localMember()
	if c.isBeingFenced() {
		c.sent.newDaemon, c.sent.join = false, false // It introduces itself again later.
		return
	}
	if mine == nil {
		c.sent.leave, c.join.leaveWanted = false, false
		c.askToJoin()
		return
	}
	c.sent.join = false
	if c.join.leaveWanted && !c.sent.leave {
		c.sent.leave = true
		if c.join.busy {
			c.send(command{kind: kindLeaveBusy})
		} else {
			c.send(command{kind: kindLeave})
		}
	}
	c.sendRaceInput(mine)
}

// askToJoin says that this daemon is new. If it is to join, it unfences the node first.
func (c *Core) askToJoin() {
	if !c.sent.newDaemon {
		c.sent.newDaemon = true
		c.send(command{kind: kindNewDaemon})
	}
	if !c.join.joinWanted || c.sent.join || len(c.engine.members.Members) == 0 {
		return
	}
	if c.cfg.Unfence && c.join.unfence != unfenceDone {
		if c.join.unfence == unfencePending {
			c.join.unfence = unfenceRunning
			c.actions = append(c.actions, Unfence{})
		}
		return
	}
	c.sent.join = true
	c.send(command{kind: kindJoin, startupVictims: c.startupVictims()})
}

func (c *Core) unfenceEnded(r Result) {
	if c.join.unfence != unfenceRunning {
		return
	}
	name := c.nodeName(c.self.Node)
	for _, e := range r.Entries {
		level := slog.LevelDebug
		if e.Code != api.CodeSuccess {
			level = slog.LevelError
		}
		c.log(level, "unfence %s", e.Line(name))
	}
	if !r.OK {
		c.join.unfence, c.join.joinWanted = unfencePending, false
		c.log(slog.LevelError, "unfence %s failed: not joining the fence domain", name)
		return
	}
	c.join.unfence = unfenceDone
	c.log(slog.LevelInfo, "unfence %s success", name)
}

// isBeingFenced reports whether this node is about to lose its power. If no node is left
// to fence it, that ends once the last attempt can no longer switch it off.
func (c *Core) isBeingFenced() bool {
	x := c.state.victim(c.self.Node)
	if x == nil || !x.fenceIssued || len(c.state.members) > 0 {
		c.join.orphanedAt = time.Time{}
		return x != nil && x.fenceIssued
	}
	if c.join.orphanedAt.IsZero() {
		c.join.orphanedAt = c.now
	}
	end := c.join.orphanedAt.Add(lateOffLimit)
	if !c.now.Before(end) {
		return false
	}
	c.wakeAt(end)
	return true
}
