package executor

import (
	"slices"
	"time"
)

// LeaveLimit is how long a shutdown goes on while neither the cluster nor an agent
// gives any news; then this node stops its services alone. Our choice: a change of the
// membership takes 22 s with cman's default token.
const LeaveLimit = 30 * time.Second

// shutdown is the progress of an orderly end of the daemon.
type shutdown struct {
	asked     bool
	keep      bool      // leave the services running for the next process
	newsAt    time.Time // when the engine or an agent last reported something
	alone     bool      // this node no longer waits for the cluster
	announced bool      // the others were told
	left      bool      // this process has left the group
}

// advanceShutdown takes the next step of a shutdown, if one was asked for.
func (c *Core) advanceShutdown() {
	if !c.shutdown.asked || c.exited || c.shutdown.left {
		return
	}
	busy := slices.ContainsFunc(c.sortedLocals(), func(l *local) bool { return l.job.running() })
	if !busy && !c.shutdown.alone && !c.now.Before(c.shutdown.newsAt.Add(LeaveLimit)) {
		c.shutdown.alone = true
		c.beginEmergency("the cluster did not answer a shutdown")
		if c.conf.current != nil {
			c.stopAll()
			return
		}
	}
	if !c.releaseServices() || busy || !c.sayFarewell() {
		return
	}
	c.log(LevelNotice, "", "Disconnecting from CMAN")
	c.shutdown.left = true
	c.do(Leave{})
	if c.engine.lost {
		c.finish(0)
	}
}

// releaseServices gives up this node's services, and reports whether that is done.
func (c *Core) releaseServices() bool {
	switch me := c.me(); {
	case c.shutdown.keep:
		return true
	case c.shutdown.alone:
	case me != nil && me.Joined && c.current():
		return c.handOver(me)
	case c.join.initialized && !c.engine.lost && c.engine.quorum.Quorate:
		return false // it joins first, or the state is about to be current
	case !c.emergency.active() && c.anyMayRun():
		c.beginEmergency("shutdown without quorum")
		c.stopAll()
		return false
	}
	return !c.emergency.active() || c.conf.current == nil
}

// handOver asks the cluster to move this node's services, and reports whether it has.
func (c *Core) handOver(me *node) bool {
	if !c.shutdown.announced || !me.Leaving {
		c.shutdown.announced = true
		c.command("leaving", newWriter(cmdLeaving, c.stamp()).Bytes())
		return false
	}
	for _, r := range c.st.ordered() {
		if r.Owner == c.self.Node && !(c.st.frozen(r) && r.Task == noTask) {
			return false
		}
		if r.Testator == c.self.Node && r.Owner != c.self.Node && c.st.dismissible(r) {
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
		c.log(LevelNotice, "", "Exiting")
		c.do(Exit{Code: code})
	}
}
