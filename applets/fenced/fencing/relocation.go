package fencing

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// A guest that is relocated stands still for a moment, and both hosts may call it inactive then. So nothing is asked
// about it, and it is not fenced, while its hypervisor says that it is moving.
//
// A Vote is such a report, and its Voter is the source; neither has to do with the votes of quorum. To "prove" a node
// is to test that it can be fenced. A move to another host makes the earlier proofs worthless.

// RelocationLimit is how long fencing waits for a victim that is moving. Our choice: z/VM abandons a relocation when
// the guest has stood still for 10 s (MAXQUIESCE of VMRELOCATE), and a site may allow several times that.
const RelocationLimit = time.Minute

// relocationTracker knows which nodes their hypervisor is moving. That knowledge is not replicated, and each report
// expires unless it is renewed. When a relocation ends, all proofs become due.
//
// The embedded link provides the configuration, the time of the present step and the log. Raising its revision tells
// the daemon that the status has changed.
type relocationTracker struct {
	*link
	prover *prover

	moving relocations
}

// relocation is a node that its hypervisor is moving.
type relocation struct {
	node cluster.NodeID
	// until is when the report ends, unless it is renewed.
	until time.Time
}

// relocations holds at most one entry for a node. Each daemon has its own, from the reports that it gets.
type relocations []relocation

func (all relocations) index(id cluster.NodeID) int {
	return slices.IndexFunc(all, func(r relocation) bool { return r.node == id })
}

func (all relocations) has(id cluster.NodeID) bool { return all.index(id) >= 0 }

// reportRelocation takes a report that a node is moving (api.VoteMoving), or has arrived (api.VoteArrived). It ignores
// a node that is not in cluster.conf.
func (rt *relocationTracker) reportRelocation(v Vote) {
	if rt.configuredNode(v.Node).ID == 0 {
		return
	}
	i, until := rt.moving.index(v.Node), rt.now.Add(cmp.Or(v.Lease, WatchLease))
	switch {
	case v.Verb == api.VoteArrived:
		rt.log(slog.LevelInfo, "%s reports that the relocation of %s has ended; proving fencing again",
			v.Voter, rt.nodeName(v.Node))
		rt.reportEarly(api.EventReported, v.Node, v.Voter, "the end of a relocation") // This is for the history.
		rt.endRelocation(v.Node)
	case i >= 0: // The report is renewed.
		rt.moving[i].until = until
	default:
		rt.log(slog.LevelInfo, "%s reports that %s is moving to another host", v.Voter, rt.nodeName(v.Node))
		rt.moving = append(rt.moving, relocation{v.Node, until})
		rt.revision++
	}
}

// endRelocation proves all nodes again, because the one that has moved must also reach the devices of the others.
func (rt *relocationTracker) endRelocation(id cluster.NodeID) {
	rt.moving = slices.DeleteFunc(rt.moving, func(r relocation) bool { return r.node == id })
	rt.prover.proveAll()
	rt.revision++
}

// expireRelocations ends the reports that were not renewed, and asks to be woken when the others expire. It works on a
// copy of the list, because endRelocation changes it.
func (rt *relocationTracker) expireRelocations() {
	for _, r := range slices.Clone(rt.moving) {
		if rt.now.Before(r.until) {
			rt.wakeAt(r.until)
			continue
		}
		rt.log(slog.LevelWarn, "the end of the relocation of %s was not reported; proving fencing again",
			rt.nodeName(r.node))
		rt.endRelocation(r.node)
	}
}
