package executor

import (
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// In this file, the engine is corosync, and a guest is a service that is a virtual machine. A job is one operation on
// a service, such as its stop. A sequence is a series of agent calls for a promotion, a probe or the like. The numbers
// in log lines, such as "#67", identify the messages.

// StopLimit is how long the stops of a node that has lost quorum or the engine may make no progress before it reboots
// at once. Our choice: twice the 60 s that the slowest usual stop (a guest, then its end by force) takes.
const StopLimit = 2 * time.Minute

// StopProgressed says that the processes of a resource that is being stopped have been working.
type StopProgressed struct{}

func (StopProgressed) isEvent() {}

// emergencyStop stops all services of this node when others may take them over without asking: after the loss of
// quorum or of corosync.
//
// While an emergency is active, only stops run. It ends when everything has stopped. If a stop fails, or if none makes
// progress for StopLimit, the node reboots at once. A slow stop endangers nothing, because the others fence this node
// before they take over. In maintenance mode nothing is stopped, because no other node starts anything then.
// The same holds during an adoption, in which another cluster manager has started the services and may get them back.
type emergencyStop struct {
	*node
	disk      *settingsStore
	services  *serviceTable
	sequences *sequencer
	jobs      *jobRunner

	// fenceReason says why this node is to be fenced, or is "". See hardrecovery.go.
	fenceReason string
}

// emergency is the time in which this node stops all its services on its own.
type emergency struct {
	why   string    // what has caused it; "" if there is no emergency
	since time.Time // when it began or last made progress, by runTime, which leaves out pauses of this process
}

func (e *emergency) active() bool { return e.why != "" }

// engineLost begins to stop everything: corosync has ended or no longer answers.
func (es *emergencyStop) engineLost() {
	if es.engine.lost {
		return
	}
	switch {
	case es.shutdown.left && !es.services.anyPossiblyRunning():
		es.finish(exitAsked) // The process has already left the group, and was ending anyway.
	default:
		es.engine.lost = true
		es.log(platform.LevelWarning, "", "#67: Shutting down uncleanly")
		es.begin("the cluster engine is gone")
	}
}

// quorumChanged begins to stop everything if quorum was lost.
func (es *emergencyStop) quorumChanged(ev cluster.Quorum) {
	had := es.engine.quorum.Quorate
	es.engine.quorum = ev
	regained := ev.Quorate && !had
	switch {
	case !ev.Quorate && had:
		es.log(platform.LevelEmerg, "", "#1: Quorum Dissolved")
		es.begin("quorum was lost")
	case regained && es.join.initialized:
		es.log(platform.LevelNotice, "", "Quorum Regained")
	}
}

// begin starts an emergency, unless one is active, and takes this node out of normal work. advance runs the stops.
func (es *emergencyStop) begin(why string) {
	if !es.emergency.active() {
		es.emergency.why, es.emergency.since = why, es.runTime()
		for _, l := range es.services.locals {
			l.BeginEmergency()
		}
	}
	// The node has to join again. It forgets which messages are on their way, so that it can send each of them again.
	es.join.phase = phaseWait
	clear(es.inFlight)
}

// noteProgress gives the stops of an emergency another StopLimit.
func (nd *node) noteProgress() { nd.emergency.since = nd.runTime() }

// advance takes the next step of an emergency, if there is one.
func (es *emergencyStop) advance() {
	if !es.emergency.active() && es.hasOrphansWithoutQuorum() {
		es.begin("the previous rgmanager left services running, and there is no quorum")
	}
	if es.engine.lost && es.disk.adopting() {
		es.finish(exitForced) // The services keep running, and the next process finds them again.
		return
	}
	// While maintenance mode lasts, the emergency only waits for quorum, and StopLimit does not run.
	if es.emergency.active() && es.sparedByMaintenance() {
		// No other node starts a service before this one is off, so nothing needs to be stopped.
		es.noteProgress()
		if es.engine.quorum.Quorate {
			es.emergency.why = ""
		}
		return
	}
	switch {
	case es.emergency.active() && es.conf.current != nil:
		es.stopAll()
	case es.engine.lost && len(es.services.saved) == 0:
		es.finish(exitForced) // It has no configuration yet, and no earlier process has left services running.
	}
}

// hasOrphansWithoutQuorum reports whether an earlier process has left services running, and this one has begun without
// quorum. No loss of quorum will be reported then, but the others may take those services over all the same.
func (es *emergencyStop) hasOrphansWithoutQuorum() bool {
	if es.join.initialized || len(es.services.saved) == 0 {
		return false
	}
	if es.conf.current == nil {
		return false // Nothing can be stopped without a configuration.
	}
	quorumKnown := es.engine.quorum.Ring.Seq != 0
	return quorumKnown && !es.engine.quorum.Quorate
}

// sparedByMaintenance reports whether an emergency stops nothing, because maintenance mode is on or an adoption is
// open.
func (es *emergencyStop) sparedByMaintenance() bool {
	switch {
	case es.disk.adopting():
		return true
	case es.engine.lost || es.shutdown.requested: // This process would not see the end of maintenance mode.
		return false
	}
	return es.st.MaintenanceUntil > es.clusterNow()
}

// stopAll stops everything that runs here, whatever the state says.
func (es *emergencyStop) stopAll() {
	es.claimMigrated()
	es.sequences.cancel((*sequence).dispensable) // These are the sequences that no job waits for.
	busy := false
	for _, l := range es.services.all() {
		ok := es.stopUnclean(l)
		if !ok {
			es.hardDown("service " + l.Name() + " could not be stopped after " + es.emergency.why)
			return
		}
		busy = busy || l.job != nil
	}
	switch {
	case busy && es.runTime().Sub(es.emergency.since) > StopLimit:
		es.hardDown("services could not be stopped in time after " + es.emergency.why)
	case !busy:
		es.emergency.why = ""
		if es.engine.lost {
			es.finish(exitForced)
		}
	}
}

// claimMigrated makes the emergency stop the guests that the state places here, although this node has not started
// them. A guest can arrive by migration, without a start.
func (es *emergencyStop) claimMigrated() {
	for _, r := range es.st.Records {
		l := es.services.locals[r.Name]
		if !es.owns(r) || r.State != api.ServiceStarted {
			continue
		}
		if l == nil || !l.isGuest() {
			continue
		}
		if !l.PossiblyRunning() && l.job == nil {
			l.ClaimForEmergency()
		}
	}
}

// stopUnclean begins or continues the emergency stop of a service. It is called in every step of an emergency, and
// returns false once a stop has failed. That stop is not repeated, because the node reboots instead.
func (es *emergencyStop) stopUnclean(l *localService) bool {
	l.DropReport()
	if l.job != nil && l.job.op != resource.Stop {
		es.jobs.abandon(l.job)
	}
	if l.job != nil {
		es.jobs.issue(l.job) // The stop is under way. Its next agent may have been held back, so try it again.
		return true
	}
	if !l.PossiblyRunning() {
		return true
	}
	if !l.StopFailed() {
		es.log(platform.LevelWarning, l.Name(), "#69: Unclean stop of %s", l.Name())
		es.jobs.begin(l, resource.Stop, forDisowned, record.NoTask, "")
	}
	return !l.StopFailed()
}
