// Package scheduler chooses the node that runs a service next: by its failover domain,
// the rules for exclusive services, and the number of services on each node.
//
// All nodes must choose alike, also during an update. See "Change a protocol or a
// decision" in CONTRIBUTING.md before you change a rule.
package scheduler

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
)

// Verdict says why a node was or was not taken for a service.
type Verdict uint8

// The verdicts.
const (
	Fits Verdict = iota
	NotMember
	NotQuorate
	NodeLeaving
	OtherConfig
	NotInDomain
	ExclusiveThere
	NotEmpty
	TriedBefore
	LowerPriority
	BusierNode
	OnStandby
)

// String returns the verdict as a phrase.
func (v Verdict) String() string {
	texts := [...]string{"chosen", "rgmanager is not running there", "no quorum there", "is shutting down",
		"has another configuration", "not in the restricted failover domain", "runs an exclusive service",
		"runs services, and this one is exclusive", "was tried already", "is less preferred by the failover domain",
		"equally preferred, but runs more or has the lower number", "is on standby"}
	if int(v) < len(texts) {
		return texts[v]
	}
	return "?"
}

// Candidate is a node that was looked at for a service.
type Candidate struct {
	Node cluster.NodeID `json:"node"`
	// Score: 0 illegal, 1 good, 2 better, 3 best (rgmanager's failover domain
	// scores); 2 more for an empty node and an exclusive service.
	Score   int     `json:"score"`
	Running int     `json:"running"`
	Verdict Verdict `json:"verdict"`
}

// Choose returns the best candidate that Fits, or 0. The best score wins, then the node
// that runs less, then the later one. The others that fit get the reason why they lost.
func Choose(all []Candidate) cluster.NodeID {
	at := -1
	for i, c := range all {
		if c.Verdict == Fits && (at < 0 || !all[at].beats(c)) {
			at = i
		}
	}
	if at < 0 {
		return 0
	}
	for i := range all {
		if all[i].Verdict != Fits || i == at {
			continue
		}
		all[i].Verdict = LowerPriority
		if all[i].Score == all[at].Score {
			all[i].Verdict = BusierNode
		}
	}
	return all[at].Node
}

// WithExclusive applies the rules for exclusive services to the score of a node.
// running and runningExclusive count the other services on that node.
func WithExclusive(score int, exclusive bool, running, runningExclusive int) (int, Verdict) {
	switch {
	case score == 0:
		return 0, NotInDomain
	case runningExclusive > 0:
		return 0, ExclusiveThere
	case !exclusive:
		return score, Fits
	case running > 0:
		return 0, NotEmpty
	}
	return score + 2, Fits
}

func (c Candidate) beats(o Candidate) bool {
	return c.Score > o.Score || c.Score == o.Score && c.Running < o.Running
}

// Occupied reports whether only the rules for exclusive services rule the node out.
func (c Candidate) Occupied() bool { return c.Verdict == ExclusiveThere || c.Verdict == NotEmpty }

// Domain is a failover domain of cluster.conf.
type Domain struct {
	Name                            string
	Ordered, Restricted, NoFailback bool
	Nodes                           []DomainNode
}

// DomainNode is a member of a Domain. The lowest Priority is the most preferred.
type DomainNode struct {
	ID       cluster.NodeID
	Priority int
}

func (d *Domain) priority(id cluster.NodeID) (int, bool) {
	for _, n := range d.Nodes {
		if n.ID == id {
			return n.Priority, true
		}
	}
	return 0, false
}

// Ranking scores nodes for one service by the rules of its failover domain.
type Ranking struct {
	domain *Domain
	online []cluster.NodeID
	// best is the best priority among the domain's online nodes, if anyOnline.
	best      int
	anyOnline bool
	// keeper is the owner if nofailback lets it keep the service, otherwise 0.
	keeper cluster.NodeID
}

// Rank ranks the online nodes for a service. d is nil if the service has no domain, and
// owner is 0 if it is not running.
func Rank(d *Domain, online []cluster.NodeID, owner cluster.NodeID) Ranking {
	k := Ranking{domain: d, online: online, best: 100}
	if d == nil {
		return k
	}
	for _, n := range online {
		if prio, in := d.priority(n); in {
			k.best, k.anyOnline = min(k.best, prio), true
		}
	}
	if d.NoFailback && slices.Contains(online, owner) {
		k.keeper = owner
	}
	return k
}

// Score returns 0 for a node that must not run the service, and 1 to 3 otherwise.
func (k Ranking) Score(id cluster.NodeID) int {
	if !slices.Contains(k.online, id) {
		return 0
	}
	d := k.domain
	if d == nil {
		return 3
	}
	own, in := d.priority(id)
	switch {
	case !in && d.Restricted:
		return 0
	case !k.anyOnline:
		return 3
	case !in:
		return 1
	case own > k.best:
		if d.Ordered && k.keeper != id {
			return 2
		}
	case k.keeper != 0 && k.keeper != id:
		return 2
	}
	return 3
}
