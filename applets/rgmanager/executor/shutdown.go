package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// LeaveLimit is how long a shutdown goes on while neither the cluster nor an agent
// gives any news; then this node stops its services alone. Our choice: a change of the
// membership takes 22 s with cman's default token.
const LeaveLimit = 30 * time.Second

// leaver ends the daemon in order: it hands the services over to other nodes, and then leaves the group.
//
// The process leaves only when none of its agents is running. Unless the services are to be kept, it never ends while
// one of them may be running here unknown to the cluster: if the cluster does not answer for LeaveLimit, it stops them
// by itself, as in an emergency.
//
// Three conditions sound alike. join.initialized says that this process has stopped or adopted every service once, and
// so knows what runs here. hasJoined says that the cluster gives it tasks. current says that its copy of the
// replicated state is up to date, and has nothing to do with conf.current, the configuration, which may be nil.
type leaver struct {
	*node
	disk      *settingsStore
	services  *serviceTable
	sequences *sequencer
	jobs      *jobRunner
	stopper   *emergencyStop

	lastEventAt time.Time // It is when the engine or an agent last reported something.
	alone       bool      // This node no longer waits for the cluster.
	announced   bool      // The others were told of the shutdown.
}

// shutdown says how far an orderly end of the daemon has come. No field is ever cleared.
type shutdown struct {
	requested    bool
	keepServices bool // The services stay running for the next process.
	left         bool // This process has left the group.
}

// advance takes the next step of a shutdown, if one was asked for.
func (lv *leaver) advance() {
	over := lv.exited || lv.shutdown.left
	if !lv.shutdown.requested || over {
		return
	}
	busy := slices.ContainsFunc(lv.services.all(), func(l *localService) bool { return l.job.running() })
	unanswered := !busy && !lv.now.Before(lv.lastEventAt.Add(LeaveLimit))
	if unanswered && !lv.alone {
		lv.alone = true
		lv.stopper.begin("the cluster did not answer the shutdown request")
		if lv.conf.current != nil {
			lv.stopper.stopAll()
			return
		}
	}
	released := lv.releaseServices()
	if !released || busy {
		return
	}
	mayLeave := lv.sendRelease()
	if !mayLeave {
		return
	}
	lv.log(platform.LevelNotice, "", "Disconnecting from CMAN")
	lv.shutdown.left = true
	stoppedAll := lv.join.initialized && !lv.shutdown.keepServices
	// Idle tells the others that no service is left running on this node.
	lv.do(Leave{Idle: stoppedAll && !lv.services.anyPossiblyRunning()})
	if lv.engine.lost { // Otherwise the process ends when a view without it confirms that it has left.
		lv.finish(exitAsked)
	}
}

// releaseServices gives up this node's services, and reports whether that is done.
func (lv *leaver) releaseServices() bool {
	switch {
	case lv.shutdown.keepServices:
		return true
	case lv.alone: // Wait for the emergency stop. Without a configuration, it could stop nothing.
		return !lv.emergency.active() || lv.conf.current == nil
	case lv.hasJoined() && lv.current():
		return lv.handOver(lv.me())
	case lv.join.initialized && lv.hasQuorum():
		return false // It can hand over soon: it is about to join, or to get the current state.
	case !lv.emergency.active() && lv.services.anyPossiblyRunning():
		lv.stopper.begin("shutdown without quorum")
		lv.stopper.stopAll()
		return false
	}
	// This node cannot hand anything over. It is done when no emergency stop is under way, or none is possible.
	return !lv.emergency.active() || lv.conf.current == nil
}

// handOver asks the cluster to move this node's services, and reports whether it has.
func (lv *leaver) handOver(me *state.Node) bool {
	// The announcement is repeated until the replicated state shows it.
	if !lv.announced || !me.Leaving {
		lv.announced = true
		lv.broadcast(state.LeavingMsg{})
		return false
	}
	for _, r := range lv.st.OrderedRecords() {
		leftAlone := lv.st.Unmanaged(r) && r.Task == record.NoTask
		if r.Owner == lv.self.Node && !leftAlone {
			return false
		}
		if r.AppointedBy == lv.self.Node && r.Owner != lv.self.Node {
			// This node has named a successor, which may take the service over. Only this node can dismiss it.
			return false
		}
	}
	return true
}

// leaveRefusedGroup leaves a group that this process cannot belong to.
func (lv *leaver) leaveRefusedGroup() {
	if !lv.shutdown.left {
		lv.shutdown.left = true
		lv.do(Leave{})
		lv.finish(exitForced)
	}
}

// sendRelease sends the last message of this process, a ReleaseMsg, and reports whether the process may leave. The
// message lists the services that name this node as their owner or successor, but are known to be stopped here.
// Without it, the other nodes would have to assume that those services are still running.
//
// That is not known of a virtual machine, which may have migrated here unnoticed, nor of any service before the first
// join. sendRelease stops these first, and returns false until the stops have ended.
func (lv *leaver) sendRelease() bool {
	switch {
	case lv.shutdown.keepServices, lv.engine.lost, lv.conf.current == nil:
		return true
	case !lv.IsOwnerOrSuccessor(): // The others wait for nothing.
		return true
	}
	var m state.ReleaseMsg
	busy := false
	for _, r := range lv.st.OrderedRecords() {
		l := lv.services.locals[r.Name]
		switch {
		case r.Owner != lv.self.Node && r.Successor != lv.self.Node:
			continue
		case l == nil || l.Tree() == nil: // Nothing here could prove it stopped.
			continue
		case l.PossiblyRunning():
			continue
		}
		if lv.join.initialized && !l.isGuest() { // This process would know if it were running.
			m = append(m, r.Name)
			continue
		}
		mayBeginJob := l.job == nil && !lv.alone
		if mayBeginJob && !l.StoppedForShutdown() {
			lv.jobs.begin(l, resource.Stop, forRelease, record.NoTask, "")
		}
		switch {
		case l.StoppedForShutdown() && !l.StopFailed():
			m = append(m, r.Name)
		case l.job != nil && !lv.alone: // Wait for the job. After a failed stop, the service is left out instead.
			busy = true
		}
	}
	if !busy && len(m) > 0 {
		lv.broadcast(m)
	}
	return !busy
}

// request begins a shutdown. Only the first request counts.
func (lv *leaver) request(ev Shutdown) {
	if !lv.shutdown.requested {
		lv.shutdown.requested = true
		lv.shutdown.keepServices = ev.Keep || lv.disk.adopting()
		lv.log(platform.LevelNotice, "", "Shutting down")
	}
}

// noteActivity restarts the wait of LeaveLimit if an event shows that the cluster or an agent makes progress. The
// agents that only keep a replication going do not count, because they never stop running.
func (lv *leaver) noteActivity(ev Event) {
	switch ev := ev.(type) {
	case Engine, Shutdown:
		lv.lastEventAt = lv.now
	case AgentEnded:
		if seq := lv.sequences.byRun(ev.ID); seq == nil || !seq.routine {
			lv.lastEventAt = lv.now
		}
	}
}

// nextDue adds the time at which a shutdown stops waiting for the cluster.
func (lv *leaver) nextDue(next *earliest) {
	if lv.shutdown.requested && !lv.alone {
		next.add(lv.lastEventAt.Add(LeaveLimit))
	}
}
