package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/feature/simulate/vmsim"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file checks when a victim (a node that is to be fenced) may rejoin the cluster without being fenced. It judges
// by what the fence agents have really sent. An order, which is a request to a fence device to switch a node off,
// cannot be taken back. So a victim must not rejoin once an order against it has gone out: it could be switched off
// while it runs services. Nor may it rejoin once it was reported as off ("called off"), because its services may have
// been taken over. The rules are in docs/design.md.

// bootGrace is how long a node that is back in the cluster is safe from the orders for its last boot, at least.
const bootGrace = 10 * time.Second

// deed records that the fenced process "by" has sent an order against the process "to", or has called it off.
type deed struct{ by, to cluster.Member }

// caller returns the callbacks with which an agent asks this fenced for a permit to send an order, and reports that
// it has sent one. An agent without a ticket cannot ask, so caller records its order at once. d is nil for the agents
// of fence_node.
func (d *fencedProcess) caller(a method.Start, victim *host) (c vmsim.Caller) {
	switch {
	case d == nil || !a.SwitchesOff:
		return c
	case a.Ticket == "":
		d.recordOrder(victim)
	default:
		c.Ordering = func() { d.recordOrder(victim) }
		c.AskPermit = func(won bool, answer func(bool)) {
			d.AskPermit(api.PermitRequest{Ticket: a.Ticket, Won: won}, answer)
		}
	}
	return c
}

// recordOrder records that an order to switch a host off goes out, and checks that it is for the present boot.
func (d *fencedProcess) recordOrder(victim *host) {
	w, f := d.h.w, d.h.w.fences
	// known is this fenced's view of the victim. Its Instance is 0 if it knows of no process there.
	known := d.reported[victim.id]
	target := cluster.Member{Node: victim.id, Instance: known.Instance}
	if d.dead || known.Instance == 0 {
		return
	}
	w.count("orders")
	d.h.note("%s sends an order to switch %s off", d.h.name, victim.name)
	f.orders = append(f.orders, deed{d.Self(), target})
	for _, other := range w.hosts { // The processes in the same ring can know of the order.
		_, together := d.memberSince[other.id]
		witnesses := together && known.State == api.NodeVictim
		if other.fenced != nil && witnesses {
			other.fenced.witnessed = append(other.fenced.witnessed, deed{d.Self(), target})
		}
	}
	for _, at := range f.attempts {
		if at.d == d && at.victim == victim {
			at.ordered = true
		}
	}
	if known.State == api.NodeVictim {
		d.checkBootOfOrder(victim, target)
	}
	hasJustReturned := w.elapsed()-victim.thawedAt < staleLag || w.sim.Now()-w.healedAt < staleLag
	isWell := known.State == api.NodeMember && w.sim.Hears(d.h.id, victim.id) && victim.runsBoot(f.bootOf[target])
	if isWell && !victim.reportedFailed && !hasJustReturned {
		w.violation("fencing who is well", "%s switches the member %s off, which answers", d.h.name, victim.name)
	}
}

// checkBootOfOrder reports a violation if an order against the process target hits a later boot of its host, which
// has joined the ring less than bootGrace ago. In the first disksim.RuleGrace, fenced need not know of that yet.
func (d *fencedProcess) checkBootOfOrder(victim *host, target cluster.Member) {
	w := d.h.w
	since, member := d.memberSince[victim.id]
	if !member || !victim.runsBoot(d.memberBoot[victim.id]) {
		return
	}
	back := w.sim.Now() - since
	inGrace := back > disksim.RuleGrace && back < bootGrace
	if victim.bootCount != w.fences.bootOf[target] && inGrace {
		w.violation("next boot", "%s sends an order for an earlier boot of %s, which has been back for %v",
			d.h.name, victim.name, back)
	}
}

// noteMembers records since when, and in which boot, the other nodes are in this process's ring.
func (d *fencedProcess) noteMembers(ev cluster.Membership) {
	for _, id := range ev.Left {
		delete(d.memberSince, id)
	}
	for _, id := range ev.Joined {
		d.memberSince[id], d.memberBoot[id] = d.h.w.sim.Now(), d.h.w.host(id).bootCount
	}
}

// checkRejoin is called when this fenced accepts a process as a member again, although that was a victim and has not
// restarted. That is a violation if its node uses DLM, or if either side of the split has sent an order against the
// other or has called it off.
func (d *fencedProcess) checkRejoin(returning cluster.Member) {
	w, f, name := d.h.w, d.h.w.fences, d.h.w.host(returning.Node).name
	w.count("rejoins")
	if w.host(returning.Node).usesDLM {
		w.violation("rejoin with DLM", "%s rejoins although it has locks from before the split", name)
	}
	isMember := func(x cluster.Member) bool {
		return slices.ContainsFunc(d.Core().Nodes(), func(n api.FenceNode) bool {
			return n.ID == x.Node && n.Instance == x.Instance && n.State == api.NodeMember
		})
	}
	// A deed against the victim counts only if this fenced can know of it: its author is in the ring, or was when it
	// sent the order. A deed by the victim counts if its target is a member.
	counts := func(x deed) bool {
		_, together := d.memberSince[x.by.Node]
		by := w.host(x.by.Node).fenced
		inRing := together || by == d
		stillRuns := by != nil && by.Self() == x.by
		present := stillRuns && inRing
		known := present || slices.Contains(d.witnessed, x)
		if x.to == returning && known {
			return true
		}
		return x.by == returning && isMember(x.to)
	}
	for _, x := range f.orders {
		if counts(x) {
			w.violation("rejoin after an order", "%s rejoins although %s has sent an order to switch %s off",
				name, w.host(x.by.Node).name, w.host(x.to.Node).name)
		}
	}
	for _, x := range f.calledOff {
		if counts(x) {
			w.violation("rejoin after a takeover", "%s rejoins although %s has called %s off",
				name, w.host(x.by.Node).name, w.host(x.to.Node).name)
		}
	}
}
