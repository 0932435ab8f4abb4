package scheduler

import (
	"iter"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Placement says where a service is to run, and why.
type Placement struct {
	// Service is the name of the service.
	Service string
	// Node is the chosen node, or 0 if there is none.
	Node cluster.NodeID
	// Candidates has a verdict on each node, in the order of the nodes. Only the best node has the verdict Fits. Node
	// is that one, unless a request names another, or another was appointed as the service's successor.
	Candidates []Candidate
}

// Candidate is a node that was looked at for a service. It is kept small: a plan has one for
// each service and node.
type Candidate struct {
	Node cluster.NodeID `json:"node" cbor:"1,keyasint,omitempty"`
	// Score is 0 for a refused node. Otherwise it is the score of the failover domain, from
	// 1 to 3, and 2 more for an exclusive service. The numbers are those of rgmanager.
	Score int32 `json:"score" cbor:"2,keyasint,omitempty"`
	// Running counts the other services on the node.
	Running int32   `json:"running" cbor:"3,keyasint,omitempty"`
	Verdict Verdict `json:"verdict" cbor:"4,keyasint,omitempty"`
	// Condition says which of the service's conditions Verdict is about. It counts from 1, and is 0 for none.
	Condition uint8 `json:"condition,omitempty" cbor:"-"`
}

// Eligible reports whether the node may run the service, even if another one is better. A verdict either refuses a
// node or only ranks it lower, and in the second case a request for that very node would succeed.
func (c Candidate) Eligible() bool { return c.Verdict.Row().Results.Strict == api.ResultOK }

// refuse rules the node out.
func (c *Candidate) refuse(why Verdict) { c.Score, c.Verdict = 0, why }

// Refusal returns why a node must not run the service, or Fits if it may.
func (p *Placement) Refusal(id cluster.NodeID) Verdict {
	c := p.Candidate(id)
	if c.Eligible() {
		return Fits
	}
	return c.Verdict
}

// Candidate returns the verdict on a node. A node that the plan did not know is not a member.
func (p *Placement) Candidate(id cluster.NodeID) Candidate {
	i := slices.IndexFunc(p.Candidates, func(c Candidate) bool { return c.Node == id })
	if i < 0 {
		return Candidate{Node: id, Verdict: NotMember}
	}
	return p.Candidates[i]
}

// remaining yields the candidates that no rule has refused or outranked yet, with their positions.
func (p *Placement) remaining() iter.Seq2[int, *Candidate] {
	return func(yield func(int, *Candidate) bool) {
		for i := range p.Candidates {
			if p.Candidates[i].Verdict != Fits {
				continue
			}
			if !yield(i, &p.Candidates[i]) {
				return
			}
		}
	}
}
