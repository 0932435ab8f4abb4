// This file has the rule for exclusive services, which must have a node to themselves. Service.Exclusive is 0 for an
// ordinary service. Otherwise it is a rank: the lower the number, the stronger the claim to a node. Load.Exclusive is
// a count of the exclusive services on a node.

package scheduler

import (
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// exclusiveBonus is added to the score of an empty node for an exclusive service, as in rgmanager.
const exclusiveBonus = 2

// checkExclusive says whether s may share a node with others, which counts the other services on that node.
func checkExclusive(s *Service, others Load) Verdict {
	switch {
	case s.IsInstance: // The instances of a clone are exempt, and do not count in a Load either.
		return Fits
	case others.Exclusive > 0:
		return ExclusiveThere
	case s.Exclusive > 0 && others.Services > 0:
		return NotEmpty
	}
	return Fits
}

// keepExclusiveAlone refuses the candidates on which the service would break the rule. p.loads has the load of each
// candidate, at the same index.
func keepExclusiveAlone(p *planner, s *Service, out *Placement) {
	for i, c := range out.remaining() {
		verdict := checkExclusive(s, p.loads[i])
		if verdict != Fits {
			c.refuse(verdict)
		} else if s.Exclusive > 0 {
			c.Score += exclusiveBonus
		}
	}
}

// Occupied reports whether only an exclusive service, this one or another, rules the node out.
func (c Candidate) Occupied() bool { return c.Verdict.Row().Obstacle == api.WaitForExclusive }

// HasRoom reports whether a service could run on a node without an exclusive service having to share that node. It
// applies no other rule, because it is for a node that has begun to take the service over already.
func HasRoom(service Service, running Running, id cluster.NodeID) bool {
	others := running[id]
	if service.Owner == id { // The load of its owner includes the service itself.
		others = others.plus(service.load().negated())
	}
	return checkExclusive(&service, others) == Fits
}

// MayDisplace reports whether an exclusive service may have a weaker exclusive one stopped,
// to get the node of that one. Only central processing does this, the mode in which event scripts place the services.
func MayDisplace(nodes []Node, service, victim Service) bool {
	if service.Exclusive == 0 || victim.Exclusive <= service.Exclusive {
		return false
	}
	i := indexOf(nodes, victim.Owner)
	return i >= 0 && nodes[i].Verdict() == Fits && service.Domain.Allows(victim.Owner)
}
