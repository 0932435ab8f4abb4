package executor

import (
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/record"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// appointEvery is the shortest time between two reviews of this node's successors. Ours.
	appointEvery = 250 * time.Millisecond
	// successorPatience is how long a task waits for a successor before the log says so. Ours:
	// a successor that works resigns within milliseconds.
	successorPatience = 2 * time.Second
)

// successors is this node's part in the appointments (record.Appointment). As an owner it appoints and dismisses
// successors. As a successor it starts a service before corosync has noticed that the owner is gone.
//
//   - A successor starts a service only if the owner is proven off in the present ring, and the proof arrived during
//     its lease.
//   - A successor does not resign while the service may be running here unknown to the state, because the appointment
//     is all that keeps the others from starting it.
//   - Once it has sent its resignation, it does not use the appointment.
type successors struct {
	*node
	disk     *settingsStore
	services *serviceTable
	jobs     *jobRunner
	leases   *leases

	// hypervisorWatching is the last HypervisorWatching event.
	hypervisorWatching bool
	// needsReview says that the successors of this node's services need a review, and reviewAt is the earliest time for it.
	needsReview bool
	reviewAt    time.Time
	// resigning are the services whose resignation or dismissal has not come back yet.
	resigning map[string]bool
	// dismissAt is when the next lease runs out that holds up a service, or zero.
	dismissAt time.Time
}

// takeover is a start that this node has made as a successor, until the cluster has its result.
type takeover struct {
	owner     cluster.NodeID // the node that was proven off
	ring      uint64         // the ring in which that was proven
	offAt     time.Time      // when the owner went off
	endedAt   time.Time      // when the start ended; zero until then
	noticedAt time.Time      // when the claim came back; zero until then
}

// String is the text for "haobox why".
func (t *takeover) String() string {
	lead, word := t.noticedAt.Sub(t.endedAt), "before"
	if lead < 0 {
		lead, word = -lead, "after"
	}
	return fmt.Sprintf("taken over early, %.2f s after the logoff, %.1f s %s the cluster noticed",
		t.endedAt.Sub(t.offAt).Seconds(), lead.Seconds(), word)
}

// advance appoints successors for this node's services, and claims or resigns those that it is successor to.
func (hs *successors) advance() {
	if hs.shutdown.left {
		return
	}
	reviewDue := hs.needsReview && !hs.now.Before(hs.reviewAt)
	if reviewDue && !hs.inFlight["appointments"] {
		hs.needsReview, hs.reviewAt = false, hs.now.Add(appointEvery)
		if m := hs.review(); len(m) > 0 {
			hs.broadcast(m)
		}
	}
	hs.leases.sendHeartbeat()
	mayResign := hs.agenda.all || hs.agenda.successors
	mayClaim := len(hs.offProofs) > 0
	mayDismiss := !hs.dismissAt.IsZero() && !hs.now.Before(hs.dismissAt)
	hasWork := mayResign || mayClaim || mayDismiss
	if !hasWork {
		return
	}
	hs.agenda.successors = false
	hs.dismissAt = time.Time{} // the loop finds the next one
	var m state.SuccessorMsg
	for _, r := range hs.st.OrderedRecords() {
		if hs.resigning[r.Name] {
			continue
		}
		switch {
		case r.Successor == hs.self.Node:
			op, due := hs.actAsSuccessor(hs.services.get(r.Name), r)
			if due {
				m = append(m, state.SuccessorItem{Op: op, Service: r.Name})
			}
		case hs.heldUpBySuccessor(r):
			at := hs.leases.dismissibleAt(r)
			if !hs.now.Before(at) {
				hs.resigning[r.Name] = true
				m = append(m, state.SuccessorItem{Op: state.OpDismiss, Service: r.Name, Successor: r.Successor})
			} else if hs.dismissAt.IsZero() || at.Before(hs.dismissAt) {
				hs.dismissAt = at
			}
		}
	}
	if len(m) > 0 {
		hs.broadcast(m)
	}
}

// review returns what has to change in the appointments of this node's services.
func (hs *successors) review() (m state.SuccessorMsg) {
	var owned, inheritable []*state.Record
	for _, r := range hs.st.OrderedRecords() {
		if !hs.owns(r) || r.State != api.ServiceStarted {
			continue
		}
		owned = append(owned, r)
		if hs.hypervisorWatching && hs.st.Successors.MayHaveSuccessor(r) {
			inheritable = append(inheritable, r)
		}
	}
	successors := hs.st.Successors.PlanSuccessors(hs.self.Node, inheritable)
	for _, r := range owned {
		want := successors[r.Name]
		if want == r.Successor {
			continue
		}
		switch {
		case r.Successor == 0:
			m = append(m, state.SuccessorItem{Op: state.OpAppoint, Service: r.Name, Successor: want})
		case r.SuccessorMayStart():
			m = append(m, state.SuccessorItem{Op: state.OpRevoke, Service: r.Name})
		}
	}
	return m
}

