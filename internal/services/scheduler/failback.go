package scheduler

import "github.com/haobox/haobox/internal/cluster"

// ShouldFailBack reports whether a running service should move to a node: its failover
// domain scores that node higher than the owner, and no rule refuses it.
func ShouldFailBack(nodes []Node, service Service, running Running, id cluster.NodeID) bool {
	// A node that still lacks a new configuration counts. Otherwise services would follow
	// the order in which the nodes load it.
	online := func(i int) bool { return i >= 0 && checkMembership(nodes[i]) == Fits && checkStandby(nodes[i]) == Fits }
	ranking := rankDomain(&service, nodes, online)
	score := func(id cluster.NodeID) int32 {
		if !online(indexOf(nodes, id)) {
			return scoreRefused
		}
		return ranking.score(id)
	}
	if score(id) <= score(service.Owner) {
		return false
	}
	placement := Place(nodes, service, running)
	return placement.Refusal(id) == Fits
}
