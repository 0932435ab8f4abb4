package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// This file runs the real rgmanager on a simulated host, and simulates its resource agents. A "part" is one resource
// of a service on a host. h.parts has its condition (down, partly, up or broken) under the key "service/resource".
// w.meter is set only if a test counts what the daemons do. rgmanager then gets the regular Ticks of a real node,
// which other runs leave out to save time.

// rgmanagerProcess is a simulated process of rgmanager, and implements its World.
type rgmanagerProcess struct {
	*rgmanager.Daemon
	h             *host
	engine        cluster.Engine
	dead          bool
	quorate       bool
	ring          ring
	runningAgents int
	wake          uint64                    // numbers the timers that Stepped sets; only the newest one has an effect
	announcedOff  map[cluster.NodeID]uint64 // the ring as of which each host was announced as off
	query         *followersQuery           // the one that holds its answer back, or nil
	// While lagging is true, the messages of the group wait in held (see lag).
	lagging bool
	held    []func()
	// saving is true while a simulated write of the settings is under way. It will write unsaved (see saveSettings).
	saving  bool
	unsaved []state.Setting
}

// startRgmanager starts rgmanager, unless the host has rebooted since h.bootCount was boot. On a frozen host, the
// start waits for the thaw.
func (h *host) startRgmanager(boot int) {
	h.run(func() {
		if h.bootCount != boot || !h.hasEngine() {
			return
		}
		if h.rgmanager != nil || len(h.w.services) == 0 {
			return
		}
		if h.halted || h.rgmanagerOff {
			return
		}
		e, err := h.w.sim.Engine(h.id)
		if err != nil {
			return // The engine is down. Its next start also starts rgmanager.
		}
		p := &rgmanagerProcess{h: h, engine: e, announcedOff: map[cluster.NodeID]uint64{}}
		opt := executor.Options{
			Newest: h.w.newestVersion("rgmanager", state.Oldest), Decoded: &h.w.decoded,
			SharedDecisions: state.MinHistory,
		}
		// Without a meter there are no regular Ticks from which rgmanager could tell that it was frozen, so it asks.
		if h.w.meter == nil {
			opt.Awake = func() bool {
				paused := h.paused
				h.paused = false
				return !paused
			}
		}
		p.Daemon = rgmanager.New(p, opt)
		h.rgmanager, h.paused, h.idle = p, false, false
		p.RestoreSettings(h.savedSettings)
		p.RestoreClock(h.savedClock)
		p.SetBoot(uint64(h.bootCount))
		if p.Start(h.savedServices) != nil {
			p.end() // The engine has refused it. The checks at the end report a host that stays without rgmanager.
			return
		}
		if h.w.fences == nil { // The run has no fenced, so the simulation says what that would say.
			p.UpdateFenceNode(api.FenceNode{ID: h.id, State: api.NodeMember})
		}
		h.checkReset()
		if h.lacks != nil { // The host lacks something that a service needs.
			h.checkReadiness()
		}
		h.After(time.Millisecond, h.fenced.notifyRgmanager) // It does nothing if h.fenced is nil.
		for _, o := range h.w.hosts {
			if o.offNow { // The stand-in for fenced has fenced that host, and the new process has not heard of it.
				p.Step(executor.NodeSafe{Node: o.id, Ring: o.offRing})
			}
		}
	})
}

// kill ends rgmanager and its agents abruptly.
func (p *rgmanagerProcess) kill() {
	p.end()
	p.h.w.sim.Kill(p.engine)
}

func (p *rgmanagerProcess) end() {
	p.dead = true
	p.Close()
	if p.h.rgmanager == p {
		p.h.rgmanager = nil
	}
}

// Now is what the host's clock shows.
func (p *rgmanagerProcess) Now() time.Time { return p.h.now() }

// After calls do while the process lives.
func (p *rgmanagerProcess) After(d time.Duration, do func()) {
	p.h.After(d, func() {
		if !p.dead {
			p.h.w.timerFired("rgmanager")
			do()
		}
	})
}

