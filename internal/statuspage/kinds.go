package statuspage

import "github.com/haobox/haobox/internal/api"

// The kinds of problems with nodes and services. docs/reference/problems.md explains every kind.
const (
	KindEngineDown     api.ProblemKind = "engine-down"
	KindStaysOut       api.ProblemKind = "stays-out"
	KindNoQuorum       api.ProblemKind = "no-quorum"
	KindDiskNotVoting  api.ProblemKind = "disk-not-voting"
	KindMaintenance    api.ProblemKind = "disarmed"
	KindLocked         api.ProblemKind = "locked"
	KindNodeOffline    api.ProblemKind = "node-offline"
	KindNodeEstranged  api.ProblemKind = "node-estranged"
	KindNodeStandby    api.ProblemKind = "node-standby"
	KindStandbyQuorum  api.ProblemKind = "standby-quorum"
	KindRGManagerDown  api.ProblemKind = "rgmanager-down"
	KindFencedDown     api.ProblemKind = "fenced-down"
	KindNodeUnfenced   api.ProblemKind = "node-unfenced"
	KindRival          api.ProblemKind = "rival"
	KindServiceFailed  api.ProblemKind = "service-failed"
	KindServiceDown    api.ProblemKind = "service-down"
	KindServiceFailing api.ProblemKind = "service-failing"
	KindServiceFrozen  api.ProblemKind = "service-frozen"
	KindServicePartial api.ProblemKind = "service-partial"
	KindServiceSlow    api.ProblemKind = "service-slow"
	KindUnchecked      api.ProblemKind = "service-unchecked"
	KindChanging       api.ProblemKind = "services-changing"
	KindWaitFencing    api.ProblemKind = "wait-fencing"
	KindWaitNode       api.ProblemKind = "wait-node"
	KindWaitSuccessor  api.ProblemKind = "wait-heir"
	KindWaitPerson     api.ProblemKind = "wait-maintenance"
	KindWaitDependency api.ProblemKind = "wait-dependency"
	KindWaitPlace      api.ProblemKind = "wait-place"
	KindWaitRetry      api.ProblemKind = "wait-retry"
)

// HasOwnAlert reports whether another event of docs/how-to/operate/monitoring.md already tells of such a problem.
func HasOwnAlert(k api.ProblemKind) bool {
	switch k {
	case KindNoQuorum, KindMaintenance, KindNodeOffline, KindNodeUnfenced, KindServiceFailed, KindServiceDown,
		KindWaitFencing, KindWaitPerson:
		return true
	}
	return false
}

// visibleOnlyLocally reports whether only the node that has such a problem can see it.
func visibleOnlyLocally(k api.ProblemKind) bool { return k == KindDiskNotVoting || k == KindUnchecked }
