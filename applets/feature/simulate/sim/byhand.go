package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
)

// This file simulates an administrator who moves a service without rgmanager. The administrator freezes the service or
// begins maintenance mode, moves its resources, and then lets rgmanager manage it again. rgmanager must find the
// service on its new node and leave it there.

// handLimit is how long work by hand takes, and how long the cluster has afterwards to find out about it. No other
// fault happens meanwhile.
const handLimit = 45 * time.Second

// switchByHand has an administrator freeze a service or begin maintenance mode, move the service with its own tools,
// and hand it back. The simulator's invariants must hold throughout, and the service must stay where it was put. The
// move comes in the first half of handLimit, the return in the second, and the check another handLimit later.
func (w *world) switchByHand(s *service, to *host) {
	from := w.host(s.node)
	if from == nil || from == to {
		return
	}
	if !w.mayMoveByHand(s, to) {
		return
	}
	leave, resume := w.handOver(s, from)
	w.noFaultsUntil = w.sim.Now() + w.noteFaultDuration(3*handLimit)
	w.sendAll(from, leave)
	w.sim.After(w.between(2*time.Second, handLimit/2), func() {
		if s.node == from.id && w.healthyApartFromHandWork() {
			w.moveByHand(s, from, to)
		}
	})
	w.sim.After(w.between(handLimit/2, handLimit), func() {
		at := s.node
		w.sendAll(w.anyHost(), resume)
		w.sim.After(handLimit, func() { w.check.checkAccepted(s, at == to.id, to) })
	})
}

// mayMoveByHand reports whether the cluster is healthy and idle, and its placement rules allow the service on the
// host.
func (w *world) mayMoveByHand(s *service, to *host) bool {
	// An instance of a clone cannot move. A keepOnAdd service is one that rgmanager does not stop at its own start.
	if s.instanceNode != 0 || s.keepOnAdd {
		return false
	}
	if len(w.defects) > 0 || !w.healthy() {
		return false
	}
	st := to.rgmanager.Core().Status()
	unusual := func(x api.Service) bool { return x.Flags != 0 || x.State != api.ServiceStarted }
	if st.Locked || st.MaintenanceUntil != 0 {
		return false
	}
	if slices.ContainsFunc(st.Services, unusual) || !w.check.eligible(&st, s, to) {
		return false
	}
	// The administrator switches only databases without synchronous replication, and only to a running instance.
	cannotSwitch := func(d *database) bool {
		if !slices.Contains(s.Promotes, d.clone) {
			return false
		}
		return d.synchronous() || !d.on(to.name).runs()
	}
	// A service that must not run beside s has resources on the target.
	inTheWay := func(o *service) bool { return o.avoids(s) && o.touches(to) }
	return !slices.ContainsFunc(w.databases, cannotSwitch) && !slices.ContainsFunc(w.services, inTheWay)
}

// healthyApartFromHandWork reports whether the network is whole, and every host is a working member. Unlike healthy,
// it ignores the services, which the administrator is changing.
func (w *world) healthyApartFromHandWork() bool {
	return !w.partitioned && !slices.ContainsFunc(w.hosts, func(h *host) bool { return !h.ready() })
}

// handOver returns the requests with which a host takes a service from the cluster, and those that give it back.
func (w *world) handOver(s *service, h *host) (leave, resume []state.Request) {
	const maintenancePercent = 40 // The other moves freeze the service, and the instances that it promotes.
	if w.chance(maintenancePercent) {
		w.count("moves in maintenance mode")
		begin := state.BeginMaintenance{Until: h.now().Add(time.Hour).Unix()}
		return []state.Request{begin}, []state.Request{state.EndMaintenance{}}
	}
	w.count("moves while frozen")
	for _, o := range w.services {
		if o == s || slices.Contains(s.Promotes, o.confName) {
			leave = append(leave, state.Freeze{Service: o.name})
			resume = append(resume, state.Unfreeze{Service: o.name})
		}
	}
	w.rng.Shuffle(len(resume), func(i, k int) { resume[i], resume[k] = resume[k], resume[i] })
	return leave, resume
}

func (w *world) sendAll(h *host, requests []state.Request) {
	for _, r := range requests {
		w.sendRequest(h, r)
	}
}

// moveByHand moves the resources of a service, and the promotion of its instances.
func (w *world) moveByHand(s *service, from, to *host) {
	from.note("somebody moves %s from %s to %s by hand", s.name, from.name, to.name)
	for _, d := range w.databases {
		if slices.Contains(s.Promotes, d.clone) {
			d.on(from.name).demote()
			d.on(to.name).promote(nil)
		}
	}
	from.migrated(s, to.name)
}

// checkAccepted checks that a service is still where a person has put it, unless it prefers another node.
func (ck *checker) checkAccepted(s *service, moved bool, to *host) {
	if !moved || !ck.w.healthyApartFromHandWork() {
		return
	}
	if s.domain != nil || len(s.Prefer) > 0 {
		return
	}
	ck.w.count("accepted moves")
	st := to.rgmanager.Core().Status()
	startedThere := func(x api.Service) bool {
		return x.Name == s.name && x.Owner == to.id && x.State == api.ServiceStarted
	}
	if s.node != to.id || !slices.ContainsFunc(st.Services, startedThere) {
		// The name of the rule says that rgmanager must look where a service runs before it acts.
		ck.w.violation("looks first", "%s was moved to %s by hand, and is not started there %v later",
			s.name, to.name, handLimit)
	}
}
