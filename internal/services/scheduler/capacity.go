package scheduler

import "github.com/haobox/haobox/internal/cluster"

// share names one kind of capacity of one node.
type share struct {
	node cluster.NodeID
	name string
}

// refuseFull refuses the nodes where the service does not fit. Nothing is stopped to make room.
func refuseFull(p *planner, s *Service, out *Placement) {
	for rating, c := range p.rated(out) {
		for k, use := range s.Uses {
			if use.Count > rating.Free[k]-p.taken[share{c.Node, use.Name}] {
				c.refuse(NoRoom)
			}
		}
	}
}

// reserve counts what a service uses on the node that gets it.
func (p *planner) reserve(s *Service, id cluster.NodeID) {
	counted := id == s.Owner || id == s.Successor // Rating.Free has the shares of owners and successors already.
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
