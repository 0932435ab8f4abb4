package executor

import (
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// phase is how far this node is on its way to being a working member.
type phase uint8

const (
	phaseWait    phase = iota // waits for the state, for quorum or for a configuration
	phaseInit                 // stops what should not run here, and checks what was left running
	phaseJoining              // has told the others what it runs
	phaseReady                // does what the state tells it to do
)

// joining is this node's progress toward being a working member.
type joining struct {
	phase          phase
	serial         uint32       // counts the attempts to join
	initialized    bool         // every service was stopped or adopted once
	readyAt        time.Time    // when phaseReady began
	earlierMembers []state.Node // the other working members then
}

// advanceJoin takes this node through the phases of joining as far as it can go now.
func (c *Core) advanceJoin() {
	if me := c.me(); me != nil && me.Joined && me.JoinSerial == c.join.serial && c.join.phase == phaseJoining {
		c.join.phase = phaseReady
		c.join.readyAt, c.join.earlierMembers = c.now, c.st.OtherMembers(c.self.Node)
	} else if c.join.phase == phaseReady && (me == nil || !me.Joined) {
		c.join.phase = phaseWait
	}
	if c.join.phase == phaseWait && c.mayJoin() {
		c.beginInit()
	}
	if c.join.phase == phaseInit {
		c.initAndJoin()
	}
}

// mayJoin reports whether this node has everything that it needs to join.
func (c *Core) mayJoin() bool {
	if c.emergency.active() || c.pause.active || c.shutdown.keepServices ||
		c.shutdown.requested && !c.join.initialized {
		return false
	}
	me := c.me()
	return c.conf.current != nil && len(c.st.Policy.Nodes) > 0 && c.quorate() && me != nil && me.Member && me.Quorate
}

// beginInit begins a new attempt to join.
func (c *Core) beginInit() {
	if !c.join.initialized {
		c.log(platform.LevelInfo, "", "Initializing Services")
		if c.adopting() {
			c.log(platform.LevelNotice, "", "Adopting the services that run: nothing is started or stopped")
		}
		if c.opt.SkipInit {
			c.log(platform.LevelInfo, "", "Skipping stop-before-start: overridden by administrator")
		}
	}
	for _, l := range c.sortedLocals() {
		if j := l.job; j != nil && j.op != resource.Stop {
			c.abandon(j) // it belongs to the last join
		}
		l.takeover = nil
	}
	c.cancelErrands((*errand).dispensable)
	clear(c.heirs.resigning) // the join revokes every appointment that names this node
	c.join.phase = phaseInit
	c.join.serial++
}

// initWindow is how many agents the first join has under way, so that thousands of
// services do not each hold the memory of a job. Ours: four times what the daemon runs
// at a time.
const initWindow = 256

// initAndJoin stops what this node should not run, then tells the others what it runs.
func (c *Core) initAndJoin() {
	adopting := c.adopting()
	if adopting && (c.me() == nil || !c.adoptAll()) {
		return
	}
	c.adoption.leftAlone = nil
	if !c.join.initialized && len(c.jobs.running) > initWindow/2 {
		return // refill the window in one pass, not after each agent
	}
	busy := false
	m := state.JoinMsg{
		Serial: c.join.serial, Leaving: c.shutdown.requested, ConfigVersion: c.conf.policy.Version,
		ConfigSum: c.conf.policy.Sum,
		Settings:  c.settings, Boot: c.opt.Boot,
	}
	for _, l := range c.sortedLocals() {
		if !l.possiblyRunning && len(c.jobs.running) >= initWindow {
			busy = true
			continue
		}
		if l.job == nil && !c.pause.active && !adopting {
			c.settleBeforeJoin(l)
		}
		if l.job != nil && !adopting {
			busy = true
		} else {
			c.declare(l, &m)
		}
	}
	if busy || c.exited {
		return
	}
	if !c.join.initialized {
		c.join.initialized = true
		c.log(platform.LevelInfo, "", "Services Initialized")
	}
	c.join.phase = phaseJoining
	for _, l := range c.locals {
		// What the state wants from now on is counted again.
		l.report.Kind, l.checkFailed, l.epoch, l.probeEpoch, l.stopOnLoss = state.NoReport, false, 0, 0, false
	}
	c.broadcast(m)
}

// declare adds a service to the join message if it may be running here.
func (c *Core) declare(l *localService, m *state.JoinMsg) {
	switch name := l.name; {
	case l.started && !l.stopFailed:
		m.Running = append(m.Running, name)
		if l.tree != nil {
			partial := false
			l.tree.All(func(n *resource.Node) { partial = partial || n.State == resource.Disabled })
			if partial {
				m.Partial = append(m.Partial, name)
			}
		}
	case l.possiblyRunning:
		m.Failed = append(m.Failed, name)
		if r := c.st.Records[name]; r != nil && r.LocationKnown {
			c.rebootIfUnstoppable(l)
		}
	}
}

// settleBeforeJoin stops, adopts or leaves alone a service before this node joins.
func (c *Core) settleBeforeJoin(l *localService) {
	r := c.st.Records[l.name]
	mine := r == nil || r.Owner == c.self.Node || r.Owner == 0 && !r.LocationKnown
	switch {
	case l.stopFailed:
		c.stopAgain(l, r)
	case !l.possiblyRunning:
		c.initialize(l, r)
	case !c.join.initialized && l.started && !l.initDone && mine && l.tree != nil:
		c.begin(l, resource.Status, forAdopt, state.NoTask, "")
	case !l.started || !mine:
		// It was being started or stopped when this process or its part of the
		// cluster ended, or others have it.
		c.begin(l, resource.Stop, forDisowned, state.NoTask, "")
	}
}

// initialize makes sure that a service that is not known to run here is stopped.
// A healthy guest is adopted instead.
func (c *Core) initialize(l *localService, r *state.Record) {
	guest := l.tree != nil && l.tree.KeepOnAdd()
	switch {
	case guest && l.probedAtJoin != c.join.serial:
		// A guest that runs is left alone; it may have come by a migration.
		l.probedAtJoin = c.join.serial
		if r != nil && r.Owner == c.self.Node {
			// It came, and nobody here took notice yet. If it is not well it has
			// to be stopped before anybody hears that it does not run here.
			l.possiblyRunning, l.started = true, true
			c.save()
		}
		c.begin(l, resource.Status, forAdopt, state.NoTask, "")
	case guest && l.probeFailed:
		// Something of it may run anyway.
		l.probeFailed = false
		c.begin(l, resource.Stop, forInit, state.NoTask, "")
	case !c.join.initialized && !l.initDone:
		l.initDone = true
		if l.tree != nil && !c.opt.SkipInit && !guest {
			c.begin(l, resource.Stop, forInit, state.NoTask, "")
		}
	}
}

// adoptDone takes the result of checking a service that was left running.
func (c *Core) adoptDone(l *localService, ok bool) {
	l.initDone = true
	frozen := c.settings.Get(state.SettingFrozen, l.name).On ||
		c.settings.Get(state.SettingDisarmed, "").Until > c.now.Unix()
	if !ok && l.started && frozen {
		// A person may be working on it. It is checked again when it is unfrozen.
		ok = true
		l.tree.All((*resource.Node).Recheck)
	}
	if ok {
		// What is optional and failed is repaired by the next check.
		l.possiblyRunning, l.started, l.checkNow = true, true, true
		l.tree.Adopt()
	} else {
		l.started = false // whatever may be running is stopped next
		l.probeFailed = !l.possiblyRunning && !c.opt.SkipInit
	}
}
