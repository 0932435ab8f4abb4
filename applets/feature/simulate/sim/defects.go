package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// This file injects defects: lasting faults of one action of one resource agent, such as "the start of script:web
// fails on n1". A defect "strikes" each time rgmanager runs that action. A part is a resource ("type:name"), and a key
// is "service/part". clients.go and endure.go have the rules that hold while defects last.
//
// A defect's Manner says how the action goes wrong: it Fails, it DoesNothing but reports success, or its effect
// DoesNotHold and is soon undone. A check that does nothing calls a broken resource healthy, and so "blinds" the
// cluster. w.defects begins with the defects that Config.Defects gives, and the random ones follow. w.chance(n) is
// true in n percent of its calls.

const (
	// holdLimit is the longest time after which DoesNotHold undoes an effect. Our choice: less than the usual interval
	// of a check.
	holdLimit = 15 * time.Second
	// maxDefects is how many random defects there are at a time. With more, little could run anywhere.
	maxDefects = 3
)

// defect is a Defect in a run.
type defect struct {
	Defect
	// since is when the defect began, as a reading of world.elapsed.
	since time.Duration
	// spent says that the defect was to strike only once, and has done so.
	spent bool
	// watched says that rgmanager hears at once when the effect ends, as it does of a process.
	watched bool
}

// hasDefects reports whether defects and work by hand may happen in the run.
func (c Config) hasDefects() bool { return len(c.Defects) > 0 || c.RandomDefects > 0 || c.ByHand > 0 }

// affects reports whether the defect may still strike a resource on a host.
func (d *defect) affects(h *host, part string) bool {
	return !d.spent && d.Resource == part && d.appliesTo(h)
}

// actionsOf returns the actions of a resource that can have a defect.
func (w *world) actionsOf(part string) []string {
	if !slices.ContainsFunc(w.services, func(s *service) bool { return slices.Contains(s.members, part) }) {
		return nil
	}
	actions := []string{actionStart, actionRestart, actionStop, actionCheck}
	if slices.ContainsFunc(w.databases, func(d *database) bool { return d.part == part }) {
		actions = append(actions, actionPromote, actionDemote)
	}
	return actions
}

// randomDefect gives a resource of a service a defect, mostly where it runs.
func (w *world) randomDefect(h *host, s *service) {
	if len(s.members) == 0 || len(w.defects) >= maxDefects+len(w.cfg.Defects) {
		return
	}
	d := Defect{Resource: pick(w, s.members), Once: w.chance(20)}
	actions := append(w.actionsOf(d.Resource), actionStart) // A start is drawn twice as often as the others.
	d.Action = pick(w, actions)
	if slices.Contains(actions, actionPromote) && w.chance(40) {
		d.Action = actionPromote
	}
	d.Manner = pick(w, manners(d.Action))
	if _, at := w.placeOf(d); at != nil && w.chance(75) {
		h = at
	}
	if w.chance(70) {
		d.Node = h.name
	}
	// A resource whose check hides failures gets no second defect, because rgmanager could not find that one.
	conflicts := func(o *defect) bool {
		eitherBlinds := o.blinds() || d.blinds()
		return o.Resource == d.Resource && eitherBlinds
	}
	if !slices.ContainsFunc(w.defects, conflicts) {
		w.addDefect(d)
	}
}

func pick[T any](w *world, all []T) T { return all[w.rng.IntN(len(all))] }

// placeOf returns a service and a host on which a defect would strike next, or nil.
func (w *world) placeOf(d Defect) (*service, *host) {
	for _, s := range w.services {
		h := w.host(s.clients.servedOn)
		if h == nil || !d.appliesTo(h) {
			continue
		}
		if !slices.Contains(s.members, d.Resource) {
			continue
		}
		if d.Action != actionPromote && d.Action != actionDemote {
			return s, h
		}
		if r := h.replica(s.name + "/" + d.Resource); r != nil && r.promoted {
			return s, h
		}
	}
	return nil, nil
}