// Engine returns the host's engine, wrapped so that the rules can observe it.
func (p *rgmanagerProcess) Engine() cluster.Engine {
	return cluster.Via{Engine: p.engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		if p.holdBack(ev, deliver) {
			return
		}
		switch ev := ev.(type) {
		case cluster.Membership:
			p.ring.seq, p.ring.members, p.ring.since = ev.Ring.Seq, ev.Members, p.h.w.sim.Now()
			if p.h.w.disk != nil {
				p.ring.quorate = false // nobody knows before the disk was heard
			}
			p.h.w.scheduleFencingCheck()
		case cluster.Quorum:
			p.quorate, p.ring.quorate = ev.Quorate, ev.Quorate
			p.h.w.scheduleFencingCheck()
		case cluster.Lost:
			p.quorate, p.ring.quorate = false, false
		}
		deliver(ev)
	}}
}

// Conf is the newest configuration.
func (p *rgmanagerProcess) Conf() *config.Config { return p.h.w.conf() }

// Services loads the services, also those with a fault.
func (p *rgmanagerProcess) Services(c *config.Config) (*resource.Set, []config.LeftOut) {
	return c.Set(p.h.w.cfg.Rules), nil
}

// Stepped is called after each step of rgmanager's core. It checks the core's records, and sets a timer for the next
// time that something is due; that replaces the earlier timer. To save time, regular checks of resources are due only
// while something may be broken.
func (p *rgmanagerProcess) Stepped() {
	if err := p.Core().CheckChangedRecords(); err != nil { // The core has just made a step, so it is not nil.
		p.h.w.violation("one state", "%s: %v", p.h.name, err)
	}
	if p.query != nil {
		p.query.hurry()
	}
	if p.h.w.meter != nil {
		return
	}
	p.wake++
	timer := p.wake
	mayBeBroken := p.h.w.cfg.hasDefects() || p.h.brokenParts > 0
	for _, till := range p.h.shortageUntil {
		mayBeBroken = mayBeBroken || p.h.w.sim.Now() < till
	}
	if at, ok := p.Core().Wake(mayBeBroken); ok {
		p.After(max(at.Sub(p.Now()), 10*time.Millisecond), func() {
			if p.wake == timer {
				p.Step(executor.Tick{})
			}
		})
	}
}

// Do carries out an action of the daemon.
func (p *rgmanagerProcess) Do(a executor.Action) {
	h, w := p.h, p.h.w
	switch a := a.(type) {
	case executor.Log:
		if c := p.Core(); c != nil && c.StateRepairs() > 0 {
			w.violation("one state", "%s: %s", h.name, a.Text)
		}
		if strings.HasPrefix(a.Text, "Taking over service") {
			w.count("takeovers")
		}
		if strings.Contains(a.Text, "is no longer the successor") {
			w.count("dismissals")
		}
		if w.cfg.Trace && a.Level >= platform.LevelInfo {
			w.daemonLine(h.id, a.Level, "%s", a.Text)
		}
	case executor.WatchHealth: // The simulated applications serve whenever they run.
		if a.Check.Configured() {
			p.Step(a.Checked(healthcheck.Report{State: api.HealthPassing}))
		}
	case executor.Save:
		h.savedServices = a.Services
	case executor.Leave:
		h.idle = true
	case executor.SaveSettings:
		h.savedClock = a.Clock
		p.saveSettings(a.Settings)
	case executor.HardDown:
		w.count("resets")
		h.noteReset()
		h.off("it went down by itself: " + a.Reason)
		h.bootLater()
	}
}

// End ends the process, whatever its exit status is, and starts a new one a few seconds later.
func (p *rgmanagerProcess) End(int) {
	h, boot := p.h, p.h.bootCount
	p.end()
	_ = p.engine.Close() // The simulated engine never fails to close.
	h.w.sim.After(h.w.between(time.Second, 5*time.Second), func() { h.startRgmanager(boot) })
}

// These say whether an agent could find out anything (executor.AgentEnded.Unknown).
const outcomeUnknown, outcomeKnown = true, false

// exitStillHere is the exit status of a failed migration after which the virtual machine still runs on its node.
const exitStillHere = 150

