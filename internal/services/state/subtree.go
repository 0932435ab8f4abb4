package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

// A failure of an independent subtree is repaired in place. If that does not help, the service moves to a node that
// may run more of it. If there is none, it runs without the subtree, which is tried again after growing pauses.

// Repair says what the owner has to do with the subtrees of a started service.
type Repair uint8

// The repairs.
const (
	RepairAll      Repair = iota // start all that the service runs without, as a person has asked
	RepairFailed                 // restart those whose checks have failed, and start those that were left out
	RepairLeaveOut               // stop those whose checks have failed, and leave them out
)

// repair gives the owner that task.
func (lc *lifecycle) repair(r *Record, what Repair) {
	r.Repair, r.RetryAt = what, 0
	lc.assignTask(r, TaskConvalesce)
}

// subtreesFailed takes the next step after a failed check that is confined to subtrees.
func (lc *lifecycle) subtreesFailed(r *Record, culprit string, damage resource.Lack) {
	size := damage.Critical
	if size == r.Lack.Critical { // those were left out before
		size = 0
	}
	lc.failures.countFailedCheck(r, culprit, size)
	what, why := RepairFailed, "restarts only "+damage.Subtrees
	if !damage.Retried {
		why = "stops only " + damage.Subtrees
	}
	if size > 0 && lc.failures.exhausted(r, r.Owner) {
		lc.failures.giveUpOn(r, r.Owner)
		if damage.Essential {
			lc.stop(r, AfterStopRecover, api.ServiceRecoverable)
			return
		}
		if lc.moveForSubtrees(r, damage) {
			return
		}
		what, why = RepairLeaveOut, "stops only "+damage.Subtrees
	}
	lc.addDecision(Decision{Service: r.Name, From: r.State, To: r.State, Node: r.Owner, Why: why + r.ordinal()})
	lc.repair(r, what)
}

// repairDone takes the end of TaskConvalesce.
func (lc *lifecycle) repairDone(r *Record, m ReportMsg) {
	asked := r.Repair == RepairAll
	res := api.ResultOK
	if !m.OK || m.Lack.Subtrees != "" {
		res = api.ResultFail
	}
	lc.replyToRequester(r, res)
	if !m.OK || m.Lack.Retried && r.Repair != RepairLeaveOut {
		lc.cause = "repair of " + r.Name + " on " + lc.NodeName(r.Owner) + " failed" + lc.agentReason
	}
	switch {
	case !m.OK && !lc.Unmanaged(r):
		lc.failures.countFailedStart(r, wholeService)
		lc.leaveOwner(r)
		return
	case !m.OK:
		return // the next check finds it
	case m.Lack.Retried && r.Repair != RepairLeaveOut:
		lc.failures.countFailedStart(r, m.Lack.Critical)
		if !asked && lc.moveForSubtrees(r, m.Lack) {
			return
		}
	}
	lc.noteLack(r, m.Lack)
}

// moveForSubtrees stops a service that lacks critical subtrees if another node may run more of it, and reports
// whether it did. Those nodes come first where it has not failed yet, and then those where less has failed.
func (lc *lifecycle) moveForSubtrees(r *Record, lack resource.Lack) bool {
	if lack.Critical == 0 || lc.Locked || lc.Unmanaged(r) || lc.disablesAfterStart(r) ||
		!lc.constraints.DependencyMet(r) {
		return false
	}
	tried := slices.Concat(r.brokenNodes(), lc.failures.worseNodes(r, lack.Critical), r.Tried)
	if lc.placer.placeAfterStop(r, tried, 0, assumptions{}) == 0 {
		tried = slices.DeleteFunc(tried, func(id cluster.NodeID) bool {
			x := r.on(id)
			return x != nil && x.Size < lack.Critical || x == nil && id == r.Origin
		})
	}
	if lc.placer.placeAfterStop(r, tried, 0, assumptions{}) == 0 {
		return false
	}
	lc.addDecision(Decision{
		Service: r.Name, From: r.State, To: api.ServiceRecoverable, Why: "another node may run " + lack.Subtrees,
	})
	// If no node can start more, it comes back.
	if r.Origin != 0 && !slices.Contains(tried, r.Origin) {
		r.BackAtOrigin = true
	} else {
		r.Origin, r.BackAtOrigin = r.Owner, false
	}
	r.Tried = tried
	lc.leaveOwner(r)
	return true
}

// lackChanged takes the news that a change of the configuration has started subtrees, or has failed to.
func (lc *lifecycle) lackChanged(r *Record, lack resource.Lack) {
	if lack.Retried {
		lc.cause = "start of " + lack.Subtrees + " on " + lc.NodeName(r.Owner) + " failed" + lc.agentReason
		lc.failures.countFailedStart(r, lack.Critical)
	}
	lc.noteLack(r, lack)
}

// noteLack records what a started service runs without, and when that is tried again.
func (lc *lifecycle) noteLack(r *Record, lack resource.Lack) {
	lc.update(r, func() { r.Flags, r.Lack = withFlag(r.Flags, api.FlagPartial, lack.Subtrees != ""), lack })
	r.RetryAt = 0
	if !lack.Retried {
		r.FailureReason = ""
		if x := r.on(r.Owner); x != nil {
			x.Broken = false
		}
		return
	}
	r.lengthenPause()
	r.RetryAt = lc.now + r.pause()
	lc.log(r.Owner, platform.LevelWarning, r, "Service %s runs without %s, which is tried again in %d s",
		r.Name, lack.Subtrees, r.pause())
	lc.addDecision(Decision{
		Service: r.Name, From: api.ServiceStarted, To: api.ServiceStarted, Node: r.Owner,
		Why: "runs without " + lack.Subtrees + r.ordinal(),
	})
}

// retrySubtrees tries the subtrees again that were left out, when their pause is over.
func (lc *lifecycle) retrySubtrees(r *Record) {
	if lc.Unmanaged(r) || lc.Locked || lc.OwnerLost(r) {
		r.RetryAt = lc.now + r.pause()
		return
	}
	lc.repair(r, RepairFailed)
}
