package scheduler

import "github.com/haobox/haobox/internal/cluster"

// Domain is a failover domain of cluster.conf. It is part of state.Policy, so it is replicated: a new field needs a
// new version of the protocol.
type Domain struct {
	Name string `cbor:"1,keyasint,omitempty"`
	// Ordered says that the priorities of the nodes count.
	Ordered bool `cbor:"2,keyasint,omitempty"`
	// Restricted says that no other node may run the services.
	Restricted bool `cbor:"3,keyasint,omitempty"`
	// NoFailback says that a running service does not move to a node with a better priority.
	NoFailback bool         `cbor:"4,keyasint,omitempty"`
	Nodes      []DomainNode `cbor:"5,keyasint,omitempty"`
}

// DomainNode is a member of a Domain.
type DomainNode struct {
	ID cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// Priority is from 1, the most preferred, to 100. It is 0 if cluster.conf gives none, which ranks even
	// better than 1.
	Priority int `cbor:"2,keyasint,omitempty"`
}

// These are the scores that a failover domain gives to a node, as in the original rgmanager. A higher one is better.
const (
	scoreRefused  = iota // The node is outside a restricted domain.
	scoreOutsider        // It is outside the domain, and a member is online.
	scoreMember          // It is a member, but another node is preferred.
	scoreBest            // No node is preferred to it.
)

// worstPriority is the highest priority that cluster.conf allows.
const worstPriority = 100

// Allows reports whether a node may ever run the services of the domain. d is nil for no domain.
func (d *Domain) Allows(id cluster.NodeID) bool {
	if d == nil || !d.Restricted {
		return true
	}
	_, member := d.priority(id)
	return member
}

func (d *Domain) priority(id cluster.NodeID) (priority int, member bool) {
	for _, n := range d.Nodes {
		if n.ID == id {
			return n.Priority, true
		}
	}
	return 0, false
}

// domainKey holds all of a service that the scores of its domain depend on.
type domainKey struct {
	domain *Domain
	owner  cluster.NodeID
}

// scoreByDomain refuses the nodes outside a restricted failover domain, and scores the others.
func scoreByDomain(p *planner, s *Service, out *Placement) {
	key := domainKey{s.Domain, s.Owner}
	scores, known := p.domainScores[key]
	if !known {
		// p.candidates has the verdicts that are the same for all services, so these can share the cached scores.
		ranking := rankDomain(s, p.nodes, func(i int) bool { return p.candidates[i].Verdict == Fits })
		scores = make([]int32, len(p.nodes))
		for i, n := range p.nodes {
			scores[i] = ranking.score(n.ID)
		}
		if p.domainScores != nil { // There is no cache when only one service is placed.
			p.domainScores[key] = scores
		}
	}
	for i, c := range out.remaining() {
		c.Score = scores[i]
		if c.Score == scoreRefused {
			c.refuse(NotInDomain)
		}
	}
}

// domainRanking scores the nodes that are online for one service.
type domainRanking struct {
	// domain is nil for a service without one.
	domain *Domain
	// anyOnline says that a member of the domain is online.
	anyOnline bool
	// bestPriority is the best priority among those members.
	bestPriority int
	// keeper is the owner if nofailback lets it keep the service, and otherwise 0.
	keeper cluster.NodeID
}

// rankDomain returns the ranking for a service. online reports whether nodes[i] counts.
func rankDomain(s *Service, nodes []Node, online func(i int) bool) domainRanking {
	r := domainRanking{domain: s.Domain, bestPriority: worstPriority}
	if s.Domain == nil {
		return r
	}
	for i, n := range nodes {
		if !online(i) {
			continue
		}
		priority, member := s.Domain.priority(n.ID)
		if member {
			r.anyOnline, r.bestPriority = true, min(r.bestPriority, priority)
		}
		if s.Domain.NoFailback && n.ID == s.Owner {
			r.keeper = n.ID
		}
	}
	return r
}

// score returns the score of a node that is online. The best score goes to:
//
//   - every allowed node, if there is no domain or none of its members is online;
//   - otherwise the members of the domain, or in an ordered domain those with the best priority.
//
// With nofailback, an owner that is a member gets the best score too, and the members with the best priority get less,
// so that the service stays.
func (r domainRanking) score(id cluster.NodeID) int32 {
	if !r.domain.Allows(id) {
		return scoreRefused
	}
	if !r.anyOnline {
		return scoreBest
	}
	priority, member := r.domain.priority(id)
	switch {
	case !member:
		return scoreOutsider
	case id == r.keeper:
		return scoreBest
	case priority > r.bestPriority && r.domain.Ordered:
		return scoreMember
	case priority == r.bestPriority && r.keeper != 0:
		return scoreMember
	}
	return scoreBest
}
