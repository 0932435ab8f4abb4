package executor

import (
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// This file starts the services of a failed node early, before corosync has noticed the failure. Until corosync forms
// a new ring (membership), no message is delivered, so the node that takes over must be agreed in advance:
//
//  1. The owner of a service appoints a successor. From then on, the other nodes assume that the service may be
//     running there.
//  2. The hypervisor reports that the owner is off, and fenced passes that proof on.
//  3. If the successor still has a lease from the owner (lease.go), it starts the service and sends a claim.
//  4. When the new ring has formed, the claim is delivered. The state gives the successor the task to start the
//     service, and the successor answers with the result of step 3.
//
// An appointment that is no longer wanted is revoked, and ends when the successor resigns. If the successor does not
// answer, the node that has appointed it dismisses it once its lease has run out.
//
// "The state" (su.st) is the replicated state, and r is a service's record in it. l is what only this node knows about
// the service. A message "comes back" when corosync has delivered it to its sender, in the order that all agree on.

const (
	// appointEvery is the shortest time between two reviews of this node's successors. Our choice.
	appointEvery = 250 * time.Millisecond
	// successorPatience is how long a task waits for a successor before the log says so. Our choice:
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

	// hypervisorWatching says that a hypervisor would report the failure of this node.
	hypervisorWatching bool
	// needsReview says that the successors of this node's services need a review, and reviewAt is the earliest time
	// for it.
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
func (su *successors) advance() {
	if su.shutdown.left {
		return
	}
	reviewDue := su.needsReview && !su.now.Before(su.reviewAt)
	if reviewDue && !su.inFlight["appointments"] { // The message of the last review must have come back.
		su.needsReview, su.reviewAt = false, su.now.Add(appointEvery)
		if m := su.appointmentChanges(); len(m) > 0 {
			su.broadcast(m)
		}
	}
	su.leases.sendHeartbeat()
	// actOnAppointments looks at every record, so it runs only if there may be work. The agenda says what needs
	// attention in this step, and offProofs has the members that fenced has proven to be off.
	mayResign := su.agenda.all || su.agenda.successors
	mayClaim := len(su.offProofs) > 0
	mayDismiss := !su.dismissAt.IsZero() && !su.now.Before(su.dismissAt)
	hasWork := mayResign || mayClaim || mayDismiss
	if !hasWork {
		return
	}
	su.agenda.successors = false
	su.actOnAppointments()
}

// actOnAppointments claims or resigns the services whose successor this node is, and dismisses the silent successors
// that this node has appointed. It sends one message for all of them, and sets dismissAt.
func (su *successors) actOnAppointments() {
	su.dismissAt = time.Time{} // the loop finds the next one
	var m state.SuccessorMsg
	for _, r := range su.st.OrderedRecords() {
		if su.resigning[r.Name] {
			continue
		}
		switch {
		case r.Successor == su.self.Node:
			op, due := su.actAsSuccessor(su.services.get(r.Name), r)
			if due {
				m = append(m, state.SuccessorItem{Op: op, Service: r.Name})
			}
		case su.heldUpBySuccessor(r):
			at := su.leases.dismissibleAt(r)
			if !su.now.Before(at) {
				su.resigning[r.Name] = true
				m = append(m, state.SuccessorItem{Op: state.OpDismiss, Service: r.Name, Successor: r.Successor})
			} else if su.dismissAt.IsZero() || at.Before(su.dismissAt) {
				su.dismissAt = at
			}
		}
	}
	if len(m) > 0 {
		su.broadcast(m)
	}
}

// appointmentChanges returns what has to change in the appointments of this node's services.
func (su *successors) appointmentChanges() (m state.SuccessorMsg) {
	var owned, eligible []*state.Record
	for _, r := range su.st.OrderedRecords() {
		if !su.owns(r) || r.State != api.ServiceStarted {
			continue
		}
		owned = append(owned, r)
		if su.hypervisorWatching && su.st.Successors.MayHaveSuccessor(r) {
			eligible = append(eligible, r)
		}
	}
	successors := su.st.Successors.PlanSuccessors(su.self.Node, eligible)
	for _, r := range owned {
		want := successors[r.Name]
		if want == r.Successor {
			continue
		}
		switch {
		case r.Successor == 0:
			m = append(m, state.SuccessorItem{Op: state.OpAppoint, Service: r.Name, Successor: want})
		case r.SuccessorMayStart(): // A later review appoints the new successor, when the old one has resigned.
			m = append(m, state.SuccessorItem{Op: state.OpRevoke, Service: r.Name})
		}
	}
	return m
}

// actAsSuccessor resigns or takes a service over. due says that op must be sent to the others.
func (su *successors) actAsSuccessor(l *localService, r *state.Record) (op state.SuccessorOp, due bool) {
	if l.takeover != nil {
		return 0, false
	}
	// The appointment may be used if the owner is off, and cannot have dismissed this node before it went off.
	mayUseRight := su.provenOff(r.Owner) && su.leases.leased(r.Owner)
	switch {
	case !r.SuccessorMayStart():
		// The appointment was revoked, so this node should resign. But only the appointment tells the others that the
		// service may be running here. So wait until the service has stopped, or its record shows it here in another
		// way. Also wait until the others know this node's newest record of the primary and its standby (the pair).
		failedStopKnown := l.LeftToAdmin() || r.StopFailedOn == su.self.Node
		recorded := su.owns(r) || failedStopKnown
		hidden := l.PossiblyRunning() && !recorded
		if !hidden && !su.disk.pairUnsent(r) {
			su.resigning[r.Name] = true
			return state.OpResign, true
		}
	case mayUseRight && su.mayTakeOver(l, r):
		su.log(platform.LevelNotice, r.Name, "Taking over service %s from down member %s",
			r.Name, su.st.NodeName(r.Owner))
		proof := su.offProofs[r.Owner]
		l.takeover = &takeover{offAt: proof.At, owner: r.Owner, ring: proof.Ring}
		l.PrepareStart(su.conf.tree[r.Name])
		su.jobs.begin(l, resource.Start, forTakeover, record.NoTask, "")
		return state.OpClaim, true
	}
	return 0, false
}

// mayTakeOver reports whether the rules of placement let this node start a service now.
func (su *successors) mayTakeOver(l *localService, r *state.Record) bool {
	switch {
	case l.PossiblyRunning() || l.job != nil:
		return false
	case su.shutdown.requested || su.conf.next != nil: // next is a configuration that is not yet agreed on.
		return false
	case !su.st.Successors.MayHaveSuccessor(r):
		return false
	}
	return su.st.Successors.MayTakeOver(r, su.me(), su.services.takingOver) && su.dependencyRuns(r)
}

// awaitsTakeover reports whether the start of r must wait, because this node has taken over another service that must
// not run on the same node. The state cannot resolve that conflict before it has heard of the takeover.
func (su *successors) awaitsTakeover(r *state.Record) bool {
	_, apart := su.st.PolicyOf(r).Required() // These services must not run on the same node as r.
	return r.Task == record.TaskStart &&
		slices.ContainsFunc(slices.Concat(apart, su.st.Constraints.Excluding(r)), su.services.takingOver)
}

// dependencyRuns reports whether the services that r needs are known to be running, and those that it excludes are not
// running here.
func (su *successors) dependencyRuns(r *state.Record) bool {
	p := su.st.PolicyOf(r)
	for _, name := range p.Depend {
		d := su.st.Records[name]
		if d == nil {
			continue
		}
		switch {
		case su.services.takingOver(name):
			// The record of d is out of date, so this node's own start counts. If d has a health check, the start
			// alone does not show that it serves.
			if !su.services.locals[name].Started() || su.st.PolicyOf(d).Health.Check != "" {
				return false
			}
		case d.State != api.ServiceStarted:
			return false
		case su.st.OwnerLost(d) || su.provenOff(d.Owner):
			return false
		}
	}
	// here returns this node's view of a service, or of its instance of a clone. It is empty if there is none.
	here := func(clone string) *localService {
		if x := su.st.RecordOn(clone, su.self.Node); x != nil && su.services.locals[x.Name] != nil {
			return su.services.locals[x.Name]
		}
		return &localService{}
	}
	together, apart := p.Required() // These services must, or must not, run on the same node as r.
	missing := func(name string) bool { return !here(name).Started() }
	inTheWay := func(name string) bool { return here(name).PossiblyRunning() }
	stillStarting := func(name string) bool { return su.services.takingOver(name) && here(name).job != nil }
	if slices.ContainsFunc(together, missing) {
		return false
	}
	if slices.ContainsFunc(slices.Concat(apart, su.st.Constraints.Excluding(r)), inTheWay) {
		return false
	}
	return !slices.ContainsFunc(p.After, stillStarting)
}

// returned notes that a SuccessorMsg of this node has come back, or never will.
func (su *successors) returned(m state.SuccessorMsg) {
	for _, x := range m {
		switch x.Op {
		case state.OpAppoint, state.OpRevoke:
			su.needsReview = true
		case state.OpResign, state.OpDismiss:
			delete(su.resigning, x.Service)
		case state.OpClaim:
			clear(su.offProofs) // The ring is working again, so the usual recovery takes over.
			if su.services.takingOver(x.Service) {
				su.services.locals[x.Service].takeover.noticedAt = su.now
			}
		}
	}
}

// takeoverDone takes the result of the early start. It stays in l until finishTakeover can report it.
func (su *successors) takeoverDone(j *job, ok bool) {
	l := j.service
	l.EndStart(ok)
	l.takeover.endedAt = su.now
	if ok {
		su.log(platform.LevelNotice, l.Name(), "Service %s is running here, %.2f s after its owner went off",
			l.Name(), su.now.Sub(l.takeover.offAt).Seconds())
	} else {
		su.log(platform.LevelWarning, l.Name(),
			"Could not take over service %s early; trying again when the cluster has noticed the failure", l.Name())
	}
}

// finishTakeover reports a takeover as the result of the start that the state now asks for. A failed takeover is not
// reported as a failure, because its agent may only have lacked the new membership. The service is stopped instead,
// and then started in the usual way.
func (su *successors) finishTakeover(l *localService, r *state.Record) {
	t := l.takeover
	if t.noticedAt.IsZero() {
		return // the claim has not come back yet
	}
	claimRefused := !su.owns(r) || r.Task != record.TaskStart
	if claimRefused {
		if l.job.isFor(forTakeover) {
			su.jobs.abandon(l.job)
		}
		su.endTakeover(l)
		return
	}
	if l.job != nil || su.dependencyStarts(r) {
		return
	}
	switch {
	case l.Started():
		l.Acknowledge(r.Epoch)
		m := state.ReportMsg{Kind: state.ReportDone, Epoch: r.Epoch, OK: true, Reason: t.String()}
		l.QueueReport(l.withLack(m))
		su.endTakeover(l)
	case l.StopFailed(): // The start has failed, and the stop after it too. A report without OK is a failure.
		l.Acknowledge(r.Epoch)
		l.QueueReport(state.ReportMsg{Kind: state.ReportDone, Epoch: r.Epoch})
		su.endTakeover(l)
	case l.PossiblyRunning(): // the start has failed
		su.jobs.begin(l, resource.Stop, forDisowned, record.NoTask, "")
	case su.engine.view.Ring.Seq > t.ring: // it is stopped, and the new membership is there for the usual start
		su.endTakeover(l)
	}
}

// endTakeover returns a service to the usual work.
func (su *successors) endTakeover(l *localService) {
	l.takeover = nil
	su.agenda.touch(l)
}

// dependencyStarts reports whether r depends on a service that is started here, but whose start the state has not
// heard of yet. The report about r must wait for that, or the state would stop r for lack of its dependency.
func (su *successors) dependencyStarts(r *state.Record) bool {
	together, _ := su.st.PolicyOf(r).Required()
	return slices.ContainsFunc(slices.Concat(su.st.PolicyOf(r).Depend, together), func(name string) bool {
		d := su.st.Records[name]
		startsHere := su.owns(d) && d.Task == record.TaskStart
		return startsHere && su.services.get(d.Name).Started()
	})
}

// awaitSuccessor explains a long wait for a successor, once.
func (su *successors) awaitSuccessor(l *localService, r *state.Record) {
	// at is when to log. It is set once for each epoch of the record, and becomes zero when the line is written.
	switch at := l.successorHint.setOnce(r.Epoch, su.now.Add(successorPatience)); {
	case su.now.Before(at):
		su.agenda.dueBy(at)
	case !at.IsZero():
		l.successorHint.at = time.Time{}
		if successor := su.st.NodeName(r.Successor); su.st.Node(r.AppointedBy).Alive() {
			su.log(platform.LevelWarning, l.Name(),
				"Service %s is waiting for its successor %s to answer, for up to %v", l.Name(), successor,
				phrase.Duration(state.SuccessorLimit))
		} else {
			su.log(platform.LevelWarning, l.Name(),
				"Service %s cannot move until its successor %s answers or is fenced; check rgmanager on that node",
				l.Name(), successor)
		}
	}
}

// setWatching records whether a hypervisor would report the failure of this node. Only then do its services get
// successors.
func (su *successors) setWatching(watching bool) {
	su.hypervisorWatching, su.needsReview = watching, true
}

// stateChanged asks for a review of the appointments, because a message may have changed which successor is best.
func (su *successors) stateChanged() {
	su.needsReview = su.needsReview || su.hypervisorWatching
}

// forgetAppointments is called before a join, which revokes every appointment that names this node.
func (su *successors) forgetAppointments() {
	clear(su.resigning)
	for _, l := range su.services.all() {
		l.takeover = nil
	}
}

// nextDue adds the times of the next review and of the next dismissal.
func (su *successors) nextDue(next *earliest) {
	if su.needsReview && su.reviewAt.After(su.now) {
		next.add(su.reviewAt)
	}
	if su.dismissAt.After(su.now) {
		next.add(su.dismissAt)
	}
}

// heldUpBySuccessor reports whether this node has appointed the successor of a service, and that appointment is now in
// the way: the service has left this node, or its task waits for the resignation. Only such a successor is dismissed.
// A silent successor that holds nothing up keeps its appointment.
func (su *successors) heldUpBySuccessor(r *state.Record) bool {
	if r.AppointedBy != su.self.Node {
		return false
	}
	return r.Owner != su.self.Node || r.WaitsForSuccessor()
}
