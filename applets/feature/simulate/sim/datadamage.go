package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// This file has the faults that damage a replicated database, and the administrator who deals with them. A "copy" is
// the data on one host. A "record" is what rgmanager has saved there about the database, such as which nodes were
// primary and standby.
//
// A run has at most one fault that falsifies a copy or a record (see mislead). With two, an old record could agree
// with an old copy, and no cluster could notice that. Each fault is called with some replica r and with the primary,
// which may be the same. The percentages for w.chance only set the mix of cases.

// mislead crashes the host of r and calls damage, unless the database was damaged before, or is not synchronous (only
// such a database has simulated data). Often the primary dies shortly before, or all nodes lose their power, so that
// the damaged node may be the first one back.
func (r *replica) mislead(primary *replica, damage func()) {
	d, w := r.db, r.h.w
	if !d.synchronous() || d.misled {
		return
	}
	d.misled = true
	inject := func() {
		if w.faultsOver {
			return
		}
		r.h.crash()
		damage()
		if w.chance(60) {
			w.losePower()
		}
	}
	if r == primary || w.chance(30) {
		inject()
		return
	}
	primary.h.dies()
	w.soon(30*time.Second, inject)
}

// loseRecord deletes rgmanager's record on the host of r.
func loseRecord(r, primary *replica) {
	r.mislead(primary, func() { r.h.savedSettings = slices.DeleteFunc(slices.Clone(r.h.savedSettings), isOfData) })
}

// restoreRecord saves the present record of a host, and later puts it back, as a restore from a backup does. It skips
// a record that names this host as the primary: only another node could refute it, and that node may be absent.
func restoreRecord(r, primary *replica) {
	old := slices.DeleteFunc(slices.Clone(r.h.savedSettings), func(c state.Setting) bool { return !isOfData(c) })
	if pair := state.Settings(old).Pair(r.db.clone); pair.Primary == r.h.name {
		return
	}
	r.mislead(primary, func() {
		all := state.Settings(slices.DeleteFunc(slices.Clone(r.h.savedSettings), isOfData))
		all.Merge(old...)
		r.h.savedSettings = all
	})
}

// hideData shows an old copy in the place of the data, as happens when a disk is not mounted. r.hidden keeps the real
// data.
func hideData(r, primary *replica) {
	if r.h.w.chance(60) {
		r = primary
	}
	r.mislead(primary, func() {
		known := state.Settings(r.h.savedSettings).LastKnown(r.db.clone)
		if known.End == 0 {
			return // rgmanager knows no position, so it could not notice an old copy.
		}
		r.hidden = new(r.log)
		// The old copy ends at a random commit before the last position that rgmanager knows, so that rgmanager can
		// notice it. It is on the timeline that had that commit.
		r.log.commits = min(r.log.commits, int(known.End)-1-r.h.w.rng.IntN(int(known.End)))
		for r.log.line != nil && r.log.line.fork.commits >= r.log.commits {
			r.log.line = r.log.line.fork.line
		}
		r.source = nil
	})
}

// showForeignData puts another database in the place of the data, if rgmanager knows a position to compare it with.
func showForeignData(r, primary *replica) {
	if r.h.w.chance(60) {
		r = primary
	}
	r.mislead(primary, func() {
		if !state.Settings(r.h.savedSettings).LastKnown(r.db.clone).Empty() {
			r.hidden, r.foreign = new(r.log), true
			// The foreign log is far ahead, so that it looks like the best copy.
			r.log, r.source = position{commits: r.log.commits + 1000}, nil
		}
	})
}

// fillDisk lets the promotions of a copy fail before they change anything, and moves the role there.
func fillDisk(r, primary *replica) {
	w := r.h.w
	r.fullUntil = w.sim.Now() + w.noteFaultDuration(w.upTo(time.Minute))
	r.fullSeen = w.chance(30) // Otherwise the status checks do not notice that the disk is full.
	if w.rng.IntN(2) == 0 {
		primary.h.dies()
	} else {
		switchOver(r, primary)
	}
}

