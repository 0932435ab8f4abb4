package scheduler

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
)

// ShouldFailBack reports whether a running service should move to a node: no rule refuses it, and the conditions of
// prefer rate it higher than the owner. If they rate both alike, the failover domain must prefer it, and its promotion
// score must not be lower. A service that works does not move to a node that lacks something for it.
func ShouldFailBack(nodes []Node, service Service, running Running, id cluster.NodeID) bool {
	var there, here Rating
	if service.Rate != nil {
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
	// A node that still lacks a new configuration counts. Otherwise services would follow
	// the order in which the nodes load it.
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
