package state

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// applyView takes over the members of the group. Every member sends what it sees. A message that does not match the
// view in which it arrives is outdated. After the first one of a view, the others change only whether their sender has
// quorum.
func (s *State) applyView(m ViewMsg, view cluster.View) {
	if m.Ring != view.Ring.Seq || !slices.Equal(m.Members, view.Members) {
		return
	}
	if s.beganAt == 0 {
		s.beganAt = s.now
	}
	known := s.knowsView(m)
	s.out.NoneAffected = known
	s.Ring, s.viewPending = m.Ring, false
	s.addMembers(m)
	downs := s.removeMembers(m)
	if n := s.sender(); n != nil && n.Quorate != m.Quorate {
		n.Quorate = m.Quorate
		if !m.Quorate {
			// It stops what it runs and joins again when it may.
			n.Joined = false
			if !slices.ContainsFunc(s.Nodes, func(o *Node) bool { return o.Member && o.Quorate }) {
				s.distrustAbsentNodes(s.Ring)
			}
		}
	}
	s.releaseGoneHeirs()
	for _, n := range downs {
		s.nodeDown(n)
	}
	if !known {
		s.dropLostProbes()
	}
}

// knowsView reports whether the state already has the members of a view, and the quorum
// of its sender.
func (s *State) knowsView(m ViewMsg) bool {
	if n := s.sender(); s.viewPending || s.Ring != m.Ring || n == nil || n.Quorate != m.Quorate {
		return false
	}
	return !slices.ContainsFunc(m.Members, func(x cluster.Member) bool {
		n := s.Node(x.Node)
		return n == nil || !n.Member || n.Instance != x.Instance
	})
}

// addMembers records the processes that are new in a view.
func (s *State) addMembers(m ViewMsg) {
	for _, x := range m.Members {
		n := s.ensureNode(x.Node)
		if !n.Member || n.Instance != x.Instance {
			endedWithoutFailure := slices.ContainsFunc(m.Gone, func(g cluster.Change) bool {
				return g.Node == n.ID && g.Instance == n.Instance && g.Reason != cluster.Failed
			})
			if n.Member && !endedWithoutFailure {
				s.markServicesUnknown(n) // it went and came in one go
			}
			*n = Node{
				ID: n.ID, Name: n.Name, Instance: x.Instance, Member: true, ServicesKnown: n.ServicesKnown,
				Standby: n.Standby, boot: n.boot,
			}
		}
	}
}

// removeMembers records and returns the members that are missing from a view.
func (s *State) removeMembers(m ViewMsg) (downs []*Node) {
	for _, n := range s.Nodes {
		if n.Member && !slices.Contains(m.Members, n.Process()) {
			reason := cluster.Failed
			for _, g := range m.Gone {
				if g.Node == n.ID && g.Instance == n.Instance {
					reason = g.Reason
				}
			}
			if n.Joined || n.Quorate {
				s.logNode(0, n.ID, platform.LevelInfo, "State change: %s DOWN", n.Name)
			}
			if reason == cluster.Left && n.Joined {
				s.heirLeft(n.ID)
			}
			n.Member, n.Joined, n.Quorate, n.Leaving, n.Safe = false, false, false, false, false
			n.GoneRing, n.GoneReason = m.Ring, reason
			if reason == cluster.Failed {
				s.markServicesUnknown(n)
			}
			downs = append(downs, n)
		}
	}
	return downs
}

// nodeDown makes the services of a member that has gone wait until it is off.
func (s *State) nodeDown(n *Node) {
	s.cause = fmt.Sprintf("node %s %s", n.Name, goneText(n.GoneReason))
	for _, r := range s.OrderedRecords() {
		if r.Owner == n.ID && r.serving.from.Node != 0 {
			s.log(r.serving.from.Node, platform.LevelErr, r, "#XX: Cancelling relocation: Target node down")
			s.replyToRequester(r, api.ResultFail)
		}
		if r.Owner == n.ID && s.OwnerLost(r) {
			s.addDecision(Decision{Service: r.Name, From: r.State, To: r.State, Node: 0, Why: WhyOwnerGone(n.Name)})
		}
	}
	s.placeServices(n.ID, takesNoServices)
}

// markServicesUnknown notes that a node has failed. Its part of the cluster may be quorate in its own eyes, and may
// start any service that has no owner here.
func (s *State) markServicesUnknown(n *Node) {
	n.ServicesKnown = false
	for _, r := range s.Records {
		r.LocationKnown = r.LocationKnown && r.Owner != 0
	}
}

// applyPing takes the ping of a member that was paused.
func (s *State) applyPing(view cluster.View) {
	if !s.hasWitness(view) {
		s.distrustAbsentNodes(view.Ring.Seq)
	}
}

// hasWitness reports whether a member other than the paused sender has worked with this state all the time. If none
// has, others may have gone on with another state, and may be gone with it.
func (s *State) hasWitness(view cluster.View) bool {
	return slices.ContainsFunc(s.Nodes, func(o *Node) bool {
		return o.ID != s.from.Node && o.Alive() && view.Has(o.Process())
	})
}