// Agent returns a simulated resource agent. It reports its end once: when its action is done, or soon after a kill.
func (p *rgmanagerProcess) Agent(a executor.RunAgent) rgmanager.Agent {
	if agent := p.dataAgent(a); agent != nil {
		return agent
	}
	return func(ended func(executor.AgentEnded)) (kill func()) {
		over := false
		p.runningAgents++
		// Both the action and a kill call end. The timer that fires first wins, so a killed action may have no effect.
		end := func(d time.Duration, how func() int, unknown bool) {
			p.After(d, func() {
				if !over {
					over = true
					p.runningAgents--
					ended(withReason(executor.AgentEnded{Exit: how(), Unknown: unknown}))
				}
			})
		}
		p.agent(a, end)
		return func() { end(p.h.w.upTo(100*time.Millisecond), func() int { return 1 }, outcomeKnown) }
	}
}

// withReason gives a failure a reason, as the runner does.
func withReason(end executor.AgentEnded) executor.AgentEnded {
	if end.Exit != 0 && end.Exit != resource.ExitPromoted {
		end.Reason = "its agent returned " + strconv.Itoa(end.Exit)
	}
	return end
}

// cannotStart reports whether the starts of a service fail on the host now.
func (h *host) cannotStart(service string) bool {
	return h.w.sim.Now() < h.startFailsUntil[service] ||
		slices.ContainsFunc(h.lacks, func(x api.Shortfall) bool { return x.Service == service })
}

// agent simulates an ordinary resource agent. It calls end once, with the duration of the action and a function that
// applies its effect and returns its exit status. unknown is true if the agent could not find out anything.
func (p *rgmanagerProcess) agent(a executor.RunAgent, end func(d time.Duration, how func() int, unknown bool)) {
	h, w := p.h, p.h.w
	s := w.service(a.Service)
	key := a.Service + "/" + a.Call.Node.ID()
	now := w.sim.Now()
	d := w.between(20*time.Millisecond, 1500*time.Millisecond)
	exit := 0
	// During a shortage, an agent finds nothing and does nothing. The key "" stands for all resources of the host.
	if now < max(h.shortageUntil[""], h.shortageUntil[key]) {
		if a.Call.Action == "start" {
			w.check.checkStart(p, s)
		}
		end(10*time.Millisecond, func() int { return 1 }, outcomeUnknown)
		return
	}
	// flaw is the injected defect that this action meets, if there is one.
	flaw := h.beginAction(a)
	starts := a.Call.Action == "start" || a.Call.Action == "recover" // recover starts in place, after a failed check.
	switch a.Call.Action {
	case "start", "recover":
		w.check.checkStart(p, s)
		s.mayRunOn[h.id] = true
		h.set(key, partly)
		if h.cannotStart(a.Service) {
			exit = 1
		}
	case resource.CheckParallel, resource.PrepareStart:
		d = time.Millisecond
	case resource.ActionNotify:
		d = w.upTo(100 * time.Millisecond)
	case "validate-all":
		if h.cannotStart(a.Service) {
			exit = resource.ExitNotInstalled
		}
	case "stop":
		d = w.between(20*time.Millisecond, time.Second)
		if h.parts[key] != down && now < h.stopFailsUntil[a.Service] {
			exit, s.leftToPeople = 1, true // After a failed stop, the checks do not expect the service to run.
		}
	case "status":
		d = w.upTo(30 * time.Millisecond)
		if h.parts[key] != up && !h.leftovers[key] { // A leftover still runs, although its stop has returned 0.
			exit = resource.ExitNotRunning
		}
	}
	if now < h.slowUntil[a.Service] && a.Call.Action != "status" {
		d = w.between(2*time.Second, 40*time.Second)
	}
	end(d, func() int {
		switch {
		case starts && exit == 0:
			h.started(flaw, s, key)
		case a.Call.Action == "stop" && exit == 0:
			h.stopped(flaw, s, key)
		case a.Call.Action == "migrate" && !h.migrated(s, a.Call.Target):
			return exitStillHere
		}
		return flaw.exit(exit)
	}, outcomeKnown)
}
