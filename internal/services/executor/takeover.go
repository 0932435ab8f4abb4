package executor

import (
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

const (
	// appointEvery is the shortest time between two reviews of this node's heirs. Ours.
	appointEvery = 250 * time.Millisecond
	// heirPatience is how long a task waits for an heir before the log says so. Ours:
	// an heir that works resigns within milliseconds.
	heirPatience = 2 * time.Second
)

// heirs is this node's part in the appointments (state.Appointment), as owner and as heir.
type heirs struct {
	// hypervisorWatching is the last HypervisorWatching event.
	hypervisorWatching bool
	// needsReview says that the heirs of this node's services need a review.
	needsReview bool
	// reviewAt is the earliest time for that.
	reviewAt time.Time
	// resigning are the services whose resignation or dismissal has not come back yet.
	resigning map[string]bool
	// stopped says that a service was stopped that may have held up a resignation.
	stopped bool
	// dismissAt is when the next lease runs out that holds up a service, or zero.
	dismissAt time.Time
	// offProofs are the proofs of fenced.
	offProofs map[cluster.NodeID]MemberProvenOff
}

// takeover is a start that this node has made as an heir, until the cluster has its result.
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
	return fmt.Sprintf("taken over as heir, %.2f s after the logoff, %.1f s %s the cluster noticed",
		t.endedAt.Sub(t.offAt).Seconds(), lead.Seconds(), word)
}

// updateHeirs appoints heirs for this node's services, and claims or resigns those that it is heir to.
func (c *Core) updateHeirs() {
	h := &c.heirs
	if c.shutdown.left {
		return
	}
	if h.needsReview && !c.now.Before(h.reviewAt) && !c.inFlight["appointments"] {
		h.needsReview, h.reviewAt = false, c.now.Add(appointEvery)
		if m := c.reviewHeirs(); len(m) > 0 {
			c.broadcast(m)
		}
	}
	c.sendHeartbeat()
	mayResign := c.agenda.all || h.stopped
	mayClaim := len(h.offProofs) > 0
	mayDismiss := !h.dismissAt.IsZero() && !c.now.Before(h.dismissAt)
	if !mayResign && !mayClaim && !mayDismiss {
		return
	}
	h.stopped = false
	h.dismissAt = time.Time{} // the loop finds the next one
	var m state.HeirMsg
	for _, r := range c.st.OrderedRecords() {
		if h.resigning[r.Name] {
			continue
		}
		switch {
		case r.Heir == c.self.Node:
			op, due := c.actAsHeir(c.local(r.Name), r)
			if due {
				m = append(m, state.HeirItem{Op: op, Service: r.Name})
			}
		case c.heldUpByHeir(r):
			at := c.dismissibleAt(r)
			if !c.now.Before(at) {
				h.resigning[r.Name] = true
				m = append(m, state.HeirItem{Op: state.OpDismiss, Service: r.Name, Heir: r.Heir})
			} else if h.dismissAt.IsZero() || at.Before(h.dismissAt) {
				h.dismissAt = at
			}
		}
	}
	if len(m) > 0 {
		c.broadcast(m)
	}
}

// reviewHeirs returns what has to change in the appointments of this node's services.
func (c *Core) reviewHeirs() (m state.HeirMsg) {
	var owned, inheritable []*state.Record
	for _, r := range c.st.OrderedRecords() {
		if !c.owns(r) || r.State != api.ServiceStarted {
			continue
		}
		owned = append(owned, r)
		if c.heirs.hypervisorWatching && c.st.MayHaveHeir(r) {
			inheritable = append(inheritable, r)
		}
	}
	heirs := c.st.PlanHeirs(c.self.Node, inheritable)
	for _, r := range owned {
		want := heirs[r.Name]
		if want == r.Heir {
			continue
		}
		switch {
		case r.Heir == 0:
			m = append(m, state.HeirItem{Op: state.OpAppoint, Service: r.Name, Heir: want})
		case r.HeirMayStart():
			m = append(m, state.HeirItem{Op: state.OpRevoke, Service: r.Name})
		}
	}
	return m
}

