package executor

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// applyView takes over the members of the group. Every member sends what it
// sees; what does not fit the view in which it arrives is of an older one, and
// from the second on they change only whether the sender has quorum.
func (s *state) applyView(m viewMsg, view cluster.View) {
	if m.ring != view.Ring.Seq || !slices.Equal(m.members, view.Members) {
		return
	}
	if s.began == 0 {
		s.began = s.now
	}
	s.redundant = s.knowsView(m)
	s.ring, s.behind = m.ring, false
	s.addMembers(m)
	downs := s.removeMembers(m)
	if n := s.sender(); n != nil && n.Quorate != m.quorate {
		n.Quorate = m.quorate
		if !m.quorate {
			// It stops what it runs and joins again when it may.
			n.Joined = false
			if !slices.ContainsFunc(s.nodes, func(o *node) bool { return o.Member && o.Quorate }) {
				s.doubtGone(s.ring)
			}
		}
	}
	s.releaseGoneHeirs()
	for _, n := range downs {
		s.nodeDown(n)
	}
	s.lookGone()
}

// knowsView reports whether the state already has the members of a view, and the quorum
// of its sender.
func (s *state) knowsView(m viewMsg) bool {
	if n := s.sender(); s.behind || s.ring != m.ring || n == nil || n.Quorate != m.quorate {
		return false
	}
	return !slices.ContainsFunc(m.members, func(x cluster.Member) bool {
		n := s.node(x.Node)
		return n == nil || !n.Member || n.Instance != x.Instance
	})
}

// addMembers records the processes that are new in a view.
func (s *state) addMembers(m viewMsg) {
	for _, x := range m.members {
		n := s.ensureNode(x.Node)
		if !n.Member || n.Instance != x.Instance {
			if n.Member && !slices.ContainsFunc(m.gone, func(g cluster.Change) bool {
				return g.Node == n.ID && g.Instance == n.Instance && g.Reason != cluster.Failed
			}) {
				s.doubt(n) // it went and came in one go
			}
			*n = node{ID: n.ID, Name: n.Name, Instance: x.Instance, Member: true, Known: n.Known, Standby: n.Standby}
		}
	}
}

// removeMembers records and returns the members that are missing from a view.
func (s *state) removeMembers(m viewMsg) (downs []*node) {
	for _, n := range s.nodes {
		if n.Member && !slices.Contains(m.members, cluster.Member{Node: n.ID, Instance: n.Instance}) {
			reason := cluster.Failed
			for _, g := range m.gone {
				if g.Node == n.ID && g.Instance == n.Instance {
					reason = g.Reason
				}
			}
			if n.Joined || n.Quorate {
				s.logNode(0, n.ID, LevelInfo, "State change: %s DOWN", n.Name)
			}
			if reason == cluster.Left && n.Joined {
				s.heirLeft(n.ID)
			}
			n.Member, n.Joined, n.Quorate, n.Leaving, n.Safe = false, false, false, false, false
			n.GoneRing, n.Gone = m.ring, reason
			if reason == cluster.Failed {
				s.doubt(n)
			}
			downs = append(downs, n)
		}
	}
	return downs
}

// nodeDown makes the services of a member that has gone wait until it is off.
func (s *state) nodeDown(n *node) {
	s.cause = fmt.Sprintf("node %s %s", n.Name, goneText(n.Gone))
	for _, r := range s.ordered() {
		if r.Owner == n.ID && r.Asker.Node != 0 {
			s.log(r.Asker.Node, LevelErr, r, "#XX: Cancelling relocation: Target node down")
			s.answer(r, api.ResultFail)
		}
		if r.Owner == n.ID && s.ownerLost(r) {
			s.decide(Decision{Service: r.Name, From: r.State, To: r.State, Node: 0, Why: whyOwnerGone(n.Name)})
		}
	}
	s.evaluate(n.ID, false)
}

// doubt: a node failed. Its part of the cluster may be quorate in its own eyes,
// and start what is not started; what is owned here it will not.
func (s *state) doubt(n *node) {
	n.Known = false
	for _, r := range s.records {
		r.Known = r.Known && r.Owner != 0
	}
}

