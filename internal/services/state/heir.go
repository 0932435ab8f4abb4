package state

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
	"github.com/haobox/haobox/platform"
)

// corosync orders no messages from the failure of a node until its next membership.
// To use that time, the owner of a service names an heir beforehand. This file is the
// replicated part, package executor has what nodes do (executor/takeover.go), and
// docs/adr/0045 says why it is safe.

// Appointment says who may start a service without asking when its owner is proven off. It is zero if nobody may.
type Appointment struct {
	// Heir is that node. Only the owner sets it, and only while it is 0. Until it is 0 again, the service may be
	// running there, and no other node but AppointedBy starts it.
	Heir cluster.NodeID
	// AppointedBy is the owner that has named the heir. It is 0 if that node may have booted since, or Heir is 0.
	AppointedBy cluster.NodeID
	// Revoked asks the heir to resign. Only the end of the appointment clears it.
	Revoked bool
}

// HeirMayStart reports whether the heir may still use its right. If not, it resigns.
func (r *Record) HeirMayStart() bool {
	return r.Heir != 0 && !r.Revoked && r.AppointedBy == r.Owner && r.State == api.ServiceStarted
}

// WaitsForHeir reports whether the owner must put off its task until the heir has
// resigned. The appointer may restart the service: while it lives, the heir does
// nothing. A relocation waits before its stop, so that the wait causes no outage.
func (r *Record) WaitsForHeir() bool {
	switch {
	case r.Heir == 0 || r.Heir == r.Owner:
		return false
	case r.Task == TaskStart:
		return r.Owner != r.AppointedBy
	}
	return r.Task == TaskStop && r.State == api.ServiceStopping && r.AfterStop == AfterStopRelocate
}

// applyHeir takes changes of appointments.
func (s *State) applyHeir(m HeirMsg) {
	// After a failover every heir resigns. None of those messages may cost a look at all services.
	s.out.NoneAffected = !slices.ContainsFunc(m, func(x HeirItem) bool { return x.Op != OpResign })
	if slices.ContainsFunc(m, func(x HeirItem) bool { return x.Op == OpResign || x.Op == OpDismiss }) {
		s.tell(freed, s.dependents(capacitySubject)...) // an heir reserves its share
	}
	for _, x := range m {
		switch r := s.Records[x.Service]; {
		case r == nil:
			continue
		case x.Op == OpAppoint || x.Op == OpRevoke:
			s.changeAppointment(r, x)
		case x.Op == OpDismiss:
			s.applyDismissal(r, x.Heir)
		case r.Heir != s.from.Node:
			continue // only the heir resigns or claims
		case x.Op == OpResign:
			r.Appointment = Appointment{}
			s.out.Resigned = append(s.out.Resigned, r)
		default:
			s.applyClaim(r)
		}
	}
	s.releaseGoneHeirs()
}

// changeAppointment takes an owner's word. An appointment holds even if the heir has gone,
// because a node that was just cut off may have received it. Only one that is off cannot use it.
func (s *State) changeAppointment(r *Record, x HeirItem) {
	if r.Owner != s.from.Node || r.OwnerInstance != s.from.Instance {
		return
	}
	if x.Op == OpRevoke {
		r.Revoked = r.Heir != 0
		return
	}
	heir := s.Node(x.Heir)
	if r.Heir == 0 && heir != nil && (heir.Member || !heir.Safe) {
		r.Appointment = Appointment{Heir: x.Heir, AppointedBy: r.Owner}
	}
}

// applyClaim makes the heir the owner. Whoever was told to start the service
// meanwhile has not begun, because of WaitsForHeir. If the service is no longer
// wanted, the heir stops it and resigns.
func (s *State) applyClaim(r *Record) {
	n := s.sender()
	unwanted := r.State == api.ServiceDisabled || r.State == api.ServiceFailed || r.stopsForGood()
	if unwanted || !n.Alive() || !scheduler.HasRoom(s.schedulerService(r), s.running(), n.ID) {
		r.Revoked = true
		return
	}
	s.cause = "its owner was proven off before the token timeout"
	s.addDecision(
		Decision{Service: r.Name, From: r.State, To: api.ServiceStarting, Node: n.ID, Why: n.Name + " was its heir"})
	s.endTask(r)
	s.update(r, func() {
		if r.AppointedBy != 0 {
			r.LastOwner = r.AppointedBy
		}
		r.State, r.Owner, r.Restarts = api.ServiceStarting, n.ID, 0
		r.Flags &^= api.FlagPartial
	})
	r.Appointment, r.OwnerInstance, r.LocationKnown, r.RetryAt = Appointment{}, n.Instance, true, 0
	s.assignTask(r, TaskStart)
	s.cancelStartsBeside(r, n.ID)
}

