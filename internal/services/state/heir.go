package state

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/record"
	"github.com/haobox/haobox/internal/services/scheduler"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// corosync orders no messages from the failure of a node until its next membership.
// To use that time, the owner of a service names an heir beforehand. This file is the
// replicated part, package executor has what nodes do (executor/takeover.go), and
// docs/adr/0045 says why it is safe.

// Heirs keeps the appointments of heirs. A service has at most one heir. An appointment ends only when the heir can
// no longer use it: the heir has resigned, claimed the service, left, is off, or its lease has run out. Until then,
// only the heir and the node that appointed it may start the service.
type Heirs struct {
	*Journal
	placer    *Placer
	lifecycle *lifecycle
}

// applyHeir takes changes of appointments.
func (hs *Heirs) applyHeir(m HeirMsg) {
	// After a failover every heir resigns. None of those messages may cost a look at all services.
	hs.out.NoneAffected = !slices.ContainsFunc(m, func(x HeirItem) bool { return x.Op != OpResign })
	if slices.ContainsFunc(m, func(x HeirItem) bool { return x.Op == OpResign || x.Op == OpDismiss }) {
		hs.markDirty(freed, hs.dependents(capacitySubject)...) // an heir reserves its share
	}
	for _, x := range m {
		switch r := hs.Records[x.Service]; {
		case r == nil:
			continue
		case x.Op == OpAppoint || x.Op == OpRevoke:
			hs.changeAppointment(r, x)
		case x.Op == OpDismiss:
			hs.applyDismissal(r, x.Heir)
		case r.Heir != hs.from.Node:
			continue // only the heir resigns or claims
		case x.Op == OpResign:
			r.EndAppointment()
			hs.out.Resigned = append(hs.out.Resigned, r)
		default:
			hs.applyClaim(r)
		}
	}
	hs.releaseGoneHeirs()
}

// changeAppointment takes an owner's word. An appointment holds even if the heir has gone,
// because a node that was just cut off may have received it. Only one that is off cannot use it.
func (hs *Heirs) changeAppointment(r *Record, x HeirItem) {
	if r.Owner != hs.from.Node || r.OwnerInstance != hs.from.Instance {
		return
	}
	if x.Op == OpRevoke {
		r.Revoke()
		return
	}
	heir := hs.Node(x.Heir)
	if heir != nil && (heir.Member || !heir.Safe) {
		r.Appoint(x.Heir)
	}
}

// applyClaim makes the heir the owner. Whoever was told to start the service
// meanwhile has not begun, because of WaitsForHeir. If the service is no longer
// wanted, the heir stops it and resigns.
func (hs *Heirs) applyClaim(r *Record) {
	n := hs.sender()
	unwanted := r.State == api.ServiceDisabled || !r.MayStart() || r.StopsForGood()
	if unwanted || !n.Alive() || !scheduler.HasRoom(hs.placer.schedulerService(r), hs.running(), n.ID) {
		r.Revoke()
		return
	}
	hs.cause = "its node was confirmed off before the token timeout"
	hs.addDecision(
		Decision{Service: r.Name, From: r.State, To: api.ServiceStarting, Node: n.ID,
			Why: n.Name + " was its successor"})
	hs.lifecycle.endTask(r)
	r.Claim(hs.event(), n.Process())
	hs.lifecycle.announceTask(r)
	hs.lifecycle.cancelStartsBeside(r, n.ID)
}

// releaseGoneHeirs ends the sender's appointments of heirs whose rgmanager has ended. Such an heir
// cannot resign, and does not run the service. applySafe ends those of a node that is off.
func (hs *Heirs) releaseGoneHeirs() {
	witness := hs.sender()
	if !witness.Alive() {
		return
	}
	for _, n := range hs.Nodes {
		if n.Member || n.Safe || n.GoneReason == cluster.Failed {
			continue
		}
		for _, r := range hs.OrderedRecords() {
			if r.Heir == n.ID && r.AppointedBy == witness.ID {
				r.EndAppointment()
				hs.out.NoneAffected = false
			}
		}
	}
}

// endAppointmentsOf ends all appointments that name a node.
func (hs *Heirs) endAppointmentsOf(id cluster.NodeID) {
	for _, r := range hs.OrderedRecords() {
		if r.Heir == id {
			r.EndAppointment()
		}
	}
}

// heirLeft ends the appointments of an heir that left the group in order. Its claim would have
// come before; one that was refused has revoked the appointment, and the service may still run.
func (hs *Heirs) heirLeft(id cluster.NodeID) {
	for _, r := range hs.OrderedRecords() {
		if r.Heir == id && !r.Revoked {
			r.EndAppointment()
		}
	}
}

// isHeir reports whether any appointment names a node.
func (hs *Heirs) isHeir(id cluster.NodeID) bool {
	return slices.ContainsFunc(hs.OrderedRecords(), func(r *Record) bool { return r.Heir == id })
}

