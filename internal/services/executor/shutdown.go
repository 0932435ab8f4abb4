package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// LeaveLimit is how long a shutdown goes on while neither the cluster nor an agent
// gives any news; then this node stops its services alone. Our choice: a change of the
// membership takes 22 s with cman's default token.
const LeaveLimit = 30 * time.Second

// shutdown is the progress of an orderly end of the daemon.
type shutdown struct {
	requested    bool
	keepServices bool      // leave the services running for the next process
	lastEventAt  time.Time // when the engine or an agent last reported something
	alone        bool      // this node no longer waits for the cluster
	announced    bool      // the others were told
	left         bool      // this process has left the group
}

// advanceShutdown takes the next step of a shutdown, if one was asked for.
func (c *Core) advanceShutdown() {
	if !c.shutdown.requested || c.exited || c.shutdown.left {
		return
	}
	busy := slices.ContainsFunc(c.sortedLocals(), func(l *localService) bool { return l.job.running() })
	if !busy && !c.shutdown.alone && !c.now.Before(c.shutdown.lastEventAt.Add(LeaveLimit)) {
		c.shutdown.alone = true
		c.beginEmergency("the cluster did not answer a shutdown")
		if c.conf.current != nil {
			c.stopAll()
			return
		}
	}
	released := c.releaseServices()
	if !released || busy {
		return
	}
	sent := c.sendRelease()
	if !sent {
		return
	}
	c.log(platform.LevelNotice, "", "Disconnecting from CMAN")
	c.shutdown.left = true
	c.do(Leave{})
	if c.engine.lost {
		c.finish(0)
	}
}

// releaseServices gives up this node's services, and reports whether that is done.
func (c *Core) releaseServices() bool {
	switch me := c.me(); {
	case c.shutdown.keepServices:
		return true
	case c.shutdown.alone:
		return !c.emergency.active() || c.conf.current == nil
	case me != nil && me.Joined && c.current():
		return c.handOver(me)
	case c.join.initialized && !c.engine.lost && c.engine.quorum.Quorate:
		return false // it joins first, or the state is about to be current
	case !c.emergency.active() && c.anyPossiblyRunning():
		c.beginEmergency("shutdown without quorum")
		c.stopAll()
		return false
	}
	return !c.emergency.active() || c.conf.current == nil
}

// handOver asks the cluster to move this node's services, and reports whether it has.
func (c *Core) handOver(me *state.Node) bool {
	if !c.shutdown.announced || !me.Leaving {
		c.shutdown.announced = true
		c.broadcast(state.LeavingMsg{})
		return false
	}
	for _, r := range c.st.OrderedRecords() {
		if r.Owner == c.self.Node && !(c.st.Unmanaged(r) && r.Task == state.NoTask) {
			return false
		}
		if r.AppointedBy == c.self.Node && r.Owner != c.self.Node {
			return false // only this node can dismiss the heir
		}
	}
	return true
}

// giveUp leaves a group that this process cannot belong to.
func (c *Core) giveUp() {
	if !c.shutdown.left {
		c.shutdown.left = true
		c.do(Leave{})
		c.finish(1)
	}
}

func (c *Core) finish(code int) {
	if !c.exited {
		c.exited = true
		c.log(platform.LevelNotice, "", "Exiting")
		c.do(Exit{Code: code})
	}
}

// Answerable reports whether other nodes must assume that a service runs on this one.
func (c *Core) Answerable() bool {
	return c.current() && c.st.IsOwnerOrHeir(c.self.Node)
}

// sendRelease sends the last message of this process, a ReleaseMsg, and reports whether the process may leave. It
// first stops what may have come here unnoticed: a virtual machine, or anything before the first join.
func (c *Core) sendRelease() bool {
	if c.shutdown.keepServices || c.engine.lost || c.conf.current == nil || !c.Answerable() {
		return true
	}
	var m state.ReleaseMsg
	busy := false
	for _, r := range c.st.OrderedRecords() {
		l := c.locals[r.Name]
		if r.Owner != c.self.Node && r.Heir != c.self.Node || l == nil || l.tree == nil || l.possiblyRunning {
			continue
		}
		sure := c.join.initialized && !l.tree.KeepOnAdd()
		if !sure && !l.stoppedForShutdown && l.job == nil && !c.shutdown.alone {
			c.begin(l, resource.Stop, forRelease, state.NoTask, "")
		}
		if sure || l.stoppedForShutdown && !l.stopFailed {
			m = append(m, r.Name)
		} else if l.job != nil && !c.shutdown.alone {
			busy = true
		}
	}
	if !busy && len(m) > 0 {
		c.broadcast(m)
	}
	return !busy
}
