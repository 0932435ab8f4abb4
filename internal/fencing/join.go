package fencing

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// joinState is this node's way into the fence domain, and out of it.
type joinState struct {
	// joinWanted says that Join was asked for, and Leave has not taken it back.
	joinWanted bool
	// leaveWanted says that Leave was asked for, and this node is still a member.
	leaveWanted bool
	// busy is Leave.Busy.
	busy    bool
	unfence unfenceState
	// unfenceFault says why the last unfencing has failed, and unfenceAt when the next one is due.
	unfenceFault string
	unfenceAt    time.Time
	// previousDomain is the domain as the previous daemon of this node knew it.
	previousDomain []cluster.NodeID
	// orphanedAt is when the domain that was fencing this node lost its last member. It is zero otherwise.
	orphanedAt time.Time
}

// unfencePause is between two attempts to unfence this node. Our choice: at a boot, a disk may come seconds or minutes
// after fenced.
const unfencePause = 5 * time.Second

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
		c.beginUnfencing()
		return
	}
	c.sent.join = true
	c.send(command{kind: kindJoin, startupVictims: c.startupVictims()})
}

// beginUnfencing begins an attempt if one is due.
func (c *Core) beginUnfencing() {
	switch {
	case c.join.unfence != unfencePending:
		return
	case c.now.Before(c.join.unfenceAt):
		c.wakeAt(c.join.unfenceAt)
	default:
		c.join.unfence = unfenceRunning
		c.actions = append(c.actions, Unfence{})
	}
}

// unfenceEnded takes the result of an attempt. Only a new fault is worth an error in the log.
func (c *Core) unfenceEnded(r Result) {
	if c.join.unfence != unfenceRunning {
		return
	}
	name, fault := c.nodeName(c.self.Node), unfenceFault(r)
	news := fault != c.join.unfenceFault
	for _, e := range r.Entries {
		level := slog.LevelDebug
		if e.Code != api.CodeSuccess && news {
			level = slog.LevelError
		}
		c.log(level, "unfence %s", e.Line(name))
	}
	c.join.unfenceFault = fault
	if r.OK {
		c.join.unfence = unfenceDone
		c.log(slog.LevelInfo, "unfence %s success", name)
		return
	}
	c.join.unfence, c.join.unfenceAt = unfencePending, c.now.Add(unfencePause)
	if news {
		c.log(slog.LevelError, "unfence %s failed: %s; trying again every %v before joining the fence domain",
			name, fault, unfencePause)
	}
}

// unfenceFault returns why an unfencing has failed, or "".
func unfenceFault(r Result) string {
	if r.OK {
		return ""
	}
	for _, e := range r.Entries {
		if e.Code != api.CodeSuccess {
			return e.Agent + ": " + cmp.Or(e.Detail, e.Code.String())
		}
	}
	return "its devices could not be run"
}

// Unfencing returns what this node waits for before it joins the fence domain, or "" if that is not its unfencing.
func (c *Core) Unfencing() string {
	if !c.join.joinWanted || !c.cfg.Unfence || c.join.unfence == unfenceDone {
		return ""
	}
	if c.join.unfence == unfenceRunning {
		return cmp.Or(c.join.unfenceFault, "its agent has not ended yet")
	}
	return c.join.unfenceFault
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
