// This file keeps services off the nodes that have no room for them. A node has named capacities, such as memory, and
// Service.Uses says how much of each a service needs. Rating.Free is what the other services leave of them before this
// plan, and planner.taken is what the plan has handed out since.

package scheduler

import "github.com/haobox/haobox/internal/cluster"

// share names one kind of capacity of one node.
type share struct {
	node cluster.NodeID
	name string
}

// refuseFull refuses the nodes where the service does not fit. Nothing is stopped to make room.
func refuseFull(p *planner, s *Service, out *Placement) {
	for rating, candidate := range p.rated(out) {
		for i, use := range s.Uses { // Free has one entry for each of Uses, in the same order.
			left := rating.Free[i] - p.taken[share{candidate.Node, use.Name}]
			if use.Count > left {
				candidate.refuse(NoRoom)
			}
		}
	}
}

// reserve counts what a service uses on the node that gets it.
func (p *planner) reserve(s *Service, id cluster.NodeID) {
	// Rating.Free already accounts for a service on the node that runs it, and on the one appointed to take it over.
	counted := id == s.Owner || id == s.Successor
	if len(s.Uses) == 0 || counted {
		return
	}
	if p.taken == nil {
		p.taken = map[share]int64{}
	}
	for _, use := range s.Uses {
		p.taken[share{id, use.Name}] += use.Count
	}
}