// distrustAbsentNodes forgets that absent nodes were off. It is called when no node here is quorate, or none ran for a
// while. Another part of the cluster may then have been quorate with those nodes. Reports about them count again from
// the given ring.
func (s *State) distrustAbsentNodes(ring uint64) {
	for _, n := range s.Nodes {
		if !n.Member && !s.isRemoved(n) {
			n.ServicesKnown, n.Safe, n.GoneRing = false, false, max(n.GoneRing, ring)
		}
	}
	for _, r := range s.Records {
		r.LocationKnown = r.LocationKnown && r.Owner != 0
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

// applyJoin makes a member ready. The message says what it runs, so it does not run anything else that it owned.
func (s *State) applyJoin(m JoinMsg) {
	n := s.sender()
	if n == nil || !n.Quorate || n.Joined && m.Serial <= n.JoinSerial || s.runsTwice(n, m) {
		return
	}
	again := n.JoinSerial > 0 // this very process has joined before
	n.Joined, n.ServicesKnown, n.Leaving, n.Safe = true, true, m.Leaving, true
	n.ConfigVersion, n.ConfigSum, n.JoinSerial = m.ConfigVersion, m.ConfigSum, m.Serial
	s.cause = "node " + n.Name + " joined"
	for _, o := range s.Nodes {
		if o.ID == n.ID {
			s.log(o.ID, platform.LevelInfo, nil, "State change: Local UP")
		} else if o.Alive() {
			s.logNode(o.ID, n.ID, platform.LevelInfo, "State change: %s UP", n.Name)
		}
	}
	if n.boot != 0 && n.boot != m.Boot {
		s.endAttributes(n)
		s.forgiveNode(n.ID)
	}
	n.boot = m.Boot
	s.mergeSettings(m.Settings)
	for _, r := range s.OrderedRecords() {
		s.forgetLife(r, n)
		// An appointer that still runs the service cannot have booted since.
		stillRuns := r.AppointedBy == n.ID && slices.Contains(m.Running, r.Name)
		r.rejoined(n.ID, again || stillRuns)
		mayRunAnywhere := r.Owner == 0 && (!r.LocationKnown || s.Adopting()) && r.State != api.ServiceFailed
		if r.Owner == n.ID || mayRunAnywhere {
			s.reconcile(r, n, m)
			s.noteOwner(r)
		}
	}
	s.placeServices(n.ID, mayTakeServices)
}

// reconcile takes what a joining node says about a service that it owns, or that may
// be running anywhere.
func (s *State) reconcile(r *Record, n *Node, m JoinMsg) {
	runs, failed := slices.Contains(m.Running, r.Name), slices.Contains(m.Failed, r.Name)
	switch {
	case r.Owner == n.ID && failed:
		s.markFailed(r, api.ResultFail)
	case r.Owner == n.ID && runs && r.Task == TaskStop:
		r.OwnerInstance = n.Instance
		s.assignTask(r, TaskStop)
	case runs:
		was := r.State
		s.endTask(r)
		r.OwnerInstance, r.LocationKnown = n.Instance, true
		s.update(r, func() {
			r.State, r.Owner, r.Flags = api.ServiceStarted, n.ID,
				withFlag(r.Flags, api.FlagPartial, slices.Contains(m.Partial, r.Name))
		})
		s.addDecision(Decision{
			Service: r.Name, From: was, To: api.ServiceStarted, Node: n.ID, Why: "was left running and is adopted",
		})
	case r.Owner == n.ID:
		s.ownerStopped(r, "no longer runs on "+n.Name)
	case failed:
		r.LastOwner, r.LocationKnown = n.ID, true
		s.markFailed(r, api.ResultFail)
	}
}

// withFlag returns flags with one of them set or cleared.
func withFlag(flags, flag api.ServiceFlags, set bool) api.ServiceFlags {
	if set {
		return flags | flag
	}
	return flags &^ flag
}

// applySafe releases the services of a node that has gone and is off.
func (s *State) applySafe(m SafeMsg) {
	if !s.AcceptsSafe(m) {
		s.out.NoneAffected = true
		return
	}
	n := s.Node(m.Node)
	n.Safe, n.ServicesKnown = true, true
	s.endAppointmentsOf(n.ID)
	s.endAttributes(n)
	s.cause = "node " + n.Name + " is off"
	if m.Left {
		s.cause = "node " + n.Name + " left in order"
	}
	for _, r := range s.OrderedRecords() {
		switch {
		case r.Owner == n.ID:
			s.ownerStopped(r, s.cause)
		case m.Left || r.StopFailedOn != n.ID:
			continue // only the proof that a node is off ends a failed stop there
		case r.State == api.ServiceFailed:
			s.log(s.LowestMember(), platform.LevelNotice, r,
				"Service %s is stopped: %s, where it could not be stopped, is off",
				r.Name, n.Name)
			r.StopFailedOn = 0
			s.update(r, func() { r.State = api.ServiceStopped })
			s.addDecision(Decision{Service: r.Name, From: api.ServiceFailed, To: api.ServiceStopped, Why: s.cause})
		case r.State == api.ServiceDisabled:
			r.StopFailedOn = 0
		}
	}
	s.dropLostProbes()
	s.placeServices(n.ID, takesNoServices)
}

// AcceptsSafe reports whether a SafeMsg would be news, and is proof enough that its node runs nothing.
func (s *State) AcceptsSafe(m SafeMsg) bool {
	n := s.Node(m.Node)
	if n == nil || n.Member || n.Safe {
		return false
	}
	outdated := m.Ring < n.GoneRing
	// A node may leave the fence domain in order after its rgmanager has ended without stopping the services.
	mayHaveLeftServices := m.Left && (s.IsOwnerOrHeir(n.ID) || s.Adopting())
	return !outdated && !mayHaveLeftServices
}

// IsOwnerOrHeir reports whether the records say that some service may be running on a node.
func (s *State) IsOwnerOrHeir(id cluster.NodeID) bool {
	for _, r := range s.Records {
		if r.Owner == id || r.Heir == id {
			return true
		}
	}
	return false
}

// ownerStopped frees a service whose owner has not reported a stop, but is off or has said that it does not run it.
func (s *State) ownerStopped(r *Record, why string) {
	n := s.Node(r.Owner)
	s.log(s.LowestMember(), platform.LevelDebug, r, "Marking %s on down member %d as stopped", r.Name, r.Owner)
	was, follow, target := r.State, r.AfterStop, r.Target
	removed, migrating := r.Removed, r.Task == TaskMigrate
	stopping := r.Task == TaskStop
	s.endTask(r)
	s.update(r, func() { r.LastOwner, r.Owner, r.State = r.Owner, 0, api.ServiceStopped; r.Flags &^= api.FlagPartial })
	// Others that failed with the owner may have taken it over from it before
	// anybody here could know.
	r.OwnerInstance, r.LocationKnown = 0, len(s.UnknownNodes()) == 0
	s.addDecision(Decision{Service: r.Name, From: was, To: api.ServiceStopped, Why: why})
	s.notify(r, after, TaskStop, n.ID)
	switch {
	case removed:
		s.dropRecord(r)
	case stopping && follow == AfterStopDisable:
		s.update(r, func() { r.State = api.ServiceDisabled })
	case migrating && target != n.ID:
		// The guest may be there already; its agent finds out.
		t := s.Node(target)
		r.LocationKnown = true
		if t.Alive() {
			s.startOn(r, target, "the migration from "+n.Name+" may have been completed")
			return
		}
		s.update(r, func() { r.State, r.Owner = api.ServiceStarted, target })
		s.addDecision(Decision{
			Service: r.Name, From: api.ServiceStopped, To: api.ServiceStarted, Node: target,
			Why: "the migration from " + n.Name + " may have been completed",
		})
	}
}

// applyAssumeIdle takes a node without rgmanager to run nothing.
func (s *State) applyAssumeIdle(id cluster.NodeID) {
	if n := s.Node(id); n != nil && !n.ServicesKnown && !n.Member {
		s.markIdle(id, "rgmanager is not running on "+n.Name)
	}
}

// markIdle notes that a node runs no services, and starts those that have waited for it.
func (s *State) markIdle(id cluster.NodeID, cause string) {
	s.Node(id).ServicesKnown = true
	s.endAppointmentsOf(id)
	s.cause = cause
	s.placeServices(id, takesNoServices)
}

// applyLeaving notes that the sender shuts down. settle then moves its services.
func (s *State) applyLeaving() {
	n := s.Node(s.from.Node)
	if !n.Alive() || n.Instance != s.from.Instance || n.Leaving {
		return
	}
	n.Leaving = true
	s.cause = "node " + n.Name + " leaves"
	for _, o := range s.Nodes {
		if o.Alive() && o.ID != n.ID {
			s.logNode(o.ID, n.ID, platform.LevelNotice, "Member %d shutting down", n.ID)
		}
	}
}

// applyRelease frees the services that a leaving node does not run.
func (s *State) applyRelease(m ReleaseMsg) {
	n := s.sender()
	if n == nil {
		return
	}
	n.Leaving, s.cause = true, "node "+n.Name+" leaves"
	for _, name := range m {
		r := s.Records[name]
		if r != nil && r.Heir == n.ID {
			r.Appointment = Appointment{}
		}
		if r != nil && r.Owner == n.ID {
			s.ownerStopped(r, "no longer runs on "+n.Name)
		}
	}
	s.placeServices(n.ID, takesNoServices)
}

// WhyOwnerGone returns the text for a service that waits for the fencing of a node.
func WhyOwnerGone(name string) string { return "waits until " + name + " is known to be off" }

// OtherMembers returns the working members but one.
func (s *State) OtherMembers(but cluster.NodeID) (out []Node) {
	for _, n := range s.Nodes {
		if n.Alive() && n.ID != but {
			out = append(out, *n)
		}
	}
	return out
}