// actAsHeir resigns or takes a service over, and returns what to tell the others.
func (c *Core) actAsHeir(l *localService, r *state.Record) (op state.HeirOp, due bool) {
	if l.takeover != nil {
		return 0, false
	}
	switch {
	case !r.HeirMayStart():
		// The appointment is what tells the others that the service may be running here. It must last until that
		// is over, or the record says so in another way.
		failedStopKnown := l.leftToAdmin || r.StopFailedOn == c.self.Node
		if (!l.possiblyRunning || c.owns(r) || failedStopKnown) && !c.pairUntold(r) {
			c.heirs.resigning[r.Name] = true
			return state.OpResign, true
		}
	case c.provenOff(r.Owner) && c.leased(r.Owner) && c.mayInherit(l, r):
		c.log(platform.LevelNotice, r.Name, "Taking over service %s from down member %s",
			r.Name, c.st.NodeName(r.Owner))
		proof := c.heirs.offProofs[r.Owner]
		l.takeover = &takeover{offAt: proof.At, owner: r.Owner, ring: proof.Ring}
		l.tree, l.stopFailed = c.conf.tree[r.Name], false
		c.begin(l, resource.Start, forTakeover, state.NoTask, "")
		return state.OpClaim, true
	}
	return 0, false
}

// provenOff reports whether a node is proven off in the present ring. A node that boots again makes a new ring, so a
// proof counts in its own ring only.
func (c *Core) provenOff(id cluster.NodeID) bool {
	p, ok := c.heirs.offProofs[id]
	return ok && p.Ring == c.engine.ring && p.Ring >= c.engine.view.Ring.Seq
}

// mayInherit reports whether the rules of placement let this node start a service now.
func (c *Core) mayInherit(l *localService, r *state.Record) bool {
	if l.possiblyRunning || l.job != nil || c.shutdown.requested || c.conf.next != nil {
		return false
	}
	return c.st.MayHaveHeir(r) && c.st.MayTakeOver(r, c.me(), c.takingOver) && c.dependencyRuns(r)
}

func (c *Core) takingOver(service string) bool {
	l := c.locals[service]
	return l != nil && l.takeover != nil
}

// awaitsTakeover reports whether a start must wait, because this node has taken over a service that must not run
// beside it. The state can put the two in order only when it has heard of that.
func (c *Core) awaitsTakeover(r *state.Record) bool {
	_, apart := c.st.PolicyOf(r).Required()
	return r.Task == state.TaskStart && slices.ContainsFunc(slices.Concat(apart, c.st.Excluding(r)), c.takingOver)
}

// dependencyRuns reports whether the services that r needs are known to be running, and those that it excludes are not
// running here.
func (c *Core) dependencyRuns(r *state.Record) bool {
	p := c.st.PolicyOf(r)
	for _, name := range p.Depend {
		d := c.st.Records[name]
		if d == nil {
			continue
		}
		switch {
		case c.takingOver(name):
			if !c.locals[name].started {
				return false
			}
		case d.State != api.ServiceStarted || c.st.OwnerLost(d) || c.provenOff(d.Owner):
			return false
		}
	}
	here := func(family string) *localService {
		if x := c.st.On(family, c.self.Node); x != nil && c.locals[x.Name] != nil {
			return c.locals[x.Name]
		}
		return &localService{}
	}
	together, apart := p.Required()
	return !slices.ContainsFunc(together, func(name string) bool { return !here(name).started }) &&
		!slices.ContainsFunc(slices.Concat(apart, c.st.Excluding(r)), func(name string) bool {
			return here(name).possiblyRunning
		}) &&
		!slices.ContainsFunc(p.After, func(name string) bool { return c.takingOver(name) && here(name).job != nil })
}

