package state

import (
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// This file feeds the replicated state to package scheduler, which has the rules.

// Rank returns the ranking of the online nodes for a service.
func (s *State) Rank(r *Record, online []cluster.NodeID) scheduler.Ranking {
	var d *scheduler.Domain
	if name := s.PolicyOf(r).Domain; name != "" {
		d = s.Policy.Domain(name)
	}
	if r.State.Running() {
		return scheduler.Rank(d, online, r.Owner)
	}
	return scheduler.Rank(d, online, 0)
}

// Load counts what runs on each node: services that are started or starting,
// and those of them that are exclusive.
type Load struct{ running, exclusive map[cluster.NodeID]int }

// Loads counts the services of each node.
func (s *State) Loads() Load {
	l := Load{map[cluster.NodeID]int{}, map[cluster.NodeID]int{}}
	for _, r := range s.OrderedRecords() {
		if r.Owner != 0 && r.State != api.ServiceFailed {
			l.running[r.Owner]++
			if s.PolicyOf(r).Exclusive > 0 {
				l.exclusive[r.Owner]++
			}
		}
	}
	return l
}

func (s *State) usableNodes() (out []cluster.NodeID) {
	for _, n := range s.Nodes {
		if s.Usable(n) {
			out = append(out, n.ID)
		}
	}
	return out
}

// Candidates looks at all nodes for a service, in the order of their ids, and
// returns the one to take, 0 for none. l may be nil.
func (s *State) Candidates(r *Record, l *Load) (best cluster.NodeID, all []scheduler.Candidate) {
	if l == nil {
		x := s.Loads()
		l = &x
	}
	rank := s.Rank(r, s.usableNodes())
	exclusive := s.PolicyOf(r).Exclusive > 0
	all = make([]scheduler.Candidate, 0, len(s.Nodes))
	for _, n := range s.Nodes {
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
func (s *State) availability(r *Record, n *Node) scheduler.Verdict {
	switch {
	case !n.Member || !n.Joined && n.Quorate:
		return scheduler.NotMember
	case !n.Quorate:
		return scheduler.NotQuorate
	case n.Leaving:
		return scheduler.NodeLeaving
	case n.Standby:
		return scheduler.OnStandby
	case !s.Usable(n):
		return scheduler.OtherConfig
	case slices.Contains(r.Tried, n.ID):
		return scheduler.TriedBefore
	}
	return scheduler.Fits
}

// may reports whether a node may be given a service, and if not why.
func (s *State) may(r *Record, id cluster.NodeID) scheduler.Verdict {
	_, all := s.Candidates(r, nil)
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
func (s *State) mayKeep(r *Record, id cluster.NodeID) bool {
	best, all := s.Candidates(r, nil)
	return slices.ContainsFunc(all, func(c scheduler.Candidate) bool {
		return c.Node == id && (c.Score > 0 || c.Verdict == scheduler.OnStandby && best == 0 && s.able(s.Node(id)))
	})
}

// better reports whether the failover domain of a service that works likes a node
// better than the owner.
func (s *State) better(r *Record, id cluster.NodeID) bool {
	if r.State != api.ServiceStarted || r.Owner == id || s.OwnerLost(r) || !s.Usable(s.Node(id)) {
		return false
	}
	// A node that has not got a new configuration yet is there anyway.
	var online []cluster.NodeID
	for _, n := range s.Nodes {
		if n.Alive() && n.Quorate && !n.Leaving && !n.Standby {
			online = append(online, n.ID)
		}
	}
	rank := s.Rank(r, online)
	return rank.Score(id) > rank.Score(r.Owner) && s.may(r, id) == scheduler.Fits
}

// WaitForPlace names the node that is the easiest to make fit, among those that the failover domain allows.
func (s *State) WaitForPlace(r *Record, all []scheduler.Candidate) api.Wait {
	w, verdicts := api.Wait{For: api.WaitForDomain}, []string{}
	for _, x := range all {
		if s.Rank(r, []cluster.NodeID{x.Node}).Score(x.Node) == 0 {
			continue
		}
		name := s.NodeName(x.Node)
		verdicts = append(verdicts, name+": "+x.Verdict.String())
		switch {
		case w.For == api.WaitForStandby:
		case x.Verdict == scheduler.OnStandby:
			w.For, w.On = api.WaitForStandby, name
		case x.Verdict == scheduler.OtherConfig:
			w.For, w.On = api.WaitForConfig, name
		case x.Occupied():
			w.For, w.On = api.WaitForExclusive, name
		case w.On == "":
			w.On = name
		}
	}
	if len(verdicts) < len(all) {
		verdicts = append(verdicts, "the others: "+scheduler.NotInDomain.String())
	}
	w.Text = "no node may run it (" + strings.Join(verdicts, "; ") + ")"
	return w
}

// Strands says which service would stay down if a node failed now and was fenced, or returns "".
// It places the services as evaluate would.
func (s *State) Strands(lost *Node, now Load) string {
	for _, n := range s.Nodes {
		if n != lost && n.Alive() && n.Leaving {
			return n.Name + " is shutting down" // and its votes may go with it
		}
	}
	if now.running[lost.ID] == 0 {
		return ""
	}
	if unknown := s.UnknownNodes(); len(unknown) > 0 {
		return "its services would wait for " + s.NodeNames(unknown)
	}
	without := *s
	without.Nodes = slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return n == lost })
	l := Load{maps.Clone(now.running), maps.Clone(now.exclusive)}
	for _, r := range s.OrderedRecords() {
		switch {
		case r.Owner == 0 && r.State == api.ServiceStopped && !s.Frozen(r):
			without.ChooseHeir(r, &l) // it would start too, and may take the place of an exclusive one
		case r.Owner != lost.ID || r.Removed:
		case s.Frozen(r):
			return r.Name + " is frozen"
		case !s.CanDepend(r):
			return r.Name + " " + s.MissingDependency(r)
		case without.ChooseHeir(r, &l) == 0:
			return "no other node may run " + r.Name
		}
	}
	return ""
}
