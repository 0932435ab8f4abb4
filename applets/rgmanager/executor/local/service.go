// Package local holds what one node knows about a service on its own host, as opposed to what the cluster has
// agreed on. Package executor says what has happened, by calling a transition of Service. Only this package says what
// follows from that.
//
// The transitions use these terms:
//
//   - The tree is the resources of the service. The state is the replicated record that all nodes agree on.
//   - A join is this node's entry into the group of rgmanagers, at which it tells the others what it runs.
//   - A probe asks the agents whether the service is running here. A refresh has all nodes probe for a service.
//   - An update applies a changed cluster.conf to a running service, and restarts only the resources that differ.
//   - An emergency stop stops all services of this node, without a task from the state.
//   - An instance is the part of a clone that runs on this node. A guest is a virtual machine that is a service.
//
// These invariants hold after any sequence of transitions:
//
//   - A service that is started also counts as possibly running. After BeginStart it is possibly running, and after
//     BeginStop it is no longer started.
//   - A service stays possibly running until a stop or a migration succeeds, probes find nothing of it, or an
//     administrator takes the responsibility. No failure ends that.
//   - A service that may be running keeps the tree that has started it. Only an update or a new start replaces it.
//   - An instance stays promoted until a demotion is confirmed or the instance is stopped.
//   - A service is left to an administrator only after a failed stop. Only then is that stop repeated, at most once
//     for each join.
//   - A service has at most one pending report. Only that one can be in flight, and a new one never is.
package local

