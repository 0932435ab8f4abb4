package executor

import (
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// When corosync ends or stays silent, or when quorum is lost, other nodes may take
// over. This node then stops all its services. If it cannot, it reboots at once.

// StopLimit is how long a node that has to stop everything, because it lost
// quorum or the engine, may take before it reboots at once. Our choice: twice the 60 s
// that the slowest usual stop (a guest, then its end by force) takes.
const StopLimit = 2 * time.Minute

// emergency is the time in which this node stops all its services on its own.
type emergency struct {
	why   string    // what has caused it; "" if there is no emergency
	since time.Time // when it began
}

func (e *emergency) active() bool { return e.why != "" }

// engineLost begins to stop everything: corosync has ended or no longer answers.
func (c *Core) engineLost() {
	if c.engine.lost {
		return
	}
	switch {
	case c.shutdown.left && !c.anyPossiblyRunning():
		c.finish(0) // it was on its way out
	default:
		c.engine.lost = true
		c.log(platform.LevelWarning, "", "#67: Shutting down uncleanly")
		c.beginEmergency("the cluster engine is gone")
	}
}

// quorumChanged begins to stop everything if quorum was lost.
func (c *Core) quorumChanged(ev cluster.Quorum) {
	had := c.engine.quorum.Quorate
	c.engine.quorum = ev
	switch {
	case !ev.Quorate && had:
		c.log(platform.LevelEmerg, "", "#1: Quorum Dissolved")
		c.beginEmergency("quorum was lost")
	case ev.Quorate && !had && c.join.initialized:
		c.log(platform.LevelNotice, "", "Quorum Regained")
	}
}

// beginEmergency begins to stop everything.
func (c *Core) beginEmergency(why string) {
	if !c.emergency.active() {
		c.emergency.why, c.emergency.since = why, c.now
		for _, l := range c.locals {
			l.stopFailed = l.stopFailed && !l.leftToAdmin // a person may have cleaned up since: try the stop again
		}
	}
	c.join.phase = phaseWait
	clear(c.inFlight)
}

// handleEmergency takes the next step of an emergency, if there is one.
func (c *Core) handleEmergency() {
	if !c.emergency.active() && !c.join.initialized && c.conf.current != nil && c.engine.quorum.Ring.Seq != 0 &&
		!c.engine.quorum.Quorate && len(c.saved) > 0 {
		c.beginEmergency("the process before this one left services running, and there is no quorum")
	}
	if c.engine.lost && c.adopting() {
		c.finish(1) // the next process finds the services again
		return
	}
	if c.emergency.active() && c.disarmedInEmergency() {
		// No other node starts a service before this one is off, so nothing needs to be stopped.
		c.emergency.since = c.now
		if c.engine.quorum.Quorate {
			c.emergency.why = ""
		}
		return
	}
	switch {
	case c.emergency.active() && c.conf.current != nil:
		c.stopAll()
	case c.engine.lost && len(c.saved) == 0:
		c.finish(1) // it never had anything to look after
	}
}

// disarmedInEmergency reports whether an emergency stops nothing, because the cluster is disarmed.
func (c *Core) disarmedInEmergency() bool {
	return c.adopting() || c.st.DisarmedUntil > c.now.Unix() && !c.engine.lost && !c.shutdown.requested
}

// stopAll stops everything that runs here, whatever the state says.
func (c *Core) stopAll() {
	c.claimMigrated()
	c.cancelErrands((*errand).dispensable)
	busy := false
	for _, l := range c.sortedLocals() {
		ok := c.stopUnclean(l)
		if !ok {
			c.hardDown("service " + l.name + " could not be stopped after " + c.emergency.why)
			return
		}
		busy = busy || l.job != nil
	}
	switch {
	case busy && c.now.Sub(c.emergency.since) > StopLimit:
		c.hardDown("services could not be stopped in time after " + c.emergency.why)
	case !busy:
		c.emergency.why = ""
		if c.engine.lost {
			c.finish(1)
		}
	}
}

// claimMigrated marks the guests that have migrated here unnoticed, so that they are
// stopped too.
func (c *Core) claimMigrated() {
	for _, r := range c.st.Records {
		if l := c.locals[r.Name]; l != nil && !l.possiblyRunning && l.tree != nil && l.tree.KeepOnAdd() &&
			l.job == nil && !l.stopOnLoss &&
			c.owns(r) && r.State == api.ServiceStarted {
			l.possiblyRunning, l.started, l.stopOnLoss = true, true, true
		}
	}
}

// stopUnclean begins or continues the emergency stop of a service. It returns false
// if the stop has failed.
func (c *Core) stopUnclean(l *localService) bool {
	l.report.Kind, l.checkFailed = state.NoReport, false
	if l.job != nil && l.job.op != resource.Stop {
		c.abandon(l.job)
	}
	if l.job != nil {
		c.issue(l.job) // it may have been held
		return true
	}
	if !l.possiblyRunning {
		return true
	}
	if !l.stopFailed {
		c.log(platform.LevelWarning, l.name, "#69: Unclean stop of %s", l.name)
		c.begin(l, resource.Stop, forDisowned, state.NoTask, "")
	}
	return !l.stopFailed
}

func (c *Core) hardDown(why string) {
	c.log(platform.LevelEmerg, "", "%s; this node goes down", why)
	c.do(HardDown{Reason: why})
	c.exited = true
}
