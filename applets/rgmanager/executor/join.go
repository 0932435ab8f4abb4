package executor

import (
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// This file joins the group of rgmanagers. Before a node tells the others what it runs, it settles each service:
//
//   - A service that an earlier process has left completely started is checked, and kept (adopted) if the check passes
//     and no other node owns it.
//   - A service that is half started, or that belongs to another node by now, is stopped.
//   - Before the first join, every other service is stopped once, in case somebody has started parts of it by hand. A
//     virtual machine (guest) is checked instead.
//
// During an "adoption", which takes the running services over from another cluster manager, nothing is stopped.
//
// "The state" (jn.st) is what all rgmanagers replicate. It has a record for each service, called r here, which is nil
// if the state does not know the service. l is what this node itself knows of a service. A "job" runs the agents for
// one operation on a service, and its purpose (forAdopt, forInit, forDisowned) says what is done with its result.

// joiner makes this node a working member, at the start of the process and whenever it was cut off or has lost quorum.
//
// The others rely on the JoinMsg to name everything that may be running here. So it is sent only when each service has
// been stopped, adopted, or found to be unstoppable, and when no job is under way that could change that.
type joiner struct {
	*node
	disk       *settingsStore
	services   *serviceTable
	sequences  *sequencer
	jobs       *jobRunner
	successors *successors
	worker     *worker
	adopter    *adopter
}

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
	earlierMembers []state.Node // the other working members when this node became one
}

// joinProbe is the check for a virtual machine that comes before each join.
type joinProbe struct {
	serial uint32 // the join during which it last ran
	failed bool   // it has failed, so the virtual machine is stopped before the join
}

// advance takes this node through the phases of joining as far as it can go now.
func (jn *joiner) advance() {
	switch {
	case jn.join.phase == phaseJoining && jn.joinAccepted():
		jn.join.phase = phaseReady
		jn.join.earlierMembers = jn.st.OtherMembers(jn.self.Node)
	case jn.join.phase == phaseReady && !jn.hasJoined():
		jn.join.phase = phaseWait
	}
	if jn.join.phase == phaseWait && jn.mayJoin() {
		jn.beginInit()
	}
	if jn.join.phase == phaseInit {
		jn.initAndJoin()
	}
}

// joinAccepted reports whether the state has applied the JoinMsg of the present attempt.
func (jn *joiner) joinAccepted() bool { return jn.hasJoined() && jn.me().JoinSerial == jn.join.serial }

// mayJoin reports whether this node has everything that it needs to join.
func (jn *joiner) mayJoin() bool {
	switch {
	case jn.emergency.active(), jn.pause.active:
		return false
	case jn.shutdown.keepServices: // The next process joins with them.
		return false
	case jn.shutdown.requested && !jn.join.initialized: // It has nothing to hand over.
		return false
	case jn.conf.current == nil, len(jn.st.Policy.Nodes) == 0:
		return false
	case !jn.quorate():
		return false
	}
	// The state ignores the join of a process that it does not know as a member with quorum.
	me := jn.me()
	if me == nil {
		return false
	}
	return me.Member && me.Quorate
}

// beginInit begins a new attempt to join.
func (jn *joiner) beginInit() {
	if !jn.join.initialized {
		jn.log(platform.LevelInfo, "", "Initializing Services")
		if jn.disk.adopting() {
			jn.log(platform.LevelNotice, "", "Adopting the running services without starting or stopping anything")
		}
		if jn.opt.SkipInit {
			jn.log(platform.LevelInfo, "", "Skipping stop-before-start: overridden by administrator")
		}
	}
	for _, l := range jn.services.all() {
		if j := l.job; j != nil && j.op != resource.Stop {
			jn.jobs.abandon(j) // it belongs to the last join
		}
	}
	// A sequence is work of several steps. Only those that a job is waiting for go on.
	jn.sequences.cancel((*sequence).dispensable)
	// The join revokes this node's right to take over the services of a failed owner.
	jn.successors.forgetAppointments()
	jn.join.phase = phaseInit
	jn.join.serial++
}

// initWindow is how many jobs the first join has under way, so that thousands of services do not each hold the memory
// of a job. It is four times the number of agents that the daemon runs at a time.
const initWindow = 256