// applyPing takes the ping of a member that was paused.
func (s *state) applyPing(view cluster.View) {
	if !s.witnessed(view) {
		s.doubtGone(view.Ring.Seq)
	}
}

// witnessed: another member than the one that was paused has worked with this
// state all the time. If not, others may have gone on with another one and be
// gone with it.
func (s *state) witnessed(view cluster.View) bool {
	return slices.ContainsFunc(s.nodes, func(o *node) bool {
		return o.ID != s.from.Node && o.alive() && view.Has(cluster.Member{Node: o.ID, Instance: o.Instance})
	})
}

// doubtGone: no node here is quorate now, or none was here for a while, so another
// part of the cluster may be quorate, or have been, with nodes that were off when
// they were last heard of. What is said of them counts again as of a ring.
func (s *state) doubtGone(ring uint64) {
	for _, n := range s.nodes {
		if !n.Member {
			n.Known, n.Safe, n.GoneRing = false, false, max(n.GoneRing, ring)
		}
	}
	for _, r := range s.records {
		r.Known = r.Known && r.Owner != 0
	}
}

func goneText(r cluster.Reason) string {
	switch r {
	case cluster.Left:
		return "left in order"
	case cluster.Died:
		return "lost its rgmanager"
	}
	return "failed"
}

// applyJoin makes a member ready. It says what it runs; all else that it owned
// it does not run.
func (s *state) applyJoin(m joinMsg) {
	n := s.sender()
	if n == nil || !n.Quorate || n.Joined && m.life <= n.Life {
		return
	}
	again := n.Life > 0 // this very process has joined before
	n.Joined, n.Known, n.Leaving, n.Safe = true, true, m.leaving, true
	n.Config, n.Sum, n.Life = m.config, m.sum, m.life
	s.cause = "node " + n.Name + " joined"
	for _, o := range s.nodes {
		if o.ID == n.ID {
			s.log(o.ID, LevelInfo, nil, "State change: Local UP")
		} else if o.alive() {
			s.logNode(o.ID, n.ID, LevelInfo, "State change: %s UP", n.Name)
		}
	}
	s.recall(m.choices)
	for _, r := range s.ordered() {
		r.rejoined(n.ID,
			s.version >= leaseVersion && (again || r.Testator == n.ID && slices.Contains(m.running, r.Name)))
		if r.Owner == n.ID || r.Owner == 0 && !r.Known && r.State != api.ServiceFailed {
			s.reconcile(r, n, m)
		}
	}
	s.evaluate(n.ID, true)
}

// reconcile takes what a joining node says about a service that it owns, or that may
// be running anywhere.
func (s *state) reconcile(r *record, n *node, m joinMsg) {
	runs, failed := slices.Contains(m.running, r.Name), slices.Contains(m.failed, r.Name)
	switch {
	case r.Owner == n.ID && failed:
		s.markFailed(r, api.ResultFail)
	case r.Owner == n.ID && runs && r.Task == taskStop:
		r.Instance = n.Instance
		s.give(r, taskStop)
	case runs:
		was := r.State
		s.endTask(r)
		r.Instance, r.Known = n.Instance, true
		s.set(r, func() {
			r.State, r.Owner, r.Flags = api.ServiceStarted, n.ID,
				withPartial(r.Flags, slices.Contains(m.partial, r.Name))
		})
		s.decide(Decision{
			Service: r.Name, From: was, To: api.ServiceStarted, Node: n.ID, Why: "was left running and is adopted",
		})
	case r.Owner == n.ID:
		s.ownerStopped(r, "no longer runs on "+n.Name)
	case failed:
		r.LastOwner, r.Known = n.ID, true
		s.markFailed(r, api.ResultFail)
	}
}

func withPartial(f api.ServiceFlags, partial bool) api.ServiceFlags {
	if partial {
		return f | api.FlagPartial
	}
	return f &^ api.FlagPartial
}

