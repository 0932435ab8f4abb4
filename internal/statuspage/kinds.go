package statuspage

import "github.com/haobox/haobox/internal/util/finding"

// The kinds of problems with nodes and services. docs/reference/problems.md explains every kind. Scripts rely on the
// values, so some keep an older spelling than the name of their constant.
const (
	KindEngineDown     finding.Kind = "engine-down"
	KindStaysOut       finding.Kind = "stays-out" // A check keeps this node from joining.
	KindNoQuorum       finding.Kind = "no-quorum"
	KindDiskNotVoting  finding.Kind = "disk-not-voting"
	KindMaintenance    finding.Kind = "disarmed"
	KindLocked         finding.Kind = "locked" // An administrator has forbidden all starts.
	KindNodeOffline    finding.Kind = "node-offline"
	KindNodeEstranged  finding.Kind = "node-estranged" // A member is not in cluster.conf.
	KindNodeStandby    finding.Kind = "node-standby"
	KindStandbyQuorum  finding.Kind = "standby-quorum" // Quorum depends on nodes on standby.
	KindRGManagerDown  finding.Kind = "rgmanager-down"
	KindFencedDown     finding.Kind = "fenced-down"
	KindNodeUnfenced   finding.Kind = "node-unfenced"
	KindRival          finding.Kind = "rival" // A unit or fstab also starts a resource.
	KindServiceFailed  finding.Kind = "service-failed"
	KindServiceDown    finding.Kind = "service-down"
	KindServiceLeftOut finding.Kind = "service-left-out" // cluster.conf has an error in it.
	KindServiceFailing finding.Kind = "service-failing"
	KindServiceFrozen  finding.Kind = "service-frozen"
	KindServicePartial finding.Kind = "service-partial"
	KindServiceSlow    finding.Kind = "service-slow"
	KindUnchecked      finding.Kind = "service-unchecked" // A status check cannot run.
	KindChanging       finding.Kind = "services-changing"
	KindWaitFencing    finding.Kind = "wait-fencing"
	KindWaitNode       finding.Kind = "wait-node"
	KindWaitSuccessor  finding.Kind = "wait-heir"        // The appointed node is yet to take over.
	KindWaitPerson     finding.Kind = "wait-maintenance" // A lock or maintenance mode stops starts.
	KindWaitDependency finding.Kind = "wait-dependency"
	KindWaitPlace      finding.Kind = "wait-place" // No node may run the service.
	KindWaitRetry      finding.Kind = "wait-retry"
)

// HasOwnAlert reports whether an event of its own, such as the loss of a node, already announces such a problem. The
// general alert for problems leaves these kinds out, so that nobody is alerted twice.
func HasOwnAlert(k finding.Kind) bool {
	switch k {
	case KindNoQuorum, KindMaintenance, KindNodeOffline, KindNodeUnfenced, KindServiceFailed, KindServiceDown,
		KindWaitFencing, KindWaitPerson:
		return true
	}
	return false
}

// visibleOnlyLocally reports whether only the node that has such a problem can see it. That node then sends
// the alert itself.
func visibleOnlyLocally(k finding.Kind) bool { return k == KindDiskNotVoting || k == KindUnchecked }