// addDefect lets a defect begin. It then provokes the defective action, by breaking or moving the service.
func (w *world) addDefect(d Defect) {
	w.line(0, platform.LevelInfo, "from now on: %s", d)
	w.defects = append(w.defects, &defect{Defect: d, since: w.elapsed(), watched: w.chance(50)})
	w.noteFaultDuration(peopleLimit) // The fault counts as lasting, even while the cluster looks well.
	for _, data := range w.databases {
		// Two such promotions in a row may leave timelines between which a person must choose.
		undoesPromotion := d.Action == actionPromote && d.Manner == DoesNotHold
		if data.part == d.Resource && undoesPromotion {
			data.misled = true
		}
	}
	s, h := w.placeOf(d)
	if s == nil {
		return
	}
	key := s.name + "/" + d.Resource
	switch {
	case d.Action == actionCheck && d.Manner == Fails:
		return // The next regular check meets the defect.
	case d.Action == actionPromote:
		h.note("%s on %s is no longer promoted", d.Resource, h.name)
		h.replica(key).demote()
	case d.Action == actionDemote:
		w.sendRequest(h, state.Relocate{Service: w.roleOn(h, s.confName).name})
	case d.Action == actionStop && w.chance(50):
		w.sendRequest(h, state.Relocate{Service: s.name})
	case h.parts[key] == up:
		h.note("%s of %s fails", d.Resource, s.name)
		h.set(key, broken)
	}
}

// beginAction records the start of an agent's action, and returns the defect that strikes it. That uses up a defect
// that strikes only once. If the action works, the result is an empty defect, not nil.
func (h *host) beginAction(a executor.RunAgent) *defect {
	w, part := h.w, a.Call.Node.ID()
	if !w.cfg.hasDefects() {
		return &defect{}
	}
	key := a.Service + "/" + part
	h.noteAction(w.service(a.Service), part, a.Call.Action)
	for _, d := range w.defects {
		if d.affects(h, part) && h.exposes(d, key, a.Call.Action) {
			d.spent = d.Once
			w.count(d.Action + " " + string(d.Manner))
			h.note("the %s of %s %s on %s", d.Action, part, d.Manner, h.name)
			return d
		}
	}
	return &defect{}
}

// exposes reports whether an action triggers a defect. A stop, a check or a demotion does so only if the resource is
// in a state in which the defect makes a difference.
func (h *host) exposes(d *defect, key, action string) bool {
	switch action {
	case "start", "recover":
		if d.Action == actionRestart {
			return h.starts[key] > 0
		}
		return d.Action == actionStart
	case "stop":
		return d.Action == actionStop && h.parts[key] != down
	case "status":
		if d.blinds() {
			return h.parts[key] == broken
		}
		return d.Action == actionCheck && h.parts[key] == up
	case actionDemote:
		r := h.replica(key)
		if d.Action != actionDemote || r == nil {
			return false
		}
		return r.promoted || r.relapsed
	}
	return d.Action == action
}

// exit returns the exit status of an action with this defect. sound is the status without the defect.
func (d *defect) exit(sound int) int {
	switch {
	case d.Manner.reportsFailure():
		return 1
	case d.Manner == DoesNothing:
		return 0
	}
	return sound
}

// undoLater calls undo soon if the effect of an action does not hold, unless the resource gets another action first or
// the defect is repaired.
func (h *host) undoLater(d *defect, s *service, key string, undo func()) {
	if d.Manner != DoesNotHold {
		return
	}
	began := h.changedAt[key]
	limit := pick(h.w, []time.Duration{time.Second, holdLimit})
	h.After(h.w.upTo(limit), func() {
		if h.changedAt[key] != began || !slices.Contains(h.w.defects, d) {
			return
		}
		h.note("the %s of %s on %s is undone", d.Action, d.Resource, h.name)
		undo()
		if p := h.rgmanager; p != nil && d.watched {
			p.Step(executor.Check{Service: s.name, Resource: d.Resource})
		}
	})
}

// started ends the start of a resource.
func (h *host) started(d *defect, s *service, key string) {
	delete(h.leftovers, key)
	if !d.Manner.hasEffect() {
		return
	}
	h.starts[key]++
	h.set(key, up)
	h.undoLater(d, s, key, func() { h.set(key, broken) })
}

