package executor

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
)

// Core is one node's resource group manager. The package comment describes it.
//
// Core itself only hands each event to the part that it concerns, and then lets the parts act in a fixed order. A part
// has a field for each other part that it uses, and addParts shows all of these dependencies.
//
// node is what all parts share: the options (opt), the replicated state and its replica (rep), the actions of the
// present step (out), and the condition of this process. A "pause" is a time in which this process did not run, and in
// an "emergency" it stops all its services on its own. A "job" runs the agents for one task of a service, and a
// "sequence" runs those agent calls for an instance of a clone that belong to no job.
type Core struct {
	*node
	*reporter

	disk        *settingsStore
	services    *serviceTable
	reports     *reportQueue
	health      *healthMonitor
	sequences   *sequencer
	roles       *roleManager
	pairs       *replicator
	notifier    *notifier
	jobs        *jobRunner
	prober      *prober
	reconfig    *reconfigurer
	leases      *leases
	successors  *successors
	checks      *healthChecker
	worker      *worker
	adopter     *adopter
	joiner      *joiner
	stopper     *emergencyStop
	leaver      *leaver
	housekeeper *housekeeper
	readiness   *readinessTracker
	inspector   *inspector
	validator   *validator

	changed changedRecords // since the last call of CheckChangedRecords
}

// New returns the core of a process that is about to join the group.
func New(opt Options) *Core {
	if opt.Pause <= 0 {
		opt.Pause = DefaultPause
	}
	opt.Newest = cmp.Or(opt.Newest, state.Version)
	opt.SharedDecisions = cmp.Or(opt.SharedDecisions, state.MaxHistory)
	c := &Core{node: &node{link: newLink(opt)}}
	c.addParts()
	// The settings were read from the disk, so they are both in force and saved.
	c.disk.settings.Merge(opt.Settings...)
	c.disk.onDisk.Merge(opt.Settings...)

	// These are the only calls from a lower part to a higher one.
	c.rep = cluster.NewReplica(replicaAdapter{c}, opt.Self)
	c.sequences.onServed = c.jobs.runEnded
	c.jobs.onResult = c.takeResult
	return c
}

// addParts makes the parts. Each one uses only parts that come before it.
func (c *Core) addParts() {
	n := c.node
	c.disk = &settingsStore{node: n, savedOffset: c.opt.Clock.Offset}
	c.services = &serviceTable{node: n, locals: map[string]*localService{}, saved: slices.Clone(c.opt.Saved)}
	c.reports = &reportQueue{node: n, disk: c.disk}
	c.health = &healthMonitor{node: n, disk: c.disk}
	c.sequences = &sequencer{node: n, disk: c.disk, services: c.services, health: c.health}
	c.roles = &roleManager{node: n, disk: c.disk, services: c.services, reports: c.reports, sequences: c.sequences}
	c.pairs = &replicator{
		node: n, disk: c.disk, services: c.services, reports: c.reports, health: c.health, sequences: c.sequences,
	}
	c.notifier = &notifier{node: n, services: c.services, sequences: c.sequences}
	c.jobs = &jobRunner{
		node: n, disk: c.disk, services: c.services, reports: c.reports, health: c.health, sequences: c.sequences,
		roles: c.roles, running: map[uint64]*run{},
	}
	c.prober = &prober{node: n, services: c.services, reports: c.reports, sequences: c.sequences, jobs: c.jobs}
	c.reconfig = &reconfigurer{node: n, services: c.services, reports: c.reports, jobs: c.jobs}
	c.leases = newLeases(n)
	c.successors = &successors{
		node: n, disk: c.disk, services: c.services, jobs: c.jobs, leases: c.leases,
		resigning: map[string]bool{},
	}
	c.checks = &healthChecker{node: n, services: c.services, watches: map[string]*healthWatch{}}
	c.worker = &worker{
		node: n, services: c.services, reports: c.reports, pairs: c.pairs, notifier: c.notifier, jobs: c.jobs,
		prober: c.prober, reconfig: c.reconfig, successors: c.successors, checks: c.checks,
	}
	c.adopter = &adopter{node: n, services: c.services, sequences: c.sequences, prober: c.prober}
	c.joiner = &joiner{
		node: n, disk: c.disk, services: c.services, sequences: c.sequences, jobs: c.jobs, successors: c.successors,
		worker: c.worker, adopter: c.adopter,
	}
	c.stopper = &emergencyStop{node: n, disk: c.disk, services: c.services, sequences: c.sequences, jobs: c.jobs}
	c.leaver = &leaver{
		node: n, disk: c.disk, services: c.services, sequences: c.sequences, jobs: c.jobs, stopper: c.stopper,
	}
	c.housekeeper = &housekeeper{node: n}
	c.readiness = &readinessTracker{node: n, services: c.services}
	c.inspector = &inspector{node: n, services: c.services, inspections: map[uint64]inspection{}}
	c.validator = &validator{node: n, services: c.services, readiness: c.readiness, inspector: c.inspector}
	c.reporter = &reporter{
		node: n, services: c.services, adopter: c.adopter, leaver: c.leaver, readiness: c.readiness,
		validator: c.validator, checks: c.checks,
	}
}

