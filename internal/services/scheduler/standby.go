package scheduler

import "github.com/haobox/haobox/internal/cluster"

// checkStandby refuses a node on standby.
func checkStandby(n Node) Verdict {
	if n.Standby {
		return OnStandby
	}
	return Fits
}

// MayRestartOn reports whether a service may start again on the node where it ran last.
// That includes a node on standby if no other node may run it: standby must cause no outage.
func MayRestartOn(nodes []Node, service Service, running Running, id cluster.NodeID) bool {
	placement := Place(nodes, service, running)
	refusal := placement.Refusal(id)
	if refusal != OnStandby || placement.Node != 0 {
		return refusal == Fits
	}
	// The verdict OnStandby shows that the node is among nodes. Check whether any other rule would refuse it.
	active := nodes[indexOf(nodes, id)]
	active.Standby = false
	return Place([]Node{active}, service, running).Node != 0
}