// freezeDisk stops the writes of one copy for a while. Its server still answers.
func freezeDisk(r, primary *replica) {
	w := r.h.w
	if w.chance(70) {
		r = primary
	}
	w.replicateData()
	r.frozenUntil = w.sim.Now() + w.noteFaultDuration(w.upTo(time.Minute))
}

// pauseStorage stops the writes of all copies.
func pauseStorage(r, _ *replica) {
	w := r.h.w
	w.replicateData()
	until := w.sim.Now() + w.noteFaultDuration(w.upTo(time.Minute))
	for _, o := range r.db.replicas {
		o.frozenUntil = until + w.upTo(2*time.Second)
	}
}

// hangServer leaves a server that fails its checks.
func hangServer(_, primary *replica) {
	if primary.runs() {
		primary.h.set(primary.key, broken)
	}
}

// health returns what the agent's status check reports about the disk of this copy.
func (r *replica) health() *resource.Health {
	var h resource.Health
	if r.frozen() {
		h.Stalled = "its disk is frozen"
	}
	seenFull := r.fullSeen && r.h.w.sim.Now() < r.fullUntil
	if !r.promoted && seenFull {
		h.Unfit = "its disk is full"
	}
	return &h
}

// stranded reports whether a copy is on a timeline that began in a split, and on which no commit is acknowledged. The
// winner of the fence race cannot abandon a timeline that it has never heard of, so a person must ask for a rebuild.
func (r *replica) stranded() bool {
	return r.log.line != nil && r.log.line.inSplit && r.log.line != r.db.acked.line
}

// attend acts as the administrator of a database that was damaged, or has a stranded copy. If the role waits for a
// decision and the status calls a copy complete, the administrator promotes that copy at once. After the faults have
// ended, the administrator also:
//   - mounts a disk whose data was hidden,
//   - forces the promotion of a copy that really has all acknowledged commits,
//   - asks for the rebuild of a copy that refuses to follow the primary.
func (d *database) attend() {
	w := d.w
	h := w.hosts[w.rng.IntN(len(w.hosts))]
	// The role is the service that stands for the primary of the database.
	role := w.roleOn(h, d.clone)
	needed := d.misled || slices.ContainsFunc(d.replicas, func(r *replica) bool { return r.refused && r.stranded() })
	if !needed {
		return
	}
	if h.rgmanager == nil || role == nil {
		return
	}
	all := h.rgmanager.Core().Report().Services
	i := slices.IndexFunc(all, func(s api.Service) bool { return s.Name == role.name })
	if i < 0 || all[i].Replication == nil {
		return
	}
	status := all[i]
	waits := status.Wait.For == api.WaitForDecision || status.Wait.For == api.WaitForPromotable
	for _, r := range d.replicas {
		calledComplete := waits && d.everPromoted && status.Replication.Primary != "" &&
			status.Replication.On(r.h.name).Complete
		lostNothing := !r.foreign && r.log.has(d.acked)
		switch {
		case calledComplete:
			w.count("promotions by an administrator")
			w.sendRequest(h, state.Promote{Service: role.name, Node: r.h.id})
		case !w.faultsOver:
			continue
		case waits && r.hidden != nil:
			r.h.crash()
			r.log, r.hidden, r.foreign = *r.hidden, nil, false
			w.soon(5*time.Second, r.h.boot)
		case waits && lostNothing:
			w.sendRequest(h, state.Promote{Service: role.name, Node: r.h.id, AcceptLoss: true})
		case r.refused && status.State == api.ServiceStarted:
			w.sendRequest(h, state.SetAttribute{Attribute: api.Attribute{
				Node: r.h.name, Name: resource.RebuildAttribute(d.clone), Value: "1", Lifetime: api.UntilReboot,
			}})
		}
	}
}