// applySafe releases the services of a node that has gone and is off.
func (s *state) applySafe(m safeMsg) {
	n := s.node(m.node)
	if n == nil || n.Member || n.Safe || m.ring < n.GoneRing || m.left && !s.leftIsEnough(n) {
		s.redundant = true
		return
	}
	n.Safe, n.Known = true, true
	s.releaseHeir(n.ID)
	s.cause = "node " + n.Name + " is off"
	if m.left {
		s.cause = "node " + n.Name + " left in order"
	}
	for _, r := range s.ordered() {
		switch {
		case r.Owner == n.ID:
			s.ownerStopped(r, s.cause)
		case m.left || r.FailedOn != n.ID:
		case r.State == api.ServiceFailed:
			s.log(s.lowest(), LevelNotice, r, "Service %s is stopped: %s, where it could not be stopped, is off",
				r.Name, n.Name)
			r.FailedOn = 0
			s.set(r, func() { r.State = api.ServiceStopped })
			s.decide(Decision{Service: r.Name, From: api.ServiceFailed, To: api.ServiceStopped, Why: s.cause})
		case r.State == api.ServiceDisabled:
			r.FailedOn = 0
		}
	}
	s.lookGone()
	s.evaluate(n.ID, false)
}

// leftIsEnough: having left the fence domain in order says that a node runs
// nothing, but not if this state knows of services there: its rgmanager ended
// without stopping them.
func (s *state) leftIsEnough(n *node) bool {
	for _, r := range s.records {
		if r.Owner == n.ID || r.Heir == n.ID {
			return false
		}
	}
	return true
}

// ownerStopped: the owner no longer runs it, but has not reported
// a stop: the owner is off, or has joined again.
func (s *state) ownerStopped(r *record, why string) {
	n := s.node(r.Owner)
	s.log(s.lowest(), LevelDebug, r, "Marking %s on down member %d as stopped", r.Name, r.Owner)
	was, follow, target := r.State, r.Then, r.Target
	removed, migrating := r.Removed, r.Task == taskMigrate
	stopping := r.Task == taskStop
	s.endTask(r)
	s.set(r, func() { r.LastOwner, r.Owner, r.State = r.Owner, 0, api.ServiceStopped; r.Flags &^= api.FlagPartial })
	// Others that failed with the owner may have taken it over from it before
	// anybody here could know.
	r.Instance, r.Known = 0, len(s.unknownNodes()) == 0
	s.decide(Decision{Service: r.Name, From: was, To: api.ServiceStopped, Why: why})
	switch {
	case removed:
		s.drop(r)
	case stopping && follow == thenDisabled:
		s.set(r, func() { r.State = api.ServiceDisabled })
	case migrating && target != n.ID:
		// The guest may be there already; its agent finds out.
		t := s.node(target)
		r.Known = true
		if t.alive() {
			s.startOn(r, target, "the migration from "+n.Name+" may have been completed")
			return
		}
		s.set(r, func() { r.State, r.Owner = api.ServiceStarted, target })
		s.decide(Decision{
			Service: r.Name, From: api.ServiceStopped, To: api.ServiceStarted, Node: target,
			Why: "the migration from " + n.Name + " may have been completed",
		})
	}
}

// applyAssume: a member of the cluster whose rgmanager is not there runs nothing
// from before.
func (s *state) applyAssume(id cluster.NodeID) {
	if n := s.node(id); n != nil && !n.Known && !n.Member {
		s.assume(id, "rgmanager is not running on "+n.Name)
	}
}

func (s *state) assume(id cluster.NodeID, cause string) {
	s.node(id).Known = true
	s.releaseHeir(id)
	s.cause = cause
	s.evaluate(id, false)
}

func (s *state) applyLeaving() {
	n := s.node(s.from.Node)
	if !n.alive() || n.Instance != s.from.Instance || n.Leaving {
		return
	}
	n.Leaving = true
	s.cause = "node " + n.Name + " leaves"
	for _, o := range s.nodes {
		if o.alive() && o.ID != n.ID {
			s.logNode(o.ID, n.ID, LevelNotice, "Member %d shutting down", n.ID)
		}
	}
}