import (
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// condition says how much of a service is running here. The values are in ascending order.
type condition uint8

const (
	stopped condition = iota // Nothing is known to be running.
	partial                  // Any part may be running.
	started                  // All parts are running.
)

// Service is one service on this node. The zero value is a stopped service without a name or a tree.
type Service struct {
	name     string
	tree     *resource.Node
	nextTree *resource.Node

	condition   condition // Only become assigns it.
	promoted    bool
	initialized bool
	claimed     bool // ClaimForEmergency was called since the last join.

	stopFailed         bool   // The last stop has failed. Only this node may know of that so far.
	leftToAdmin        bool   // The state has recorded that failure.
	stopRetriedAtJoin  uint32 // It is the join during which the failed stop was last repeated.
	stoppedForShutdown bool

	// These track the tasks, the report and the checks. Only a few transitions here touch them; task.go has the rest.
	epoch, probeEpoch uint64
	report            state.ReportMsg
	reportInFlight    bool
	checkFailed       bool
	checkRequested    bool
	checkDueAt        time.Time
}

// New returns a stopped service without a tree.
func New(name string) Service { return Service{name: name} }

// Name returns "type:name".
func (s *Service) Name() string { return s.name }

// Rename changes the name. All else stays, so whatever runs under the old name is known under the new one.
func (s *Service) Rename(name string) { s.name, s.report.Service = name, name }

// Tree returns the resources that the service was started with, or would be. It is nil if cluster.conf lacks them.
func (s *Service) Tree() *resource.Node { return s.tree }

// NextTree returns the tree that replaces Tree once the changed resources have stopped, or nil.
func (s *Service) NextTree() *resource.Node { return s.nextTree }

// PossiblyRunning reports whether any part of the service may be running here.
func (s *Service) PossiblyRunning() bool { return s.condition != stopped }

// Started reports whether all parts are running here.
func (s *Service) Started() bool { return s.condition == started }

// Promoted reports whether a resource of an instance may be promoted.
func (s *Service) Promoted() bool { return s.promoted }

// Initialized reports whether this process has dealt with whatever was running of the service before it.
func (s *Service) Initialized() bool { return s.initialized }

// StopFailed reports whether the last stop here has failed, and no later transition has dismissed that failure.
func (s *Service) StopFailed() bool { return s.stopFailed }

// LeftToAdmin reports whether the cluster knows of a failed stop here. It stays true while the stop is repeated.
func (s *Service) LeftToAdmin() bool { return s.leftToAdmin }

// StoppedForShutdown reports whether a stop has ended since this node was asked to shut down.
func (s *Service) StoppedForShutdown() bool { return s.stoppedForShutdown }

func (s *Service) become(c condition) { s.condition = c }

// Restore takes over what the previous process has saved about a service that it left running.
func (s *Service) Restore(saved api.SavedService) {
	s.epoch = saved.Epoch
	s.BeginStart()
	s.EndStart(saved.Started)
}

// Configure gives the service a new tree, unless it may be running: its resources must be stopped with the parameters
// that they were started with.
func (s *Service) Configure(tree *resource.Node) {
	if !s.PossiblyRunning() {
		s.tree = tree
	}
}

// Initialize notes that this process has stopped or checked the service once, or need not. From here on, a failure of
// that first stop counts only if something may be running.
func (s *Service) Initialize() {
	s.initialized = true
	if !s.PossiblyRunning() {
		s.stopFailed = false
	}
}

// PrepareStart gives a service that is about to start the newest tree, if that is not nil. If an earlier stop has
// left resources running, DeltaNode carries their condition over to the new tree, so they still count as in use.
func (s *Service) PrepareStart(tree *resource.Node) {
	s.stopFailed = false
	if tree == nil || tree == s.tree {
		return
	}
	if s.PossiblyRunning() && s.tree != nil {
		resource.DeltaNode(s.tree, tree)
	}
	s.tree = tree
}

// BeginStart must come before any agent starts a resource, also in a repair or an update.
func (s *Service) BeginStart() {
	s.become(max(s.condition, partial))
	s.leftToAdmin, s.stoppedForShutdown = false, false
}

// EndStart takes the result of a start of the whole service.
func (s *Service) EndStart(ok bool) {
	if ok {
		s.become(started)
	} else {
		s.Degrade()
	}
}

// Degrade notes that parts of the service may be missing, as after a job that was broken off. It ends an update.
func (s *Service) Degrade() {
	s.become(min(s.condition, partial))
	s.nextTree = nil
}

// BeginStop must come before the first agent of a stop, and needs a tree. It clears the marks that a failed check
// has left on subtrees, to keep one disabled (Quiesce) or to start it again (NeedStart). The next start tries them
// all.
func (s *Service) BeginStop() {
	s.Degrade()
	s.tree.All(func(n *resource.Node) { n.Quiesce, n.NeedStart = false, false })
}

// EndStop takes the result of a stop of the whole service.
func (s *Service) EndStop(ok, shuttingDown bool) {
	s.stopFailed, s.stoppedForShutdown = !ok, shuttingDown
	if ok {
		s.become(stopped)
		s.leftToAdmin, s.promoted = false, false
	} else {
		s.Degrade()
	}
}

// LeaveToAdmin notes that the state records the service as failed on this node, so that a person looks after it.
func (s *Service) LeaveToAdmin() {
	s.Degrade()
	s.leftToAdmin, s.stopRetriedAtJoin = s.stopFailed, 0
}

// RetryStop uses up the one repetition that a join has for a stop that was left to an administrator. It reports
// whether the stop may begin. Joins count from 1.
func (s *Service) RetryStop(join uint32) bool {
	if !s.leftToAdmin || s.stopRetriedAtJoin == join {
		return false
	}
	s.stopRetriedAtJoin = join
	return true
}

// ConfirmStop counts a failed stop as a good one, on the word of an administrator.
func (s *Service) ConfirmStop() {
	s.EndStop(true, s.stoppedForShutdown)
	if s.tree != nil {
		s.tree.Release()
	}
}

// EndStrayStop follows EndStop for a service that a refresh has found running here, where it should not be. It
// dismisses a failure of that stop, because the state keeps the service unmanaged instead.
func (s *Service) EndStrayStop() { s.stopFailed = false }

// BeginEmergency prepares an emergency stop. It dismisses a failed stop that was left to an administrator, who may
// have cleaned up since, so that the stop is tried again. Any other failed stop still counts.
func (s *Service) BeginEmergency() { s.stopFailed = s.stopFailed && !s.leftToAdmin }

// BeginUpdate must come before the stop of the resources that differ in the next tree.
func (s *Service) BeginUpdate(next *resource.Node) { s.nextTree = next }

// CommitUpdate changes over to the next tree, once the changed resources have stopped.
func (s *Service) CommitUpdate() {
	s.tree, s.nextTree = s.nextTree, nil
	s.tree.Readmit() // The change may have fixed the subtrees that were left out.
}

// AbortUpdate keeps the present tree, so that the stop of the service tries again what has failed to stop.
func (s *Service) AbortUpdate() { s.nextTree = nil }

// Abandon gives up a guest that has left cluster.conf and is meant to keep running.
func (s *Service) Abandon() {
	s.become(stopped)
	s.tree = nil
}

// PresumeMigrated counts a guest as started, because the state says that it has migrated here. A check or a stop must
// follow.
func (s *Service) PresumeMigrated() { s.become(started) }

// ClaimForEmergency is PresumeMigrated for an emergency stop. It does nothing a second time before the next join,
// because the state does not hear of that stop.
func (s *Service) ClaimForEmergency() {
	if !s.claimed {
		s.claimed = true
		s.PresumeMigrated()
	}
}

// MigrateIn takes over a guest that has migrated to this node.
func (s *Service) MigrateIn() {
	s.become(started)
	if s.tree != nil {
		s.tree.State = resource.Started
		s.tree.Adopt()
	}
}

// MigrateOut notes that a guest has migrated to another node. It needs a tree.
func (s *Service) MigrateOut() {
	s.become(stopped)
	s.tree.State = resource.Stopped
}

// Adopt takes over a service that has passed a check, and needs a tree. The next check comes at once, and repairs what
// is optional and has failed.
func (s *Service) Adopt() {
	s.become(started)
	s.checkRequested = true
	s.tree.Adopt()
}

// BeginAdoption replaces what is known of a service of another cluster manager with whether probes have found any part
// of it. FoundRunning follows if they have found all parts.
func (s *Service) BeginAdoption(found bool) {
	s.initialized, s.checkRequested = true, false
	if found {
		s.become(partial)
	} else {
		s.become(stopped)
	}
}

// FoundRunning adopts a service whose resources probes have all found running. It needs a tree.
func (s *Service) FoundRunning() {
	s.tree.All(func(n *resource.Node) {
		n.State = resource.Started
		n.Recheck()
	})
	s.Adopt()
}

// FoundStopped gives up a service of which probes have found nothing. It needs a tree.
func (s *Service) FoundStopped() {
	s.become(stopped)
	s.tree.Release()
}

// BeginPromotion must come before any agent promotes a resource, because a promotion that fails may have worked.
func (s *Service) BeginPromotion() { s.promoted = true }

// FoundRole takes what agents have proved: that a resource of the instance is promoted, or that none is.
func (s *Service) FoundRole(promoted bool) { s.promoted = promoted }
