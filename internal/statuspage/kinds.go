package statuspage

import "github.com/haobox/haobox/internal/api"

// The kinds of problems with nodes and services. docs/reference/problems.md explains every kind. Scripts rely on the
// values, so some keep an older spelling than the name of their constant.
const (
	KindEngineDown     api.ProblemKind = "engine-down"
	KindStaysOut       api.ProblemKind = "stays-out" // A check keeps this node from joining.
	KindNoQuorum       api.ProblemKind = "no-quorum"
	KindDiskNotVoting  api.ProblemKind = "disk-not-voting"
	KindMaintenance    api.ProblemKind = "disarmed"
	KindLocked         api.ProblemKind = "locked" // An administrator has forbidden all starts.
	KindNodeOffline    api.ProblemKind = "node-offline"
	KindNodeEstranged  api.ProblemKind = "node-estranged" // A member is not in cluster.conf.
	KindNodeStandby    api.ProblemKind = "node-standby"
	KindStandbyQuorum  api.ProblemKind = "standby-quorum" // Quorum depends on nodes on standby.
	KindRGManagerDown  api.ProblemKind = "rgmanager-down"
	KindFencedDown     api.ProblemKind = "fenced-down"
	KindNodeUnfenced   api.ProblemKind = "node-unfenced"
	KindRival          api.ProblemKind = "rival" // A unit or fstab also starts a resource.
	KindServiceFailed  api.ProblemKind = "service-failed"
	KindServiceDown    api.ProblemKind = "service-down"
	KindServiceLeftOut api.ProblemKind = "service-left-out" // cluster.conf has an error in it.
	KindServiceFailing api.ProblemKind = "service-failing"
	KindServiceFrozen  api.ProblemKind = "service-frozen"
	KindServicePartial api.ProblemKind = "service-partial"
	KindServiceSlow    api.ProblemKind = "service-slow"
	KindUnchecked      api.ProblemKind = "service-unchecked" // A status check cannot run.
	KindChanging       api.ProblemKind = "services-changing"
	KindWaitFencing    api.ProblemKind = "wait-fencing"
	KindWaitNode       api.ProblemKind = "wait-node"
	KindWaitSuccessor  api.ProblemKind = "wait-heir"        // The appointed node is yet to take over.
	KindWaitPerson     api.ProblemKind = "wait-maintenance" // A lock or maintenance mode stops starts.
	KindWaitDependency api.ProblemKind = "wait-dependency"
	KindWaitPlace      api.ProblemKind = "wait-place" // No node may run the service.
	KindWaitRetry      api.ProblemKind = "wait-retry"
)

// HasOwnAlert reports whether an event of its own, such as the loss of a node, already announces such a problem. The
// general alert for problems leaves these kinds out, so that nobody is alerted twice.
func HasOwnAlert(k api.ProblemKind) bool {
	switch k {
	case KindNoQuorum, KindMaintenance, KindNodeOffline, KindNodeUnfenced, KindServiceFailed, KindServiceDown,
		KindWaitFencing, KindWaitPerson:
		return true
	}
	return false
}

// visibleOnlyLocally reports whether only the node that has such a problem can see it. That node then sends
// the alert itself.
func visibleOnlyLocally(k api.ProblemKind) bool { return k == KindDiskNotVoting || k == KindUnchecked }
