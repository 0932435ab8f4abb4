package executor

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// This file has a node fenced on purpose, when a service with hardrecovery cannot be stopped, or when the recovery
// policy of a failed service is "fence". Once the node is off, another one can start the service safely.
//
// The node offers that in its report of the failure, but only if the cluster would survive its loss. The replicated
// state decides, and the node then takes itself down.

// wantsFencing reports whether this node offers to be fenced for a service that it cannot
// stop. It does not for a service that has left the configuration.
func (wk *worker) wantsFencing(l *localService) bool {
	n := wk.conf.tree[l.Name()]
	if n == nil || !n.Service().HardRecovery {
		return false
	}
	return wk.mayBeFenced()
}

// mayBeFenced reports whether the others have a fence method for this node, and quorum without it. It asks whatif what
// would follow the loss of this node, with the members that there are now.
func (nd *node) mayBeFenced() bool {
	conf := nd.conf.current.Config
	me := conf.NodeByID(int(nd.self.Node))
	if me == nil {
		return false
	}
	now := whatif.Cluster{Layout: conf.Layout(), States: map[string]whatif.State{}}
	for _, n := range conf.Nodes {
		now.States[n.Name] = whatif.State{Offline: !slices.Contains(nd.engine.members, cluster.NodeID(n.ID))}
	}
	return whatif.Ask(now, whatif.Event{Kind: whatif.NodeLoss, Nodes: []string{me.Name}}).Survives
}

// fenceSelf leaves the cluster as a node that has failed, so that fenced fences it. With Fence, HardDown ends the
// cluster engine, and gives the others time to fence the node before it reboots by itself.
func (es *emergencyStop) fenceSelf() {
	es.log(platform.LevelEmerg, "", "%s; this node is going down", es.fenceReason)
	es.do(HardDown{Reason: es.fenceReason, Fence: true})
	es.exited = true
}

// requestFencing records that the state wants this node to be fenced because of a service. fenceSelf does it, once
// the replicated state has finished applying the message.
func (es *emergencyStop) requestFencing(r *state.Record) {
	es.fenceReason = "service " + r.Name + " could not be stopped, and hardrecovery is set"
	if r.Task == record.NoTask { // A failed stop leaves its task in the record. Without one, a check has failed.
		es.fenceReason = "service " + r.Name + " has failed, and its recovery policy is fence"
	}
}