// actAsSuccessor resigns or takes a service over, and returns what to tell the others.
func (hs *successors) actAsSuccessor(l *localService, r *state.Record) (op state.SuccessorOp, due bool) {
	if l.takeover != nil {
		return 0, false
	}
	mayUseRight := hs.provenOff(r.Owner) && hs.leases.leased(r.Owner)
	switch {
	case !r.SuccessorMayStart():
		// The appointment is what tells the others that the service may be running here. It must last until that
		// is over, or the record says so in another way.
		failedStopKnown := l.LeftToAdmin() || r.StopFailedOn == hs.self.Node
		recorded := hs.owns(r) || failedStopKnown
		hidden := l.PossiblyRunning() && !recorded
		if !hidden && !hs.disk.pairUnsent(r) {
			hs.resigning[r.Name] = true
			return state.OpResign, true
		}
	case mayUseRight && hs.mayInherit(l, r):
		hs.log(platform.LevelNotice, r.Name, "Taking over service %s from down member %s",
			r.Name, hs.st.NodeName(r.Owner))
		proof := hs.offProofs[r.Owner]
		l.takeover = &takeover{offAt: proof.At, owner: r.Owner, ring: proof.Ring}
		l.PrepareStart(hs.conf.tree[r.Name])
		hs.jobs.begin(l, resource.Start, forTakeover, record.NoTask, "")
		return state.OpClaim, true
	}
	return 0, false
}

// mayInherit reports whether the rules of placement let this node start a service now.
func (hs *successors) mayInherit(l *localService, r *state.Record) bool {
	switch {
	case l.PossiblyRunning() || l.job != nil:
		return false
	case hs.shutdown.requested || hs.conf.next != nil:
		return false
	case !hs.st.Successors.MayHaveSuccessor(r):
		return false
	}
	return hs.st.Successors.MayTakeOver(r, hs.me(), hs.services.takingOver) && hs.dependencyRuns(r)
}

// awaitsTakeover reports whether a start must wait, because this node has taken over a service that must not run
// beside it. The state can put the two in order only when it has heard of that.
func (hs *successors) awaitsTakeover(r *state.Record) bool {
	_, apart := hs.st.PolicyOf(r).Required()
	return r.Task == record.TaskStart &&
		slices.ContainsFunc(slices.Concat(apart, hs.st.Constraints.Excluding(r)), hs.services.takingOver)
}

// dependencyRuns reports whether the services that r needs are known to be running, and those that it excludes are not
// running here.
func (hs *successors) dependencyRuns(r *state.Record) bool {
	p := hs.st.PolicyOf(r)
	for _, name := range p.Depend {
		d := hs.st.Records[name]
		if d == nil {
			continue
		}
		switch {
		case hs.services.takingOver(name):
			if !hs.services.locals[name].Started() || hs.st.PolicyOf(d).Health.Check != "" {
				return false
			}
		case d.State != api.ServiceStarted:
			return false
		case hs.st.OwnerLost(d) || hs.provenOff(d.Owner):
			return false
		}
	}
	here := func(clone string) *localService {
		if x := hs.st.RecordOn(clone, hs.self.Node); x != nil && hs.services.locals[x.Name] != nil {
			return hs.services.locals[x.Name]
		}
		return &localService{}
	}
	together, apart := p.Required()
	missing := func(name string) bool { return !here(name).Started() }
	inTheWay := func(name string) bool { return here(name).PossiblyRunning() }
	stillStarting := func(name string) bool { return hs.services.takingOver(name) && here(name).job != nil }
	if slices.ContainsFunc(together, missing) {
		return false
	}
	if slices.ContainsFunc(slices.Concat(apart, hs.st.Constraints.Excluding(r)), inTheWay) {
		return false
	}
	return !slices.ContainsFunc(p.After, stillStarting)
}

// returned notes that a SuccessorMsg of this node has come back, or never will.
func (hs *successors) returned(m state.SuccessorMsg) {
	for _, x := range m {
		switch x.Op {
		case state.OpAppoint, state.OpRevoke:
			hs.needsReview = true
		case state.OpResign, state.OpDismiss:
			delete(hs.resigning, x.Service)
		case state.OpClaim:
			clear(hs.offProofs) // the ring works again
			if hs.services.takingOver(x.Service) {
				hs.services.locals[x.Service].takeover.noticedAt = hs.now
			}
		}
	}
}

