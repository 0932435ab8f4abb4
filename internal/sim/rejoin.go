package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/sim/disksim"
	"github.com/haobox/haobox/internal/sim/vmsim"
)

// This file checks when a victim may rejoin without being fenced, against what the agents have really sent. An order
// cannot be taken back, so a node must not rejoin once an order to switch it off has gone out, or once it was called
// off. The rules are in docs/rules/fencing.md.

// bootGrace is how long a node that is back in the cluster is safe from the orders for its last boot, at least.
const bootGrace = 10 * time.Second

// deed is something that one process of fenced has done to another one.
type deed struct{ by, to cluster.Member }

// caller returns what an agent that starts knows of this process. d is nil for those of fence_node. The run of an
// agent that does not ask for permits is an order.
func (d *fencedProcess) caller(a method.Start, victim *host) (c vmsim.Caller) {
	switch {
	case d == nil || !a.SwitchesOff:
		return c
	case a.Ticket == "":
		d.ordering(victim)
	default:
		c.Ordering = func() { d.ordering(victim) }
		c.AskPermit = func(answer func(bool)) { d.AskPermit(a.Ticket, answer) }
	}
	return c
}

// ordering records that an order to switch a host off goes out, and checks that it is for the present boot.
func (d *fencedProcess) ordering(victim *host) {
	w, f, known := d.h.w, d.h.w.fences, d.reported[victim.id]
	target := cluster.Member{Node: victim.id, Instance: known.Instance}
	if d.dead || known.Instance == 0 {
		return
	}
	w.count("orders")
	d.h.note("%s sends an order to switch %s off", d.h.name, victim.name)
	f.orders = append(f.orders, deed{d.Self(), target})
	for _, o := range w.hosts {
		_, together := d.memberSince[o.id]
		witnesses := together && known.State == api.NodeVictim
		if p := o.fenced; p != nil && witnesses {
			p.witnessed = append(p.witnessed, deed{d.Self(), target})
		}
	}
	for _, at := range f.attempts {
		if at.d == d && at.victim == victim {
			at.ordered = true
		}
	}
	since, member := d.memberSince[victim.id]
	if known.State != api.NodeVictim {
		return
	}
	if !member || !victim.runsBoot(d.memberBoot[victim.id]) {
		return
	}
	back := w.sim.Now() - since
	inGrace := back > disksim.RuleGrace && back < bootGrace
	if victim.bootCount != f.bootOf[target] && inGrace {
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

// checkRejoin checks a victim whose very daemon this process calls a member again.
func (d *fencedProcess) checkRejoin(back cluster.Member) {
	w, f, name := d.h.w, d.h.w.fences, d.h.w.host(back.Node).name
	w.count("rejoins")
	if w.host(back.Node).usesDLM {
		w.violation("rejoin with DLM", "%s rejoins although it has locks from before the split", name)
	}
	isMember := func(x cluster.Member) bool {
		return slices.ContainsFunc(d.Core().Nodes(), func(n api.FenceNode) bool {
			return n.ID == x.Node && n.Instance == x.Instance && n.State == api.NodeMember
		})
	}
	// Nobody can know what an absent node has done on its own.
	counts := func(x deed) bool {
		_, together := d.memberSince[x.by.Node]
		by := w.host(x.by.Node).fenced
		inRing := together || by == d
		stillRuns := by != nil && by.Self() == x.by
		present := stillRuns && inRing
		known := present || slices.Contains(d.witnessed, x)
		if x.to == back && known {
			return true
		}
		return x.by == back && isMember(x.to)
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
