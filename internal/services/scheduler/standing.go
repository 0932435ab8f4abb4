package scheduler

import (
	"iter"
	"math/bits"
)

// Standing is how the conditions and the data of one service rate one node. The zero value refuses nothing.
type Standing struct {
	// Unmet is the number of the first required condition that is false there, from 1. It is 0 if all hold.
	Unmet uint8
	// Ineligible says that the copy there must not be promoted.
	Ineligible bool
	// Crowded says that another service would have to give way there, and that this rules the node out.
	Crowded bool
	// Free has, for each of Service.Uses, how much the other services leave of the node's capacity.
	Free []int64
	// Prefer has a bit for each preferred condition that holds. The first condition has the highest bit.
	Prefer uint32
	// Score is the promotion score.
	Score int64
	// PreferAtStart is like Prefer, for the conditions that count only at a start.
	PreferAtStart uint32
	// Dependents counts the services that could follow this one there, less those that would have to give way.
	Dependents int
}

// judge asks for the standing of each node that is left.
func judge(p *planner, s *Service, out *Placement) {
	p.standings = p.standings[:0]
	if s.Standing == nil {
		return
	}
	p.standings = append(p.standings, make([]Standing, len(p.nodes))...)
	for i, c := range out.remaining() {
		p.standings[i] = s.Standing(c.Node, p.earlier)
	}
}

// judged yields the remaining candidates with their standings, and none for a service that has no standings.
func (p *planner) judged(out *Placement) iter.Seq2[*Standing, *Candidate] {
	return func(yield func(*Standing, *Candidate) bool) {
		if len(p.standings) == 0 {
			return
		}
		for i, c := range out.remaining() {
			if !yield(&p.standings[i], c) {
				return
			}
		}
	}
}

// keepBest leaves the candidates with the highest rank, and returns that rank. The others get the verdict.
func (p *planner) keepBest(out *Placement, others Verdict, rank func(*Standing) int64) (best int64) {
	first := true
	for standing := range p.judged(out) {
		if first || rank(standing) > best {
			best, first = rank(standing), false
		}
	}
	for standing, c := range p.judged(out) {
		if rank(standing) < best {
			c.Verdict = others
		}
	}
	return best
}

// keepPreferred is keepBest for a list of conditions. A node that loses gets the number of the one that decides.
func (p *planner) keepPreferred(out *Placement, others Verdict, holding func(*Standing) uint32) {
	if len(p.standings) == 0 {
		return
	}
	best := uint32(p.keepBest(out, others, func(s *Standing) int64 { return int64(holding(s)) }))
	for i := range out.Candidates {
		if c := &out.Candidates[i]; c.Verdict == others {
			c.Condition = uint8(bits.LeadingZeros32(best^holding(&p.standings[i])) + 1)
		}
	}
}
