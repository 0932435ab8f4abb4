package scheduler

import "github.com/haobox/haobox/internal/cluster"

// checkStandby refuses a node on standby.
func checkStandby(n Node) Verdict {
	if n.Standby {
		return OnStandby
	}
	return Fits
}

// MayRestartOn reports whether a service may start again on the node id, where it ran last. That includes a node on
// standby if no other node may run the service, because standby must not cause an outage.
func MayRestartOn(nodes []Node, service Service, running Running, id cluster.NodeID) bool {
	placement := Place(nodes, service, running)
	refusal := placement.Refusal(id)
	// The usual verdict holds unless the node is on standby and Place has found no other (Node is 0).
	if refusal != OnStandby || placement.Node != 0 {
		return refusal == Fits
	}
	// indexOf finds the node, because an unknown one would have had the verdict NotMember. Place a second time, on a
	// copy of the node without its standby, to see whether any other rule refuses it.
	active := nodes[indexOf(nodes, id)]
	active.Standby = false
	return Place([]Node{active}, service, running).Node != 0
}