// takeoverDone keeps the result of a start until the cluster can hear it.
func (hs *successors) takeoverDone(j *job, ok bool) {
	l := j.service
	l.EndStart(ok)
	l.takeover.endedAt = hs.now
	if ok {
		hs.log(platform.LevelNotice, l.Name(), "Service %s is running here, %.2f s after its owner went off",
			l.Name(), hs.now.Sub(l.takeover.offAt).Seconds())
	} else {
		hs.log(platform.LevelWarning, l.Name(),
			"Could not take over service %s early; trying again when the cluster has noticed the failure", l.Name())
	}
}

// finishTakeover reports a takeover as the result of the start that the state now asks for. A failed takeover is not
// reported as a failure, because its agent may only have lacked the new membership. The service is stopped instead,
// and then started in the usual way.
func (hs *successors) finishTakeover(l *localService, r *state.Record) {
	t := l.takeover
	if t.noticedAt.IsZero() {
		return // the claim has not come back yet
	}
	claimRefused := !hs.owns(r) || r.Task != record.TaskStart
	if claimRefused {
		if l.job.isFor(forTakeover) {
			hs.jobs.abandon(l.job)
		}
		hs.endTakeover(l)
		return
	}
	if l.job != nil || hs.dependencyStarts(r) {
		return
	}
	switch {
	case l.Started():
		l.Acknowledge(r.Epoch)
		m := state.ReportMsg{Kind: state.ReportDone, Epoch: r.Epoch, OK: true, Reason: t.String()}
		l.QueueReport(l.withLack(m))
		hs.endTakeover(l)
	case l.StopFailed():
		l.Acknowledge(r.Epoch)
		l.QueueReport(state.ReportMsg{Kind: state.ReportDone, Epoch: r.Epoch})
		hs.endTakeover(l)
	case l.PossiblyRunning(): // the start has failed
		hs.jobs.begin(l, resource.Stop, forDisowned, record.NoTask, "")
	case hs.engine.view.Ring.Seq > t.ring: // it is stopped, and the new membership is there for the usual start
		hs.endTakeover(l)
	}
}

// endTakeover returns a service to the usual work.
func (hs *successors) endTakeover(l *localService) {
	l.takeover = nil
	hs.agenda.touch(l)
}

// dependencyStarts reports whether the cluster has yet to hear that what r depends on
// is running here. It would stop r if it heard of r first.
func (hs *successors) dependencyStarts(r *state.Record) bool {
	together, _ := hs.st.PolicyOf(r).Required()
	return slices.ContainsFunc(slices.Concat(hs.st.PolicyOf(r).Depend, together), func(name string) bool {
		d := hs.st.Records[name]
		startsHere := hs.owns(d) && d.Task == record.TaskStart
		return startsHere && hs.services.get(d.Name).Started()
	})
}

// awaitSuccessor explains a long wait for a successor, once.
func (hs *successors) awaitSuccessor(l *localService, r *state.Record) {
	switch at := l.successorHint.setOnce(r.Epoch, hs.now.Add(successorPatience)); {
	case hs.now.Before(at):
		hs.agenda.dueBy(at)
	case !at.IsZero():
		l.successorHint.at = time.Time{}
		if successor := hs.st.NodeName(r.Successor); hs.st.Node(r.AppointedBy).Alive() {
			hs.log(platform.LevelWarning, l.Name(),
				"Service %s is waiting for its successor %s to answer, for up to %v", l.Name(), successor,
				phrase.Duration(state.SuccessorLimit))
		} else {
			hs.log(platform.LevelWarning, l.Name(),
				"Service %s cannot move until its successor %s answers or is fenced; check rgmanager on that node",
				l.Name(), successor)
		}
	}
}

// setWatching records whether a hypervisor would report the failure of this node. Only then do its services get successors.
func (hs *successors) setWatching(watching bool) {
	hs.hypervisorWatching, hs.needsReview = watching, true
}

// stateChanged asks for a review of the appointments, because a message may have changed which successor is best.
func (hs *successors) stateChanged() {
	hs.needsReview = hs.needsReview || hs.hypervisorWatching
}

// forgetAppointments is called before a join, which revokes every appointment that names this node.
func (hs *successors) forgetAppointments() {
	clear(hs.resigning)
	for _, l := range hs.services.all() {
		l.takeover = nil
	}
}

// nextDue adds the times of the next review and of the next dismissal.
func (hs *successors) nextDue(next *earliest) {
	if hs.needsReview && hs.reviewAt.After(hs.now) {
		next.add(hs.reviewAt)
	}
	if hs.dismissAt.After(hs.now) {
		next.add(hs.dismissAt)
	}
}

// heldUpBySuccessor reports whether this node is the appointer of a service that its successor holds up. Only such a successor is
// dismissed. Other appointments stay: they cost nothing.
func (hs *successors) heldUpBySuccessor(r *state.Record) bool {
	if r.AppointedBy != hs.self.Node {
		return false
	}
	return r.Owner != hs.self.Node || r.WaitsForSuccessor()
}