// heirMsgReturned notes that a HeirMsg of this node has come back, or never will.
func (c *Core) heirMsgReturned(m state.HeirMsg) {
	for _, x := range m {
		switch x.Op {
		case state.OpAppoint, state.OpRevoke:
			c.heirs.needsReview = true
		case state.OpResign, state.OpDismiss:
			delete(c.heirs.resigning, x.Service)
		case state.OpClaim:
			clear(c.heirs.offProofs) // the ring works again
			if c.takingOver(x.Service) {
				c.locals[x.Service].takeover.noticedAt = c.now
			}
		}
	}
}

// takeoverDone keeps the result of a start until the cluster can hear it.
func (c *Core) takeoverDone(j *job, ok bool) {
	l := j.service
	l.started = ok
	l.takeover.endedAt = c.now
	if ok {
		c.log(platform.LevelNotice, l.name, "Service %s is running here, %.2f s after its owner went off",
			l.name, c.now.Sub(l.takeover.offAt).Seconds())
	} else {
		c.log(platform.LevelWarning, l.name,
			"Could not take over service %s early; trying again when the cluster has noticed the failure", l.name)
	}
}

// finishTakeover reports a takeover as the start that the state now asks for. A failed
// one does not count, because an agent may need the new membership: the service is
// stopped, and then started as usual.
func (c *Core) finishTakeover(l *localService, r *state.Record) {
	t := l.takeover
	if t.noticedAt.IsZero() {
		return // the claim has not come back yet
	}
	claimRefused := !c.owns(r) || r.Task != state.TaskStart
	if claimRefused {
		if l.job != nil && l.job.purpose == forTakeover {
			c.abandon(l.job)
		}
		c.endTakeover(l)
		return
	}
	if l.job != nil || c.dependencyStarts(r) {
		return
	}
	switch {
	case l.started:
		l.epoch = r.Epoch
		c.queueReport(l, state.ReportDone, r.Epoch, true, 0)
		l.report.Reason = t.String()
		l.addLack()
		c.endTakeover(l)
	case l.stopFailed:
		l.epoch = r.Epoch
		c.queueReport(l, state.ReportDone, r.Epoch, false, 0)
		c.endTakeover(l)
	case l.possiblyRunning: // the start has failed
		c.begin(l, resource.Stop, forDisowned, state.NoTask, "")
	case c.engine.view.Ring.Seq > t.ring: // it is stopped, and the new membership is there for the usual start
		c.endTakeover(l)
	}
}

// endTakeover returns a service to the usual work.
func (c *Core) endTakeover(l *localService) {
	l.takeover = nil
	c.agenda.touched = append(c.agenda.touched, l)
}

// dependencyStarts reports whether the cluster has yet to hear that what r depends on
// is running here. It would stop r if it heard of r first.
func (c *Core) dependencyStarts(r *state.Record) bool {
	together, _ := c.st.PolicyOf(r).Required()
	return slices.ContainsFunc(slices.Concat(c.st.PolicyOf(r).Depend, together), func(name string) bool {
		d := c.st.Records[name]
		return c.owns(d) && d.Task == state.TaskStart && c.local(d.Name).started
	})
}

// awaitHeir explains a long wait for an heir, once.
func (c *Core) awaitHeir(l *localService, r *state.Record) {
	if l.heirEpoch != r.Epoch {
		l.heirEpoch, l.heirHintAt = r.Epoch, c.now.Add(heirPatience)
	}
	if l.heirHintAt.IsZero() {
		return
	}
	switch {
	case c.now.Before(l.heirHintAt):
		c.agenda.dueBy(l.heirHintAt)
	default:
		l.heirHintAt = time.Time{}
		if heir := c.st.NodeName(r.Heir); c.st.Node(r.AppointedBy).Alive() {
			c.log(platform.LevelWarning, l.name,
				"Service %s waits for its heir %s, until that node answers or has been silent for %v",
				l.name, heir, state.HeirLimit)
		} else {
			c.log(platform.LevelWarning, l.name,
				"Service %s cannot move until its heir %s answers or is fenced; check rgmanager on that node",
				l.name, heir)
		}
	}
}
