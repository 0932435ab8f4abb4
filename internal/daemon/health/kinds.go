package health

// The kinds of problems with nodes and services. docs/problems.md explains every kind.
const (
	KindEngineDown     Kind = "engine-down"
	KindNoQuorum       Kind = "no-quorum"
	KindDiskNotVoting  Kind = "disk-not-voting"
	KindDisarmed       Kind = "disarmed"
	KindLocked         Kind = "locked"
	KindNodeOffline    Kind = "node-offline"
	KindNodeEstranged  Kind = "node-estranged"
	KindNodeStandby    Kind = "node-standby"
	KindRGManagerDown  Kind = "rgmanager-down"
	KindFencedDown     Kind = "fenced-down"
	KindNodeUnfenced   Kind = "node-unfenced"
	KindRival          Kind = "rival"
	KindServiceFailed  Kind = "service-failed"
	KindServiceDown    Kind = "service-down"
	KindServiceFrozen  Kind = "service-frozen"
	KindServicePartial Kind = "service-partial"
	KindServiceSlow    Kind = "service-slow"
	KindUnchecked      Kind = "service-unchecked"
	KindChanging       Kind = "services-changing"
	KindWaitFencing    Kind = "wait-fencing"
	KindWaitNode       Kind = "wait-node"
	KindWaitHeir       Kind = "wait-heir"
	KindWaitPerson     Kind = "wait-maintenance"
	KindWaitDependency Kind = "wait-dependency"
	KindWaitPlace      Kind = "wait-place"
	KindWaitRetry      Kind = "wait-retry"
)

// hasEvent reports whether another event of docs/monitoring.md already tells of such a problem.
func (k Kind) hasEvent() bool {
	switch k {
	case KindNoQuorum, KindDisarmed, KindNodeOffline, KindNodeUnfenced, KindServiceFailed, KindServiceDown,
		KindWaitFencing, KindWaitPerson:
		return true
	}
	return false
}

// private reports whether only the node that has such a problem can see it.
func (k Kind) private() bool { return k == KindDiskNotVoting || k == KindUnchecked }