// initAndJoin stops what this node should not run, then tells the others what it runs. It never waits: it returns
// while jobs are under way, and advance calls it again until it has sent the JoinMsg.
func (jn *joiner) initAndJoin() {
	adopting := jn.disk.adopting()
	if adopting {
		adopted := jn.me() != nil && jn.adopter.adoptAll()
		if !adopted {
			return
		}
	}
	jn.adopter.forgetLeftAlone() // No adoption holds the join back now, so its reasons for that are void.
	if jn.pause.active && !adopting {
		return // No job may begin after a pause, so the services would be declared without their stops and checks.
	}
	if !jn.join.initialized && len(jn.jobs.running) > initWindow/2 {
		return // refill the window in one pass, not after each agent
	}
	busy := false
	m := state.JoinMsg{
		Serial: jn.join.serial, Leaving: jn.shutdown.requested, ConfigVersion: jn.conf.policy.Version,
		ConfigSum: jn.conf.policy.Sum,
		Settings:  jn.disk.shared(), Boot: jn.opt.Boot,
	}
	for _, l := range jn.services.all() {
		if !l.PossiblyRunning() && len(jn.jobs.running) >= initWindow {
			busy = true // The window is full, so a later call settles this service.
			continue
		}
		if l.job == nil && !adopting {
			jn.settleBeforeJoin(l)
		}
		if l.job != nil && !adopting {
			busy = true
		} else {
			jn.declare(l, &m)
		}
	}
	if busy || jn.exited { // declare may have rebooted this node.
		return
	}
	if !jn.join.initialized {
		jn.join.initialized = true
		jn.log(platform.LevelInfo, "", "Services Initialized")
	}
	jn.join.phase = phaseJoining
	for _, l := range jn.services.locals {
		l.Join()
	}
	jn.broadcast(m)
}

// declare adds a service to the join message if it may be running here. One that is not completely started by now is
// declared failed. If the cluster has given such a service to another node, declare reboots this node.
func (jn *joiner) declare(l *localService, m *state.JoinMsg) {
	switch name := l.Name(); {
	case l.Started() && !l.StopFailed():
		m.Running = append(m.Running, name)
		if l.Tree() != nil {
			partial := false // It runs without some of its resources.
			l.Tree().All(func(n *resource.Node) { partial = partial || n.State == resource.Disabled })
			if partial {
				m.Partial = append(m.Partial, name)
			}
		}
	case l.PossiblyRunning():
		m.Failed = append(m.Failed, name)
		// With LocationKnown, the cluster believes that the service runs only where its record says.
		if r := jn.st.Records[name]; r != nil && r.LocationKnown {
			jn.rebootIfUnstoppable(l)
		}
	}
}

// settleBeforeJoin stops, adopts or leaves alone a service before this node joins.
func (jn *joiner) settleBeforeJoin(l *localService) {
	r := jn.st.Records[l.Name()]
	mine := r == nil || mayRunOn(r, jn.self.Node)
	unchecked := !jn.join.initialized && !l.Initialized()
	adoptable := mine && l.Started() && l.Tree() != nil
	switch {
	case l.StopFailed():
		jn.worker.stopAgain(l, r)
	case !l.PossiblyRunning():
		jn.initialize(l, r)
	case unchecked && adoptable:
		jn.jobs.begin(l, resource.Status, forAdopt, record.NoTask, "")
	case !l.Started() || !mine:
		// It was being started or stopped when this process or its part of the
		// cluster ended, or others have it.
		jn.jobs.begin(l, resource.Stop, forDisowned, record.NoTask, "")
	}
}

// mayRunOn reports whether the record allows a node to keep a service: it is the owner, or nobody knows who is.
func mayRunOn(r *state.Record, id cluster.NodeID) bool {
	if r.Owner == 0 {
		return !r.LocationKnown
	}
	return r.Owner == id
}

// initialize stops a service once that is not known to be running here, because somebody may have started parts of it
// by hand. A healthy virtual machine is adopted instead.
//
// It is called again whenever the service has no job. So a virtual machine is checked in the first call of each join,
// and stopped in the next call if adoptDone has set joinProbe.failed.
func (jn *joiner) initialize(l *localService, r *state.Record) {
	guest := l.isGuest()
	switch {
	case guest && l.joinProbe.serial != jn.join.serial:
		// A guest that runs is left alone; it may have come by a migration.
		l.joinProbe.serial = jn.join.serial
		if r != nil && r.Owner == jn.self.Node {
			// It has migrated here, and this node has not noticed that yet. If its check fails, it must be stopped
			// before the join tells the others that it is not running here.
			l.PresumeMigrated()
			jn.services.save()
		}
		jn.jobs.begin(l, resource.Status, forAdopt, record.NoTask, "")
	case guest && l.joinProbe.failed:
		// The probe has failed, but parts of the virtual machine may still be running.
		l.joinProbe.failed = false
		jn.jobs.begin(l, resource.Stop, forInit, record.NoTask, "")
	case !jn.join.initialized && !l.Initialized():
		l.Initialize() // This only notes that the service has had its turn.
		spared := jn.opt.SkipInit || guest
		if l.Tree() != nil && !spared {
			jn.jobs.begin(l, resource.Stop, forInit, record.NoTask, "")
		}
	}
}

// adoptDone takes the result of checking a service that was left running.
func (jn *joiner) adoptDone(l *localService, ok bool) {
	l.Initialize()
	broken := !ok && l.Started()
	switch {
	case ok:
		l.Adopt()
	case broken && jn.jobs.leftAlone(l):
		// It is frozen or in maintenance mode, so a person may be working on it. It is checked again afterwards.
		l.Tree().All((*resource.Node).Recheck)
		l.Adopt()
	default:
		l.Degrade() // settleBeforeJoin stops the service next if it may be running.
		// A virtual machine that was not known to be running gets a stop too, unless SkipInit forbids that.
		l.joinProbe.failed = !l.PossiblyRunning() && !jn.opt.SkipInit
	}
}