// stopped ends the stop of a resource. A resource that runs on after its stop has reported success is a leftover.
// rgmanager has to trust its agents in that, so the simulator's safety rules count the resource as down. Only a check
// can find it.
func (h *host) stopped(d *defect, s *service, key string) {
	if d.Manner.reportsFailure() {
		s.leftToPeople = true
		s.stopFailedInOutage = slices.ContainsFunc(h.w.hosts, func(o *host) bool { return !o.ready() })
	}
	if d.Manner == Fails {
		return
	}
	leave := func() { h.leftovers[key] = true }
	delete(h.leftovers, key)
	if h.parts[key] == up && h.replica(key) == nil {
		h.undoLater(d, s, key, leave)
		if d.Manner == DoesNothing {
			leave()
		}
	}
	h.set(key, down)
	s.forgetIfStopped(h)
}

// undo returns the function that ends the effect of a promotion or demotion. A demoted replica "relapses": it promotes
// itself again, if it is still running.
func (r *replica) undo(action string) func() {
	if action == actionPromote {
		return r.demote
	}
	return func() { r.relapsed, r.relapsedAt = r.runs(), r.h.w.sim.Now() }
}

// mendOldDefects repairs all random defects once the oldest has lasted for Config.Settle, as an administrator would.
func (w *world) mendOldDefects() {
	given := len(w.cfg.Defects)
	if len(w.defects) > given && w.elapsed()-w.defects[given].since > w.cfg.Settle {
		w.mendDefects(given)
	}
}

// mendDefects ends all defects but the first keep, and has the services started that wait for a person.
func (w *world) mendDefects(keep int) {
	w.line(0, platform.LevelInfo, "somebody repairs the defects")
	w.defects, w.disturbedAt = w.defects[:keep], w.sim.Now()
	for _, h := range w.hosts {
		clear(h.leftovers)
	}
	// A disable repeats a failed stop. Services that stop in order need a round each.
	const rounds, pause = 6, 20 * time.Second
	for i := range rounds {
		w.sim.After(w.noteFaultDuration(time.Duration(i)*pause), w.reviveServices)
	}
}

// reviveServices takes each service that has failed, or lacks a part, one step towards running.
func (w *world) reviveServices() {
	i := slices.IndexFunc(w.hosts, (*host).ready)
	if i < 0 {
		return
	}
	h := w.hosts[i]
	for _, x := range h.rgmanager.Core().Status().Services {
		s := w.service(x.Name)
		// A service stays away from a node that was reset twice for it, until a person enables it.
		mayBeBarred := x.State == api.ServiceStopped && x.Failures.Count > 0 && w.res.Counts["resets"] > 1
		switch {
		case s == nil || !s.autostart:
			continue
		case x.State == api.ServiceFailed && w.stopsWork(s, cmp.Or(w.host(x.LastOwner), h)):
			w.sendRequest(h, state.Disable{Service: x.Name})
		case x.State == api.ServiceDisabled, mayBeBarred:
			w.sendRequest(h, state.Enable{Service: x.Name, ByDomain: true, Lenient: true})
		case x.Flags&api.FlagPartial != 0:
			w.sendRequest(h, state.Convalesce{Service: x.Name})
		}
	}
}

// stopsWork reports whether a person can be sure that a service ends on a host when it is disabled.
func (w *world) stopsWork(s *service, h *host) bool {
	if w.faultsOver && len(w.defects) == 0 {
		return true
	}
	return !slices.ContainsFunc(w.hosts, s.touches) && h.ready()
}

// ready reports whether the host's rgmanager is a working member.
func (h *host) ready() bool { return h.running() && h.hasWorkingRgmanager() }

// running reports whether the host is on and not frozen.
func (h *host) running() bool { return h.poweredOn && !h.w.sim.Frozen(h.id) }

// engineRuns reports whether the host is running, and has its cluster engine.
func (h *host) engineRuns() bool { return h.running() && h.engineUp }

// hasEngine reports whether the host is on and has its cluster engine, even if it is frozen.
func (h *host) hasEngine() bool { return h.poweredOn && h.engineUp }

// hasWorkingRgmanager reports whether the host has an rgmanager that is ready, even if the host is frozen.
func (h *host) hasWorkingRgmanager() bool { return h.rgmanager != nil && h.rgmanager.Core().Ready() }