// releaseGoneHeirs ends the sender's appointments of heirs whose rgmanager has ended. Such an heir
// cannot resign, and does not run the service. applySafe ends those of a node that is off.
func (s *State) releaseGoneHeirs() {
	witness := s.sender()
	if !witness.Alive() {
		return
	}
	for _, n := range s.Nodes {
		if n.Member || n.Safe || n.GoneReason == cluster.Failed {
			continue
		}
		for _, r := range s.OrderedRecords() {
			if r.Heir == n.ID && r.AppointedBy == witness.ID {
				r.Appointment, s.out.NoneAffected = Appointment{}, false
			}
		}
	}
}

// endAppointmentsOf ends all appointments that name a node.
func (s *State) endAppointmentsOf(id cluster.NodeID) {
	for _, r := range s.OrderedRecords() {
		if r.Heir == id {
			r.Appointment = Appointment{}
		}
	}
}

// heirLeft ends the appointments of an heir that left the group in order. Its claim would have
// come before; one that was refused has revoked the appointment, and the service may still run.
func (s *State) heirLeft(id cluster.NodeID) {
	for _, r := range s.OrderedRecords() {
		if r.Heir == id && !r.Revoked {
			r.Appointment = Appointment{}
		}
	}
}

// isHeir reports whether any appointment names a node.
func (s *State) isHeir(id cluster.NodeID) bool {
	return slices.ContainsFunc(s.OrderedRecords(), func(r *Record) bool { return r.Heir == id })
}

// rejoined revokes an appointment that was made by or for a node that joins again. The node stays
// the appointer only if it has had power all along.
func (w *Appointment) rejoined(id cluster.NodeID, stayedOn bool) {
	w.Revoked = w.Revoked || w.Heir == id || w.AppointedBy == id
	if w.AppointedBy == id && !stayedOn {
		w.AppointedBy = 0
	}
}

// MayHaveHeir reports whether the next node of a service can be chosen in advance. A
// guest must be probed for on all nodes first, and event scripts may choose otherwise. A copy never
// moves. OCF agents need attributes and notices for a promotion, and there are none while the ring stands still.
func (s *State) MayHaveHeir(r *Record) bool {
	p := s.PolicyOf(r)
	return !r.Removed && !s.Unmanaged(r) && !s.Locked && !p.Migratory && p.CopyOf == "" &&
		!slices.ContainsFunc(p.Roles, func(x Role) bool { return !x.Synchronous }) &&
		!(s.Policy.Central && len(s.Policy.Triggers) > 0)
}

const (
	// HeirLease is how long an heir has its right after it sent a heartbeat that the appointer
	// has repeated. Ours: less than the 22 s that corosync needs with cman's default token.
	HeirLease = 15 * time.Second
	// HeirLimit is how long a service waits for an heir that is silent, from the last heartbeat
	// that the appointer has heard. Ours: HeirLease, and 2 s for clocks that differ in speed.
	HeirLimit = HeirLease + 2*time.Second
)

// applyDismissal ends an appointment on the word of its appointer.
func (s *State) applyDismissal(r *Record, heir cluster.NodeID) {
	if n := s.sender(); !n.Alive() || r.AppointedBy != n.ID || r.Heir != heir {
		return
	}
	name := s.NodeName(heir)
	s.cause = "its heir does not answer"
	s.log(r.AppointedBy, platform.LevelNotice, r, "%s is no longer the heir of service %s: it has not answered for %v",
		name, r.Name, HeirLimit)
	s.addDecision(Decision{
		Service: r.Name, From: r.State, To: r.State, Why: "no longer waits for " + name + ", whose lease has run out",
	})
	r.Appointment = Appointment{}
}
