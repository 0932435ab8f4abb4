package sim

import (
	"slices"
	"time"

	zvmdriver "github.com/haobox/haobox/applets/fence_zvm/driver"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// This file simulates z/VM's guest events, and the faults that test them. fenced subscribes to these events, so it can
// learn of a logoff or a panic before corosync's token timeout. A service's successor is the node that may start it as
// soon as its owner is proven off; that right has a lease. Events may be false, late or lost, and none of that may get
// a healthy node fenced or a service started twice.
//
// An event reaches fenced as a fencing.Vote, which has nothing to do with the votes of quorum. A host is "watched" if
// z/VM reports its failures. world.chance takes a percentage, and upTo and between draw a random duration.

// wholeRun is the lease of a simulated subscription. Heartbeats are not simulated; only the time that they need to
// detect a broken subscription is.
const wholeRun = 100 * 365 * 24 * time.Hour

// eventFaults are the faults that a failover before the token timeout must survive.
// Result.Counts has them by name. Each gets the host that a service runs on.
var eventFaults = []eventFault{
	{"logoff", (*host).logOff},
	{"panic", (*host).panics},
	{"two guests die", (*host).diesWithAnother},
	{"partition at a logoff", (*host).diesInPartition},
	{"guest relocation", (*host).relocates},
	{"false event", (*host).getsFalseEvent},
	{"late event", (*host).diesWithLateEvent},
	{"broken subscription", (*host).diesWithBrokenSubscription},
	{"expired subscription", (*host).diesAsLeaseEnds},
	{"immediate logon", (*host).diesAndReturns},
	{"logoff during a move", (*host).diesDuringMove},
	{"logoff as a lease ends", (*host).diesDuringLongLag},
	{"rgmanager dies at a logoff", (*host).diesWithRgmanager},
}

type eventFault struct {
	name string
	do   func(*host)
}

// eventFault makes one of eventFaults happen, if the host is a guest with events. It hits the host that runs s, or h
// if s runs nowhere.
func (w *world) eventFault(h *host, s *service) {
	if owner := w.host(s.node); owner != nil {
		h = owner
	}
	if !h.watched || !h.poweredOn {
		return
	}
	f := eventFaults[w.rng.IntN(len(eventFaults))]
	w.count(f.name)
	w.line(h.id, platform.LevelInfo, "%s: %s", h.name, f.name)
	w.excuseFenceRace()
	f.do(h)
}

// excuseFenceRace tells checkRaceSurvivor that a node may now go off for another reason than a lost fence race.
func (w *world) excuseFenceRace() { w.fences.lastFaultAt = max(w.fences.lastFaultAt, w.elapsed()) }

// sendGuestEvent sends an event about a host to the subscription of every fenced.
func (h *host) sendGuestEvent(verb api.VoteVerb) {
	if !h.watched || h.w.cfg.Unsubscribed {
		return
	}
	w, now := h.w, h.w.sim.Now()
	h.reportedFailed = h.reportedFailed || verb == api.VoteFailed
	for _, receiver := range w.hosts {
		subscriber := receiver.fenced
		// A subscription loses all events until deafUntil, and holds them back until lateUntil.
		if subscriber == nil || now < subscriber.deafUntil {
			continue
		}
		// The event comes from the z/VM system of h, which must be alive and in reach.
		if h.systemLost || !receiver.site.reaches(h.site, fenceTraffic) {
			continue
		}
		subscriber.After(max(subscriber.lateUntil-now, 0)+w.upTo(20*time.Millisecond), func() {
			subscriber.Vote(fencing.Vote{Verb: verb, Node: h.id, Voter: "z/VM"})
		})
	}
}

// soon does something within d, unless the faults are over by then.
func (w *world) soon(d time.Duration, do func()) {
	w.sim.After(w.noteFaultDuration(w.upTo(d)), func() {
		if !w.faultsOver {
			do()
		}
	})
}

func (h *host) logOff() {
	h.w.excuseFenceRace()
	h.w.fences.hv.Do(zvmsim.Die{Guest: h.guest})
}

func (h *host) panics() {
	if h.poweredOn {
		h.off("its kernel panicked")
		h.bootLater()
		h.sendGuestEvent(api.VoteFailed)
	}
}

// dies ends the host by a logoff or by a panic of its kernel.
func (h *host) dies() {
	if h.watched && h.w.chance(70) {
		h.logOff()
	} else {
		h.panics()
	}
}

func (h *host) diesWithAnother() {
	h.dies()
	h.w.soon(time.Second, h.w.anyHost().dies)
}

func (h *host) diesInPartition() {
	h.w.soon(time.Second, h.w.split)
	h.w.soon(time.Second, h.dies)
}

// relocates moves the guest to another SSI member. It stands still for a moment, and
// the member that it leaves reports a logoff.
func (h *host) relocates() {
	w, hv := h.w, h.w.fences.hv
	hv.Do(zvmsim.Relocate{Guest: h.guest, Member: hv.Members[w.rng.IntN(len(hv.Members))]})
	if w.chance(70) {
		h.sendGuestEvent(api.VoteMoving)
		w.sim.After(w.noteFaultDuration(w.upTo(20*time.Second)), func() { h.sendGuestEvent(api.VoteArrived) })
	}
	if !w.sim.Frozen(h.id) {
		h.freeze()
		h.thawIn(w.between(200*time.Millisecond, 2*time.Second))
	}
	w.soon(200*time.Millisecond, func() { h.sendGuestEvent(api.VoteOff) })
}

func (h *host) getsFalseEvent() {
	h.sendGuestEvent([]api.VoteVerb{api.VoteFailed, api.VoteOff}[h.w.rng.IntN(2)])
}

func (h *host) diesWithLateEvent() {
	if d := h.w.anyHost().fenced; d != nil {
		d.lateUntil = h.w.sim.Now() + h.w.noteFaultDuration(h.w.upTo(20*time.Second))
	}
	h.diesAndReturns()
}

func (h *host) diesWithBrokenSubscription() {
	if d := h.w.anyHost().fenced; d != nil {
		d.deafUntil = h.w.sim.Now() + h.w.noteFaultDuration(h.w.upTo(zvmdriver.HeartbeatEvery))
	}
	h.dies()
}

// diesAsLeaseEnds breaks the host's own subscription, so that it revokes its successors. The host dies at about that
// time, or gets a new subscription.
func (h *host) diesAsLeaseEnds() {
	const span = 2 * time.Second
	w, d := h.w, h.fenced
	if d == nil {
		return
	}
	watch := func(lease time.Duration) { d.Vote(fencing.Vote{Verb: api.VoteWatch, Node: h.id, Lease: lease}) }
	d.After(0, func() { watch(span / 2) })
	d.After(w.between(span/2, span), func() { watch(wholeRun) })
	w.soon(span, h.dies)
}

func (h *host) diesAndReturns() {
	h.logOff()
	h.w.soon(time.Second, func() { h.w.fences.hv.Do(zvmsim.SetGuest{Guest: h.guest, State: zvmsim.On}) })
}

// diesDuringMove moves or stops the host's services while their successors receive messages late, and kills the host.
// Nothing else happens meanwhile.
func (h *host) diesDuringMove() {
	const span = 10 * time.Second // a move, with its validation
	if h.rgmanager != nil {
		h.moveWhileSuccessorsLag(span)
		h.w.soon(span, h.dies)
	}
}

// diesDuringLongLag is diesDuringMove with successors that stay behind for longer than their lease.
func (h *host) diesDuringLongLag() {
	if h.rgmanager != nil {
		h.moveWhileSuccessorsLag(2 * state.SuccessorLimit)
		h.After(h.w.between(state.SuccessorLimit/2, 3*state.SuccessorLimit/2), h.dies)
	}
}

// moveWhileSuccessorsLag moves or stops the host's services, while their successors hear nothing for a time.
func (h *host) moveWhileSuccessorsLag(span time.Duration) {
	w := h.w
	for _, s := range h.rgmanager.Core().Status().Services {
		if s.Owner != h.id {
			continue
		}
		r := state.Relocate{Service: s.Name, Lenient: true}
		for _, o := range w.hosts {
			if o.name == s.Successor && o.rgmanager != nil {
				o.rgmanager.lag(span)
			} else if o != h { // The target is the last host that is neither the owner nor the lagging successor.
				r.Node = o.id
			}
		}
		if w.chance(30) {
			w.service(s.Name).userStop = true
			w.sendRequest(h, state.Stop{Service: s.Name})
			w.sendRequest(h, state.Enable{Service: s.Name, Node: r.Node, Lenient: true})
		} else {
			w.sendRequest(h, r)
		}
	}
	w.noFaultsUntil = w.sim.Now() + w.noteFaultDuration(span)
}

// diesWithRgmanager ends the host, and soon afterwards kills the rgmanager of a random host.
func (h *host) diesWithRgmanager() {
	w, o := h.w, h.w.anyHost()
	h.dies()
	w.soon(2*time.Second, func() {
		boot := o.bootCount // The restart below does nothing if the host has rebooted by then.
		if o.rgmanager != nil && !w.sim.Frozen(o.id) {
			w.line(o.id, platform.LevelInfo, "rgmanager of %s is killed", o.name)
			o.rgmanager.kill()
			w.sim.After(w.upTo(15*time.Second), func() { o.startRgmanager(boot) })
		}
	})
}

// lag holds the group's messages back for a while, or until the next other event.
func (p *rgmanagerProcess) lag(d time.Duration) {
	p.lagging = true
	p.After(d, p.catchUp)
}

// holdBack queues a message while the process lags, and then returns true. For any other event it ends the lag and
// delivers the queued messages, so that the event does not overtake them; the caller must then deliver the event.
func (p *rgmanagerProcess) holdBack(ev cluster.Event, deliver func(cluster.Event)) bool {
	if _, is := ev.(cluster.Message); is && p.lagging {
		p.held = append(p.held, func() { deliver(ev) })
		return true
	}
	p.catchUp()
	return false
}

// catchUp ends the lag, and delivers the queued messages.
func (p *rgmanagerProcess) catchUp() {
	held := p.held
	p.lagging, p.held = false, nil
	for _, deliver := range held {
		deliver()
	}
}

// checkEarlyAttempt checks an attempt to fence that starts before the token timeout. It may switch a node off only if
// z/VM has reported a failure of that node, and the ring really is or just was disturbed. Otherwise one false event
// would take down a healthy member.
func (d *fencedProcess) checkEarlyAttempt(a fencing.Fence) {
	w := d.h.w
	if a.StatusOnly || a.SwitchOn { // These switch nothing off.
		return
	}
	if a.Silent { // Its order needs a permit, and is checked then.
		w.count("attempts at silent members")
		return
	}
	w.count("early attempts")
	if !w.host(a.Node).reportedFailed {
		w.violation("fencing who is well", "%s switches %s off early, and nobody has reported a failure",
			d.h.name, a.Name)
	}
	w.excuseFenceRace()
	ring, members := w.sim.Ring(d.h.id)
	troubled := func(id cluster.NodeID) bool {
		theirs, _ := w.sim.Ring(id)
		return theirs != ring || w.sim.Frozen(id) || w.elapsed()-w.host(id).thawedAt < staleLag
	}
	// fenced hears of a change up to staleLag after the engine, so it may still act on the disturbed ring.
	justChanged := w.sim.Now()-w.healedAt < staleLag || ring.Seq != d.reported[a.Node].Ring
	if w.partitioned || justChanged {
		return
	}
	if !slices.ContainsFunc(members, troubled) {
		w.violation("fencing who is well", "%s switches %s off while their ring works", d.h.name, a.Name)
	}
}
