package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file has the faults that test the failover of a replicated database, and the checks after them. A replica is
// the database on one host, and a role is the service that promotes one replica. The "pair" is rgmanager's saved
// record of the primary and its synchronous standby. A synchronous database has data; the others are OCF resources
// with a promotion score.
//
// The times and odds of the faults are our choice. w.chance takes a percentage, and w.soon does something at a random
// time within a duration, unless the phase of faults is over by then. The waitsFor of a primary is its synchronous
// standby, or nil.

// roleFaultShare is the percentage of all faults that are roleFaults, if the configuration has anything to promote.
const roleFaultShare = 40

// roleFaults are the faults that replicated data must survive. Result.Counts has them by name. Each gets a random
// replica r, and the one that is promoted. If none is promoted, primary is a random replica too.
var roleFaults = []struct {
	name string
	do   func(r, primary *replica)
}{
	{"stalled link", func(r, _ *replica) { r.stall() }},
	{"stall and death", stallAndDie},
	// With ambush, the link of the next synchronous standby stalls just as that is chosen, and its primary dies.
	{"stall at catching up", func(r, _ *replica) { r.db.ambush = true; r.stall() }},
	{"stall, lag and death", stallLagAndDie},
	{"death and return of a standby", dieInTurn},
	{"death of a primary that went on alone", dieUnheard},
	{"power loss", func(r, _ *replica) { r.h.w.losePower() }},
	{"death and power loss", func(r, p *replica) { p.h.dies(); r.h.w.soon(30*time.Second, r.h.w.losePower) }},
	{"failing disk", func(r, _ *replica) { r.h.failDisk() }},
	{"failing disk and power loss", failDiskAndLosePower},
	{"switchover", switchOver},
	{"new score", newScore},
	{"lost record", loseRecord},
	{"old record", restoreRecord},
	{"old data", hideData},
	{"foreign data", showForeignData},
	{"full disk", fillDisk},
	{"frozen disk", freezeDisk},
	{"storage pause", pauseStorage},
	{"hung server", hangServer},
}

// roleFault makes one of roleFaults happen.
func (w *world) roleFault() {
	d := pick(w, w.databases)
	r := pick(w, d.replicas)
	primary := r
	if i := slices.IndexFunc(d.replicas, func(r *replica) bool { return r.promoted }); i >= 0 {
		primary = d.replicas[i]
	}
	if primary.waitsFor != nil && w.chance(50) { // Aim at the synchronous standby more often than at the others.
		r = primary.waitsFor
	}
	f := pick(w, roleFaults)
	if w.fences != nil {
		w.fences.lastFaultAt = max(w.fences.lastFaultAt, w.elapsed())
	}
	w.count(f.name)
	r.h.note("%s: %s", r.h.name, f.name)
	f.do(r, primary)
}

// stall stops the link of a standby for a while. It may come back for a moment.
func (r *replica) stall() {
	w := r.h.w
	w.replicateData()
	d := w.upTo(pick(w, []time.Duration{3 * time.Second, 30 * time.Second}))
	r.h.note("%s receives no data of %s for %v", r.h.name, r.db.clone, d.Round(time.Millisecond))
	// Until noticedAt, the primary still lists r as a follower.
	r.stalledUntil, r.noticedAt = w.sim.Now()+w.noteFaultDuration(d), w.sim.Now()+w.upTo(time.Second)
	if w.chance(30) {
		w.soon(d+time.Second, r.stall)
	}
}

// stallAndDie stalls the link of r, and lets the primary die soon after.
func stallAndDie(r, primary *replica) {
	r.stall()
	r.h.w.soon(5*time.Second, primary.h.dies)
}

// stallLagAndDie is stallAndDie, but also delays the messages to the rgmanager of r. If r is the synchronous standby,
// its node may not yet know that the primary has gone on without it.
func stallLagAndDie(r, primary *replica) {
	if p := r.h.rgmanager; p != nil {
		p.lag(r.h.w.noteFaultDuration(10 * time.Second))
	}
	stallAndDie(r, primary)
}

// dieInTurn lets the host of r die and boot again at once, and the primary die at about the time of that boot.
func dieInTurn(r, primary *replica) {
	w := r.h.w
	r.h.dies()
	w.soon(5*time.Second, r.h.boot)
	if w.chance(20) {
		primary.h.failDisk()
	}
	w.soon(pick(w, []time.Duration{3 * time.Second, 15 * time.Second}), primary.h.dies)
}

// dieUnheard tests that an outdated standby is not promoted:
//  1. The synchronous standby is logged off, which stalls corosync's ring.
//  2. The primary may go on without a standby, but cannot tell a third node while the ring is stalled.
//  3. The primary is logged off, and the standby boots first.
func dieUnheard(r, primary *replica) {
	w := r.h.w
	if primary.waitsFor == nil || !r.h.watched { // watched says that z/VM reports the failures of the host.
		return
	}
	standby := primary.waitsFor.h
	standby.logOff()
	w.sim.After(w.noteFaultDuration(time.Second), func() {
		w.soon(time.Second, primary.h.logOff)
		w.soon(5*time.Second, standby.boot)
	})
}

