package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// This file feeds the replicated state to package scheduler, which has the rules.

// rank returns the ranking of the online nodes for a service.
func (s *state) rank(r *record, online []cluster.NodeID) scheduler.Ranking {
	var d *scheduler.Domain
	if name := s.pol(r).Domain; name != "" {
		d = s.policy.domain(name)
	}
	if r.State.Running() {
		return scheduler.Rank(d, online, r.Owner)
	}
	return scheduler.Rank(d, online, 0)
}

// load counts what runs on each node: services that are started or starting,
// and those of them that are exclusive.
type load struct{ running, exclusive map[cluster.NodeID]int }

// loads counts the services of each node.
func (s *state) loads() load {
	l := load{map[cluster.NodeID]int{}, map[cluster.NodeID]int{}}
	for _, r := range s.ordered() {
		if r.Owner != 0 && r.State != api.ServiceFailed {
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
// returns the one to take, 0 for none. l may be nil.
func (s *state) candidates(r *record, l *load) (best cluster.NodeID, all []scheduler.Candidate) {
	if l == nil {
		x := s.loads()
		l = &x
	}
	rank := s.rank(r, s.usableNodes())
	exclusive := s.pol(r).Exclusive > 0
	all = make([]scheduler.Candidate, 0, len(s.nodes))
	for _, n := range s.nodes {
		running, excl := l.running[n.ID], l.exclusive[n.ID]
		if r.Owner == n.ID && r.State != api.ServiceFailed {
			running--
			if exclusive {
				excl--
			}
		}
		c := scheduler.Candidate{Node: n.ID, Running: running, Verdict: s.availability(r, n)}
		if c.Verdict == scheduler.Fits {
			c.Score, c.Verdict = scheduler.WithExclusive(rank.Score(n.ID), exclusive, running, excl)
		}
		all = append(all, c)
	}
	return scheduler.Choose(all), all
}

// availability returns Fits if a node can be asked to start a service, or why not.
func (s *state) availability(r *record, n *node) scheduler.Verdict {
	switch {
	case !n.Member || !n.Joined && n.Quorate:
		return scheduler.NotMember
	case !n.Quorate:
		return scheduler.NotQuorate
	case n.Leaving:
		return scheduler.NodeLeaving
	case n.Standby:
		return scheduler.OnStandby
	case !s.usable(n):
		return scheduler.OtherConfig
	case slices.Contains(r.Tried, n.ID):
		return scheduler.TriedBefore
	}
	return scheduler.Fits
}

// may reports whether a node may be given a service, and if not why.
func (s *state) may(r *record, id cluster.NodeID) scheduler.Verdict {
	_, all := s.candidates(r, nil)
	for _, c := range all {
		if c.Node == id {
			if c.Score > 0 {
				return scheduler.Fits
			}
			return c.Verdict
		}
	}
	return scheduler.NotMember
}

// mayKeep reports whether a node may start a service again that it had: also one on
// standby, if there is no other.
func (s *state) mayKeep(r *record, id cluster.NodeID) bool {
	best, all := s.candidates(r, nil)
	return slices.ContainsFunc(all, func(c scheduler.Candidate) bool {
		return c.Node == id && (c.Score > 0 || c.Verdict == scheduler.OnStandby && best == 0 && s.able(s.node(id)))
	})
}

// better reports whether the failover domain of a service that works likes a node
// better than the owner.
func (s *state) better(r *record, id cluster.NodeID) bool {
	if r.State != api.ServiceStarted || r.Owner == id || s.ownerLost(r) || !s.usable(s.node(id)) {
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
	return rank.Score(id) > rank.Score(r.Owner) && s.may(r, id) == scheduler.Fits
}
