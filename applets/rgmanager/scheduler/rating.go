package scheduler

import (
	"iter"
	"math/bits"
)

// Rating says how well one node suits one service. The conditions are the service's rules about the attributes of
// nodes; it may require or only prefer them. The zero value refuses nothing.
type Rating struct {
	// Unmet is the number of the first required condition that is false there, from 1. It is 0 if all hold.
	Unmet uint8
	// NotPromotable says that the instance there must not be promoted.
	NotPromotable bool
	// Crowded says that another service would have to give way there, and that this rules the node out.
	Crowded bool
	// Free has, for each of Service.Uses, how much the other services leave of the node's capacity.
	Free []int64
	// Prefer has a bit for each preferred condition that holds. The first condition has the highest bit.
	Prefer uint32
	// Score is the promotion score of the instance there. A higher one is better.
	Score int64
	// PreferAtStart is like Prefer, for the conditions that count only at a start.
	PreferAtStart uint32
	// Dependents counts the services that could follow this one there, less those that would have to give way.
	Dependents int
}

// rateNodes fills p.ratings, which has the same indexes as p.nodes and out.Candidates. It rates only the candidates
// that no earlier rule has ruled out. For a service without a Rate function, p.ratings is left empty.
func rateNodes(p *planner, s *Service, out *Placement) {
	p.ratings = p.ratings[:0]
	if s.Rate == nil {
		return
	}
	p.ratings = append(p.ratings, make([]Rating, len(p.nodes))...)
	for i, c := range out.remaining() {
		p.ratings[i] = s.Rate(c.Node, p.earlier)
	}
}

// rated yields the remaining candidates with their ratings, and none for a service that has no ratings.
func (p *planner) rated(out *Placement) iter.Seq2[*Rating, *Candidate] {
	return func(yield func(*Rating, *Candidate) bool) {
		if len(p.ratings) == 0 {
			return
		}
		for i, c := range out.remaining() {
			if !yield(&p.ratings[i], c) {
				return
			}
		}
	}
}

// keepBest leaves the candidates with the highest rank, and returns that rank. It rules out the rest by giving them
// the verdict others.
func (p *planner) keepBest(out *Placement, others Verdict, rank func(*Rating) int64) (best int64) {
	first := true
	for rating := range p.rated(out) {
		if first || rank(rating) > best {
			best, first = rank(rating), false
		}
	}
	for rating, c := range p.rated(out) {
		if rank(rating) < best {
			c.Verdict = others
		}
	}
	return best
}

// keepPreferred is keepBest for a list of conditions, of which holding returns the bits. A node that loses gets the
// number of the condition that decides. No other rule may use the verdict others, because it identifies those nodes.
func (p *planner) keepPreferred(out *Placement, others Verdict, holding func(*Rating) uint32) {
	if len(p.ratings) == 0 {
		return
	}
	best := uint32(p.keepBest(out, others, func(s *Rating) int64 { return int64(holding(s)) }))
	for i := range out.Candidates {
		if c := &out.Candidates[i]; c.Verdict == others {
			// The first condition has the highest bit, so the highest bit that differs is the condition that decides.
			c.Condition = uint8(bits.LeadingZeros32(best^holding(&p.ratings[i])) + 1)
		}
	}
}