// losePower switches all hosts off. They come back in any order.
func (w *world) losePower() {
	for _, h := range w.hosts {
		h.crash()
		if w.chance(60) {
			w.soon(10*time.Second, h.boot)
		}
	}
}

// failDisk keeps a host from saving its pairs for a while.
func (h *host) failDisk() {
	d := h.w.noteFaultDuration(h.w.upTo(30 * time.Second))
	h.note("%s cannot save its settings for %v", h.name, d.Round(time.Millisecond))
	h.diskFailsUntil = h.w.sim.Now() + d
}

// failDiskAndLosePower changes the pair while some disks do not take it.
func failDiskAndLosePower(r, primary *replica) {
	w := r.h.w
	for _, h := range w.hosts {
		if w.chance(70) {
			h.failDisk()
		}
	}
	changePair := pick(w, []func(){r.stall, primary.h.dies, func() { switchOver(r, primary) }})
	changePair()
	w.soon(10*time.Second, w.losePower)
}

// switchOver moves the role, and may disturb that.
func switchOver(r, primary *replica) {
	w := r.h.w
	role := w.roleOn(primary.h, r.db.clone)
	if role == nil {
		return
	}
	w.sendRequest(w.anyHost(), state.Relocate{Service: role.name, Node: r.h.id})
	if w.chance(50) {
		w.soon(3*time.Second, pick(w, []func(){r.stall, r.h.dies, primary.h.dies, w.split}))
	}
}

// newScore has the OCF agent of a running replica set another promotion score.
func newScore(r, _ *replica) {
	p := r.h.rgmanager
	if p == nil || r.db.synchronous() {
		return
	}
	if r.runs() {
		r.setScore(p, r.h.w.rng.IntN(10))
	}
}

// nameFirstPrimaries acts as the administrator of the databases, and calls itself every 3 s while one may be needed.
// It asks for the first promotion of each synchronous database until that has worked. From then on it calls attend,
// which never accepts a real loss of data.
func (w *world) nameFirstPrimaries() {
	again := false
	for _, d := range w.databases {
		// A replica is stranded if it needs a rebuild after a split. misled says that a fault has damaged the data of
		// a replica, or rgmanager's record of them.
		stranded := slices.ContainsFunc(d.replicas, (*replica).stranded)
		needsPerson := !d.everPromoted || d.misled || stranded || !w.faultsOver
		if d.synchronous() && needsPerson {
			again = true
		}
		if !d.synchronous() || d.everPromoted {
			d.attend()
			continue
		}
		r := pick(w, d.replicas)
		role := w.roleOn(r.h, d.clone)
		if role == nil || !role.autostart {
			continue
		}
		if r.runs() {
			w.sendRequest(r.h, state.Promote{Service: role.name, Node: r.h.id})
		}
	}
	if again {
		w.sim.After(3*time.Second, w.nameFirstPrimaries)
	}
}

// mayPromote reports whether a role must be able to start on a node, now that all nodes are back. An OCF resource
// needs a promotion score there. With synchronous data, any node with an instance may be the only one that has all
// commits, so the role is expected to start only if it is allowed, and fits, on each of them.
func (w *world) mayPromote(st *executor.Status, s *service, id cluster.NodeID) bool {
	for _, d := range w.databases {
		if !slices.Contains(s.Promotes, d.clone) {
			continue
		}
		for _, r := range d.replicas {
			if !d.synchronous() {
				if r.h.id == id && !r.hasScore() {
					return false
				}
				continue
			}
			if !w.service(r.service()).allows(r.h.id) {
				continue
			}
			if !s.allows(r.h.id) || !w.check.fits(st, s, r.h) {
				return false
			}
		}
	}
	return true
}

// hasScore reports whether the rgmanager of the replica's host runs, and knows a promotion score for it.
func (r *replica) hasScore() bool { return r.h.rgmanager != nil && hasScore(r.h.rgmanager.Core(), r) }

// checkData checks each synchronous database after the faults. Its primary must commit again. If other replicas are
// running, they must all stream from it, and one must be its synchronous standby.
func (ck *checker) checkData(st *executor.Status) {
	ck.w.replicateData()
	for _, d := range ck.w.databases {
		for _, p := range d.replicas {
			role := ck.w.roleOn(p.h, d.clone)
			if !d.synchronous() || !p.promoted {
				continue
			}
			if role == nil || stateOf(st, role.name) != api.ServiceStarted {
				continue
			}
			if p.waitsFor != nil && !p.waitsFor.streams(p) {
				ck.w.violation("commits again", "commits of %s wait for %s forever", d.clone, p.waitsFor.h.name)
			}
			for _, r := range d.replicas {
				if r == p || !r.runs() {
					continue
				}
				if p.waitsFor == nil || !r.streams(p) {
					ck.w.violation("standby again", "%s is no standby of %s", r.h.name, d.clone)
				}
			}
		}
	}
}