// Step takes an event and returns what is to be done.
func (c *Core) Step(now time.Time, ev Event) []Action {
	if c.exited {
		return nil
	}
	c.setTime(now)
	c.leases.noteStep()
	c.detectPause(now)
	if several, ok := ev.(AgentsEnded); ok {
		for i := 0; i < len(several) && !c.exited; i++ {
			c.step(several[i])
		}
	} else {
		c.step(ev)
	}
	// Each of these adds at most one write for the whole step: of the settings if the offset of the clock has changed,
	// and of the list of services that may be running here.
	c.disk.saveClock()
	c.services.insertSave()
	out := c.out
	c.out = nil
	return out
}

// step takes one event, and does all that follows from it. The end of a sequence may allow more work, and that work
// may add sequences, so the two alternate until neither has anything left to do.
func (c *Core) step(ev Event) {
	c.agenda.note(ev)
	c.leaver.noteActivity(ev)
	c.dispatchEvent(ev)
	c.react()
	for c.sequences.advance() && !c.exited {
		c.react()
	}
}

// dispatchEvent hands an event to the part that it concerns.
func (c *Core) dispatchEvent(ev Event) {
	switch ev := ev.(type) {
	case Engine:
		c.engineEvent(ev.Event)
	case Config:
		c.reconfig.configure(ev)
		c.followNames()
	case NodeSafe:
		c.noteSafe(ev)
	case MemberProvenOff:
		c.leases.noteProof(ev)
		c.noteProvenOff(ev)
	case HypervisorWatching:
		c.successors.setWatching(bool(ev))
	case AgentEnded:
		c.agentEnded(ev)
	case StopProgressed:
		c.noteProgress()
	case SettingsSaved:
		c.disk.noteSaved(ev)
	case Check:
		c.services.check(ev)
	case HealthChecked:
		c.checks.takeReport(ev)
	case Client:
		c.validator.takeRequest(ev)
	case ConfirmInactive:
		c.inspector.confirmInactive(ev)
	case NeverRan:
		c.readiness.neverRan = ev
	case ResetDue:
		c.readiness.setResetDue(bool(ev))
	case ReadinessChecked:
		c.readiness.takeCheck(ev)
		c.validator.answerRechecked()
	case Query:
		c.sendQuery(ev)
	case Shutdown:
		c.leaver.request(ev)
	}
}

// Wake returns when the next Tick is needed, or false if none is. Unless checks is
// set, it ignores the status checks of healthy services.
func (c *Core) Wake(checks bool) (time.Time, bool) {
	var next earliest
	if c.emergency.active() {
		// The node reboots if its stops make no progress for more than StopLimit, so the Tick comes a second after
		// that. emergency.since is in a time that leaves out the pauses.
		next.add(c.emergency.since.Add(c.pause.total + StopLimit + time.Second))
	}
	if c.pause.active && c.pause.until.After(c.now) {
		next.add(c.pause.until)
	}
	c.leaver.nextDue(&next)
	c.successors.nextDue(&next)
	c.housekeeper.nextDue(&next)
	c.validator.nextDue(&next)
	c.jobs.nextDue(&next)
	if checks {
		c.services.nextCheck(&next)
	}
	return next.at, next.found
}

// Close frees what the jobs under way hold, without ending their agents. It is needed only where the process outlives
// the Core, as in a simulation.
func (c *Core) Close() {
	c.exited = true
	c.sequences.close()
	for _, l := range c.services.locals {
		if l.job != nil && l.job.operation != nil {
			l.job.operation.Close()
		}
	}
}

// react lets each part do what follows from what is known now. The order matters: an emergency comes before all other
// work, the join before the jobs that need it, and the shutdown last, when it is known which jobs are still running.
func (c *Core) react() {
	if c.stopper.fenceReason != "" {
		c.stopper.fenceSelf()
		return
	}
	c.pause.resolve(c.now)
	c.stopper.advance()
	if c.group.refused != nil {
		c.leaver.leaveRefusedGroup()
		return
	}
	if c.maySend() {
		if c.pause.needsPing() { // After a pause, no agent runs until a message of this node has come back to it.
			c.broadcast(state.PingMsg{Serial: c.pause.pauses})
		}
		c.sendView()
		c.sendSafeNodes()
		c.reconfig.sendConfig()
		c.readiness.send()
		c.joiner.advance()
		c.housekeeper.advance()
		c.shareClock()
	}
	mayCheck := !c.engine.lost && !c.emergency.active()
	if c.group.agreed.Outside && mayCheck { // Outside means that this node does not know the group's protocol version.
		c.worker.monitorWithoutCluster()
	}
	c.passQuorumToReplica()
	c.validator.advance()
	c.worker.advance()
	c.checks.advance()
	c.leaver.advance()
}

// earliest finds the first of several times.
type earliest struct {
	at    time.Time
	found bool
}

func (e *earliest) add(t time.Time) {
	if !e.found || t.Before(e.at) {
		e.at, e.found = t, true
	}
}

func remove[T comparable](s []T, x T) []T {
	return slices.DeleteFunc(s, func(y T) bool { return x == y })
}
