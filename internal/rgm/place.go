package rgm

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

// ranking scores nodes for one service by the rules of its failover domain.
type ranking struct {
	domain *domain // nil if the service has none
	online []cluster.NodeID
	// best is the best priority among the domain's online nodes, if anyOnline.
	best      int
	anyOnline bool
	// keeper is the owner if nofailback lets it keep the service, otherwise 0.
	keeper cluster.NodeID
}

// rank returns the ranking of the online nodes for a service.
func (s *state) rank(r *record, online []cluster.NodeID) ranking {
	k := ranking{online: online, best: 100}
	if name := s.pol(r).Domain; name != "" {
		k.domain = s.policy.domain(name)
	}
	if k.domain == nil {
		return k
	}
	for _, n := range online {
		if prio, in := k.domain.priority(n); in {
			k.best, k.anyOnline = min(k.best, prio), true
		}
	}
	if k.domain.NoFailback && r.State.Running() && slices.Contains(online, r.Owner) {
		k.keeper = r.Owner
	}
	return k
}

// score returns 0 for a node that must not run the service, and 1 to 3 otherwise.
func (k ranking) score(id cluster.NodeID) int {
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

// load counts what runs on each node: services that are started or starting,
// and those of them that are exclusive.
type load struct{ running, exclusive map[cluster.NodeID]int }

// loads counts the services of each node.
func (s *state) loads() load {
	l := load{map[cluster.NodeID]int{}, map[cluster.NodeID]int{}}
	for _, r := range s.ordered() {
		if r.Owner != 0 && r.State != Failed {
			l.running[r.Owner]++
			if s.pol(r).Exclusive > 0 {
				l.exclusive[r.Owner]++
			}
		}
	}
	return l
}

func (s *state) usableNodes() (out []cluster.NodeID) {
	for _, n := range s.nodes {
		if s.usable(n) {
			out = append(out, n.ID)
		}
	}
	return out
}

// candidates looks at all nodes for a service, in the order of their ids, and
// returns the one to take, 0 for none. The best score wins, then the node that
// runs less, then the higher number. l may be nil.
func (s *state) candidates(r *record, l *load) (best cluster.NodeID, all []Candidate) {
	if l == nil {
		x := s.loads()
		l = &x
	}
	rank := s.rank(r, s.usableNodes())
	exclusive := s.pol(r).Exclusive > 0
	all = make([]Candidate, 0, len(s.nodes))
	at := -1
	for _, n := range s.nodes {
		running, excl := l.running[n.ID], l.exclusive[n.ID]
		if r.Owner == n.ID && r.State != Failed {
			running--
			if exclusive {
				excl--
			}
		}
		c := Candidate{Node: n.ID, Running: running, Verdict: s.availability(r, n)}
		if c.Verdict == Fits {
			c.Score, c.Verdict = withExclusive(rank.score(n.ID), exclusive, running, excl)
		}
		if c.Verdict == Fits && (at < 0 || !all[at].beats(c)) {
			at = len(all)
		}
		all = append(all, c)
	}
	if at < 0 {
		return 0, all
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
	return all[at].Node, all
}

// availability returns Fits if a node can be asked to start a service, or why not.
func (s *state) availability(r *record, n *node) Verdict {
	switch {
	case !n.Member || !n.Joined && n.Quorate:
		return NotMember
	case !n.Quorate:
		return NotQuorate
	case n.Leaving:
		return NodeLeaving
	case n.Standby:
		return OnStandby
	case !s.usable(n):
		return OtherConfig
	case slices.Contains(r.Tried, n.ID):
		return TriedBefore
	}
	return Fits
}

// withExclusive applies the rules for exclusive services to the score of a node.
// running and runningExclusive count the other services on that node.
func withExclusive(score int, exclusive bool, running, runningExclusive int) (int, Verdict) {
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

// occupied reports whether only the rules for exclusive services rule the node out.
func (c Candidate) occupied() bool { return c.Verdict == ExclusiveThere || c.Verdict == NotEmpty }

// may reports whether a node may be given a service, and if not why.
func (s *state) may(r *record, id cluster.NodeID) Verdict {
	_, all := s.candidates(r, nil)
	for _, c := range all {
		if c.Node == id {
			if c.Score > 0 {
				return Fits
			}
			return c.Verdict
		}
	}
	return NotMember
}

// mayKeep reports whether a node may start a service again that it had: also one on
// standby, if there is no other.
func (s *state) mayKeep(r *record, id cluster.NodeID) bool {
	best, all := s.candidates(r, nil)
	return slices.ContainsFunc(all, func(c Candidate) bool {
		return c.Node == id && (c.Score > 0 || c.Verdict == OnStandby && best == 0 && s.able(s.node(id)))
	})
}

// better reports whether the failover domain of a service that works likes a node
// better than the owner.
func (s *state) better(r *record, id cluster.NodeID) bool {
	if r.State != Started || r.Owner == id || s.ownerLost(r) || !s.usable(s.node(id)) {
		return false
	}
	// A node that has not got a new configuration yet is there anyway.
	var online []cluster.NodeID
	for _, n := range s.nodes {
		if n.alive() && n.Quorate && !n.Leaving && !n.Standby {
			online = append(online, n.ID)
		}
	}
	rank := s.rank(r, online)
	return rank.score(id) > rank.score(r.Owner) && s.may(r, id) == Fits
}
