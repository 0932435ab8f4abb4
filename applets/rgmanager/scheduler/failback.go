package scheduler

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
)

// ShouldFailBack reports whether a running service should move from its owner to the node id. That takes three things:
//   - The node rates higher than the owner by the conditions in the service's attribute prefer. If both rate
//     alike, the failover domain must prefer the node, and its promotion score (Rating.Score) must not be lower.
//   - The node lacks nothing that the service needs, so it is not in Service.Unready.
//   - No rule of placement refuses the node, so its verdict is Fits.
func ShouldFailBack(nodes []Node, service Service, running Running, id cluster.NodeID) bool {
	var there, here Rating
	if service.Rate != nil { // Without Rate, all nodes rate alike. The nil below means no other planned placements.
		there, here = service.Rate(id, nil), service.Rate(service.Owner, nil)
	}
	better := there.Prefer > here.Prefer
	if there.Prefer == here.Prefer {
		better = there.Score >= here.Score && DomainPrefers(nodes, service, id)
	}
	if !better || slices.Contains(service.Unready, id) {
		return false
	}
	placement := Place(nodes, service, running)
	return placement.Refusal(id) == Fits
}

// DomainPrefers reports whether the failover domain of a running service scores a node higher than the owner.
func DomainPrefers(nodes []Node, service Service, id cluster.NodeID) bool {
	// online takes an index into nodes, which is negative for an unknown node. A node that has not loaded a new
	// configuration yet counts as online. Otherwise services would follow the order in which the nodes load it.
	online := func(i int) bool {
		if i < 0 {
			return false
		}
		return checkMembership(nodes[i]) == Fits && checkStandby(nodes[i]) == Fits
	}
	ranking := rankDomain(&service, nodes, online)
	score := func(id cluster.NodeID) int32 {
		if !online(indexOf(nodes, id)) {
			return scoreRefused
		}
		return ranking.score(id)
	}
	return score(id) > score(service.Owner)
}