// MayHaveHeir reports whether the next node of a service can be chosen in advance. A
// guest must be probed for on all nodes first, and event scripts may choose otherwise. A copy never
// moves. OCF agents need attributes and notices for a promotion, and there are none while the ring stands still.
func (hs *Heirs) MayHaveHeir(r *Record) bool {
	p := hs.PolicyOf(r)
	return !r.Removed && !hs.Unmanaged(r) && !hs.Locked && !p.Migratory && p.CopyOf == "" &&
		!slices.ContainsFunc(p.Roles, func(x Role) bool { return !x.Synchronous }) &&
		!(hs.Policy.Central && len(hs.Policy.Triggers) > 0)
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
func (hs *Heirs) applyDismissal(r *Record, heir cluster.NodeID) {
	if n := hs.sender(); !n.Alive() || r.AppointedBy != n.ID || r.Heir != heir {
		return
	}
	name := hs.NodeName(heir)
	hs.cause = "its successor does not respond"
	hs.log(r.AppointedBy, platform.LevelNotice, r,
		"%s is no longer the successor of service %s: it has not answered for %v", name, r.Name,
		phrase.Duration(HeirLimit))
	hs.addDecision(Decision{
		Service: r.Name, From: r.State, To: r.State,
		Why: "no longer waiting for " + name + ", whose lease has expired",
	})
	r.EndAppointment()
}

// PlanHeirs returns, by name, the node that would get each of the services if their owner
// failed. It is 0 for a service that no other node may run.
func (hs *Heirs) PlanHeirs(owner cluster.NodeID, records []*Record) map[string]cluster.NodeID {
	services := make([]scheduler.Service, len(records))
	for i, r := range records {
		services[i] = hs.placer.configured(r, assumptions{lost: owner, asHeir: true})
		services[i].Heir = r.Heir
	}
	heirs := make(map[string]cluster.NodeID, len(records))
	for _, placement := range scheduler.Plan(hs.placer.schedulerNodesWithout(owner), services, hs.running()) {
		heirs[placement.Service] = placement.Node
	}
	hs.spareCapacity(records, heirs)
	return heirs
}

// spareCapacity takes the heirs out of a plan whose reservations could keep another service down. While a service
// is stopping or has lost its owner, nothing new is reserved. While a stopped one would fit without them, nothing is.
func (hs *Heirs) spareCapacity(records []*Record, heirs map[string]cluster.NodeID) {
	users := hs.dependents(capacitySubject)
	awaited := slices.ContainsFunc(users, func(r *Record) bool { return hs.OwnerLost(r) || r.Task == record.TaskStop })
	starved := slices.ContainsFunc(users, hs.needsReservedRoom)
	for _, r := range records {
		if len(hs.PolicyOf(r).Uses) > 0 && (starved || awaited && heirs[r.Name] != r.Heir) {
			heirs[r.Name] = 0
		}
	}
}

// needsReservedRoom reports whether a service is stopped, and could start if heirs reserved no capacity. A stopped
// copy may be a spare one, and does not count.
func (hs *Heirs) needsReservedRoom(r *Record) bool {
	return r.State == api.ServiceStopped && r.MayStart() && hs.fitsUnreserved(r)
}

// mayGetRoom reports whether a request to start a service waits until the heirs have given up their reservations.
// Members of version 8 refuse such a request.
func (hs *Heirs) mayGetRoom(r *Record) bool {
	return hs.Version >= 9 && !hs.Locked && len(hs.PolicyOf(r).Uses) > 0 && hs.fitsUnreserved(r)
}

// fitsUnreserved reports whether some node could start a service if heirs reserved no capacity.
func (hs *Heirs) fitsUnreserved(r *Record) bool {
	if hs.PolicyOf(r).CopyOf != "" || !hs.placer.constraints.DependencyMet(r) {
		return false
	}
	service := hs.placer.configured(r, assumptions{unreserved: true})
	return scheduler.Place(hs.placer.schedulerNodes(), service, hs.running()).Node != 0
}

// MayTakeOver reports whether an heir may start a service now. takingOver tells which other
// services it has begun to take over: the state does not know of those yet. heir may be nil.
func (hs *Heirs) MayTakeOver(r *Record, heir *Node, takingOver func(service string) bool) bool {
	if heir == nil {
		return false
	}
	running := scheduler.Running{heir.ID: hs.running()[heir.ID]}
	if hs.Policy.anyExclusive() { // otherwise the load refuses nobody, and this look at all services is saved
		for _, o := range hs.OrderedRecords() {
			if takingOver(o.Name) {
				running.Add(scheduler.Service{Owner: heir.ID, Exclusive: hs.PolicyOf(o).Exclusive})
			}
		}
	}
	service := hs.placer.configured(r, assumptions{lost: r.Owner, asHeir: true})
	return scheduler.Place([]scheduler.Node{hs.schedulerNode(heir)}, service, running).Node != 0
}

func (p *Policy) anyExclusive() bool {
	for i := range p.Services {
		if p.Services[i].Exclusive > 0 {
			return true
		}
	}
	return false
}
