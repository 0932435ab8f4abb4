package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// This file injects the random faults of a run, and repairs them at its end. nextFault is the loop, and fault picks
// one fault. The first part of the file stands in for fenced in runs without Config.Fencing. A ring is one membership
// of the cluster engine (corosync); a later ring has a higher seq.
//
// w.chance(n) is true in n of 100 cases, and w.upTo and w.between draw a duration. w.noteFaultDuration returns its
// argument, and tells the run that a fault lasts that long. h.run calls a function now, or when the frozen host is
// thawed. A part is one resource of a service.

// ring is the membership as a host's engine reports it.
type ring struct {
	seq     uint64
	quorate bool
	members []cluster.NodeID
	since   time.Duration
}

// mayFence reports whether a ring has quorum, and misses a host.
func (r ring) mayFence(h *host) bool { return r.quorate && !slices.Contains(r.members, h.id) }

// ringOf returns the ring that the rgmanager of a running host knows. The result is false if there is none.
func (w *world) ringOf(h *host) (ring, bool) {
	if !h.engineRuns() || h.rgmanager == nil {
		return ring{}, false
	}
	return h.rgmanager.ring, h.rgmanager.ring.seq != 0
}

// scheduleFencingCheck has watchFencing called in a second.
func (w *world) scheduleFencingCheck() {
	if !w.fencingCheckDue && w.fences == nil {
		w.fencingCheckDue = true
		w.sim.After(time.Second, w.watchFencing)
	}
}

// watchFencing stands in for fenced when Config.Fencing is off. It finds the hosts that a quorate partition
// misses, and fences them. It repeats itself as long as some host is missed.
func (w *world) watchFencing() {
	w.fencingCheckDue = false
	for _, h := range w.hosts {
		by := w.fencerOf(h)
		if h.beingFenced || by == nil {
			continue
		}
		if !h.offNow { // offNow says that it has been fenced since its last boot.
			w.fenceLater(by, h)
		}
		w.scheduleFencingCheck()
		if h.offNow {
			w.announceOff(h)
		}
	}
}

// fencerOf returns the first other host whose ring has quorum and misses victim, or nil.
func (w *world) fencerOf(victim *host) *host {
	for _, by := range w.hosts {
		if by == victim {
			continue
		}
		if r, ok := w.ringOf(by); ok && r.mayFence(victim) {
			return by
		}
	}
	return nil
}

// fenceLater tries to switch a host off after a while.
func (w *world) fenceLater(by, h *host) {
	h.beingFenced = true
	w.sim.After(w.between(300*time.Millisecond, 8*time.Second), func() {
		h.beingFenced = false
		r, ok := w.ringOf(by)
		switch {
		case !ok || !r.mayFence(h):
			return // The victim is back, or the fencing node has itself lost its engine or its quorum.
		case w.sim.Now() < w.fencingFailsUntil:
			w.line(by.id, platform.LevelInfo, "fencing of %s fails", h.name)
			return
		}
		wasOn := h.poweredOn
		h.off("fenced by " + by.name)
		h.offNow, h.offRing = true, r.seq
		w.markIdle(h)
		w.line(by.id, platform.LevelInfo, "%s is fenced", h.name)
		w.announceOff(h)
		if wasOn {
			h.bootLater()
		}
	})
}

// announceOff tells each rgmanager whose ring misses the host that the host is off, once for each ring. It keeps the
// newest of those rings in h.offRing, for an rgmanager that starts later.
func (w *world) announceOff(h *host) {
	for _, observer := range w.hosts {
		p := observer.rgmanager
		if p == nil {
			continue
		}
		r, ok := w.ringOf(observer)
		if !ok || slices.Contains(r.members, h.id) {
			continue
		}
		h.offRing = max(h.offRing, r.seq)
		seq := r.seq
		if p.announcedOff[h.id] == seq {
			continue
		}
		p.announcedOff[h.id] = seq
		boot := h.bootCount
		w.sim.After(w.upTo(20*time.Millisecond), func() {
			observer.run(func() {
				if h.bootCount == boot && observer.rgmanager == p {
					p.Step(executor.NodeSafe{Node: h.id, Ring: seq})
				}
			})
		})
	}
}

// nextFault injects a fault and schedules the next one, until the run reaches end. In a long gap between two faults,
// the time in which nothing would happen is skipped.
func (w *world) nextFault(end time.Duration) {
	if w.elapsed() >= end {
		return
	}
	if w.sim.Now() >= w.noFaultsUntil {
		w.fault()
	}
	d := w.upTo(2 * w.cfg.Every)
	if d > longGap {
		w.skipTo(min(w.elapsed()+d, end), func() { w.nextFault(end) })
		return
	}
	w.sim.After(d, func() { w.nextFault(end) })
}

func (w *world) anyHost() *host       { return w.hosts[w.rng.IntN(len(w.hosts))] }
func (w *world) anyService() *service { return w.services[w.rng.IntN(len(w.services))] }

// fault makes one thing go wrong, or a person do something.
func (w *world) fault() {
	if len(w.services) == 0 {
		return
	}
	h, s := w.anyHost(), w.anyService()
	w.faults++
	w.disturbedAt = w.sim.Now()
	w.mendOldDefects()
	mayPauseSeveral := w.cfg.Together && len(w.hosts) > 1
	hasEvents := w.cfg.Events > 0 && h.watched
	switch {
	case w.cfg.RandomDefects > 0 && w.chance(w.cfg.RandomDefects):
		w.randomDefect(h, s)
	case w.cfg.ByHand > 0 && w.chance(w.cfg.ByHand):
		w.switchByHand(s, h)
	case w.disk != nil && w.chance(diskFaults):
		w.disk.Fault(w.disk.Members[w.rng.IntN(len(w.disk.Members))])
	case len(w.databases) > 0 && w.chance(roleFaultShare):
		w.roleFault()
	case mayPauseSeveral && w.chance(togetherFaults):
		w.pauseSome()
	case hasEvents && w.chance(w.cfg.Events):
		w.eventFault(h, s)
	case w.cfg.Shortages > 0 && w.chance(w.cfg.Shortages):
		w.shortage(h, s)
	case w.cfg.HandOvers > 0 && w.chance(w.cfg.HandOvers):
		h.mute()
	case w.cfg.Blackouts > 0 && w.chance(w.cfg.Blackouts):
		w.blackout(h, s)
	default:
		w.commonFault(h, s)
	}
}

// byPeople is the first percentile of commonFault for what only people do: a clean restart of rgmanager, an update of
// the configuration, or a request. Config.Calm leaves these out.
const byPeople = 78

// commonFault is one of the faults that every run has. The numbers are percentiles.
func (w *world) commonFault(h *host, s *service) {
	n := w.rng.IntN(100)
	if w.cfg.Calm && n >= byPeople {
		n = w.rng.IntN(byPeople)
	}
	switch {
	case n < 10:
		h.crash()
	case n < 22:
		h.pause()
	case n < 30:
		w.split()
	case n < 46:
		w.breakPart(s)
	case n < 52:
		h.breakAgents(h.startFailsUntil, s, 30*time.Second, "%s cannot be started on %s for a while")
	case n < 54:
		h.breakAgents(h.stopFailsUntil, s, 15*time.Second, "%s cannot be stopped on %s for a while")
	case n < 60:
		h.breakAgents(h.slowUntil, s, 20*time.Second, "agents of %s on %s are slow for a while")
	case n < 66:
		w.breakFencing()
	case n < 82:
		w.daemonFault(h, n)
	case n < 84:
		w.update()
	default:
		w.randomUserRequest(h, s)
	}
}

// note writes a line about a fault of the host.
func (h *host) note(format string, args ...any) {
	h.w.line(h.id, platform.LevelInfo, format, args...)
}

func (h *host) crash() {
	if h.poweredOn {
		h.off("it crashed")
		h.bootLater()
	}
}

func (h *host) pause() {
	if h.poweredOn && !h.w.sim.Frozen(h.id) {
		h.note("%s is frozen", h.name)
		h.freeze()
		h.thawIn(h.w.between(200*time.Millisecond, 40*time.Second))
	}
}

// breakPart makes something of a service end by itself.
func (w *world) breakPart(s *service) {
	h := w.host(s.node)
	if h == nil || len(s.checked) == 0 {
		return
	}
	part := s.checked[w.rng.IntN(len(s.checked))]
	h.note("%s of %s fails", part, s.name)
	h.set(s.name+"/"+part, broken)
	if p := h.rgmanager; p != nil {
		w.sim.After(w.upTo(10*time.Second), func() {
			h.run(func() {
				if !p.dead {
					p.Step(executor.Check{Service: s.name})
				}
			})
		})
	}
}

// breakAgents makes the agents of a service misbehave for up to d. format gets the names of
// the service and the host.
func (h *host) breakAgents(until map[string]time.Duration, s *service, d time.Duration, format string) {
	if w := h.w; h.poweredOn {
		h.note(format, s.name, h.name)
		until[s.name] = w.sim.Now() + w.noteFaultDuration(w.upTo(d))
	}
}

func (w *world) breakFencing() {
	w.line(0, platform.LevelInfo, "fencing fails for a while")
	if w.fences != nil {
		w.fences.fail(w.upTo(2 * time.Minute))
		return
	}
	w.fencingFailsUntil = w.sim.Now() + w.upTo(30*time.Second)
}

// daemonFault ends one daemon of a host, unless the host is frozen. percentile is the number that commonFault has
// drawn, from 66 to 81.
func (w *world) daemonFault(h *host, percentile int) {
	switch {
	case w.sim.Frozen(h.id):
		return
	case percentile < 70:
		if h.poweredOn && h.engineUp {
			h.loseEngine()
		}
	case percentile < 72 && w.fences != nil:
		h.killFenced()
	case percentile < byPeople:
		h.killRgmanager()
	default:
		h.restartRgmanager()
	}
}

// killFenced kills the host's fenced, if it runs, and starts another one a little later.
func (h *host) killFenced() {
	w, d := h.w, h.fenced
	if d == nil {
		return
	}
	h.note("fenced of %s is killed", h.name)
	d.end()
	w.sim.Kill(d.engine)
	h.After(w.between(200*time.Millisecond, 5*time.Second), h.startFenced)
}

// killRgmanager kills the host's rgmanager, if it runs, and starts another one a little later.
func (h *host) killRgmanager() {
	if h.rgmanager == nil {
		return
	}
	w, life := h.w, h.bootCount
	h.note("rgmanager of %s is killed", h.name)
	h.rgmanager.kill()
	w.sim.After(w.between(200*time.Millisecond, 5*time.Second), func() { h.startRgmanager(life) })
}

// restartRgmanager shuts the host's rgmanager down cleanly, if it runs. Its End starts the next one.
func (h *host) restartRgmanager() {
	if h.rgmanager == nil {
		return
	}
	keep := h.w.chance(50)
	h.note("rgmanager of %s is restarted, services kept: %v", h.name, keep)
	h.rgmanager.Step(executor.Shutdown{Keep: keep})
}

// mute keeps fenced and rgmanager of the host from hearing each other for a while. Afterwards rgmanager gets only
// fenced's latest view. Sometimes fenced is also stopped meanwhile, and cannot ask rgmanager to hand its services
// over.
func (h *host) mute() {
	w, d := h.w, h.fenced
	if d == nil || w.sim.Frozen(h.id) {
		return
	}
	if h.muted() {
		return
	}
	span := w.noteFaultDuration(w.upTo(45 * time.Second)) // fenced gives up after 30 s
	w.count("muted daemons")
	h.note("fenced and rgmanager of %s do not hear each other for %v", h.name, span.Round(time.Millisecond))
	h.mutedUntil = w.sim.Now() + span
	w.sim.After(span, func() { h.run(func() { h.fenced.notifyRgmanager() }) })
	if w.chance(30) {
		w.count("hand-overs")
		h.note("fenced of %s is stopped", h.name)
		w.fences.toldToLeave[d.Self()] = true
		for _, s := range w.services {
			s.forgetIfStopped(h) // A clean leave also settles what ran in the node's earlier boots.
		}
		d.Terminate()
	}
}

func (h *host) muted() bool { return h.w.sim.Now() < h.mutedUntil }

// newestVersion draws the newest version of its protocol that a starting daemon knows: oldest, or 0 for that of this
// release. With Config.Releases a few know only the oldest, so that the cluster often changes over, and back.
func (w *world) newestVersion(daemon string, oldest uint8) uint8 {
	if !w.cfg.Releases {
		return 0
	}
	if w.chance(70) {
		w.count("newer " + daemon)
		return 0
	}
	w.count("older " + daemon)
	return oldest
}

// shortage makes agents on a host unable to act or to tell a resource's state, for a while. It affects all resources
// (no processes left) or a single one. It then has rgmanager check all services.
func (w *world) shortage(h *host, s *service) {
	if !h.poweredOn {
		return
	}
	key, what := "", h.name+" has no processes left"
	if len(s.checked) > 0 && w.chance(50) {
		part := s.checked[w.rng.IntN(len(s.checked))]
		key, what = s.name+"/"+part, "nobody knows about "+part+" on "+h.name
	}
	d := w.between(100*time.Millisecond, 50*time.Second)
	w.line(h.id, platform.LevelInfo, "%s for %v", what, d.Round(time.Millisecond))
	h.shortageUntil[key] = w.sim.Now() + w.noteFaultDuration(d)
	p := h.rgmanager
	if p == nil {
		return
	}
	h.run(func() {
		for _, s := range w.services {
			if !p.dead {
				p.Step(executor.Check{Service: s.name})
			}
		}
	})
}

// togetherFaults is the percentage of faults that pause several nodes at once, with Config.Together.
const togetherFaults = 8

// pauseSome freezes several nodes, or all, at the same moment, as their common hypervisor might. Around that time the
// network may split, and a node that is not frozen may crash.
func (w *world) pauseSome() {
	w.count("pauses")
	shuffled := w.rng.Perm(len(w.hosts))
	count := 2 + w.rng.IntN(len(shuffled)-1)
	longest := w.between(200*time.Millisecond, 40*time.Second)
	if w.chance(40) { // The network splits before the pause, during it, or as the nodes resume.
		w.sim.After(w.noteFaultDuration(w.upTo(longest+longest/4)), w.splitUnlessOver)
		if w.chance(50) {
			w.split()
		}
	}
	delay := w.noteFaultDuration(w.upTo(3 * time.Second))
	sameDuration := w.chance(50)
	w.sim.After(delay, func() {
		if w.faultsOver {
			return
		}
		for _, i := range shuffled[:count] {
			h := w.hosts[i]
			d := longest
			if !sameDuration {
				d = w.between(200*time.Millisecond, longest)
			}
			if h.poweredOn && !w.sim.Frozen(h.id) {
				w.line(h.id, platform.LevelInfo, "%s is frozen, at the same time as others", h.name)
				h.freeze()
				h.thawIn(d)
			}
		}
	})
	if count < len(shuffled) && w.chance(30) {
		h := w.hosts[shuffled[count]]
		w.sim.After(w.noteFaultDuration(delay+w.upTo(longest)), func() {
			if !w.faultsOver {
				h.crash()
			}
		})
	}
}

// split cuts the network in two for a while.
func (w *world) split() {
	k := 1 + w.rng.IntN(max(len(w.hosts)-1, 1))
	var part []cluster.NodeID
	for _, i := range w.rng.Perm(len(w.hosts))[:k] {
		part = append(part, w.hosts[i].id)
	}
	slices.Sort(part)
	w.line(0, platform.LevelInfo, "the network splits: %v on one side", part)
	w.noteSplit(part)
	w.partitioned = true
	w.sim.Partition(part)
	w.sim.After(w.noteFaultDuration(w.between(time.Second, 40*time.Second)), func() {
		w.line(0, platform.LevelInfo, "the network is whole again")
		w.partitioned, w.healedAt = false, w.sim.Now()
		w.sim.Heal()
	})
}

func (w *world) splitUnlessOver() {
	if !w.faultsOver {
		w.split()
	}
}

// update gives all nodes the next configuration, one after the other.
func (w *world) update() {
	if w.appliedUpdates >= len(w.cfg.Updates) {
		return
	}
	conf := w.cfg.Updates[w.appliedUpdates]
	w.appliedUpdates++
	w.loadServices(conf)
	w.line(0, platform.LevelInfo, "configuration %d", conf.Version)
	for _, h := range w.hosts {
		p := h.rgmanager
		w.sim.After(w.upTo(3*time.Second), func() {
			h.run(func() {
				if p != nil && !p.dead {
					p.Reload()
				}
			})
		})
	}
}

// randomUserRequest sends a random request of an administrator about a service.
func (w *world) randomUserRequest(h *host, s *service) {
	// A service with keepOnAdd is a plain virtual machine, which can be migrated.
	if s.keepOnAdd && w.chance(40) {
		w.migrateByHand(s)
		return
	}
	if w.chance(10) {
		w.randomMaintenance(h)
		return
	}
	actions := []string{
		"relocate", "restart", "disable", "enable", "stop", "freeze", "unfreeze", "lock", "unlock",
		"migrate", "convalesce",
	}
	action := actions[w.rng.IntN(len(actions))]
	o := state.Options{Lenient: true} // as clusvcadm asks
	if w.chance(50) {
		o.Node = w.anyHost().id
	}
	if action == "disable" && w.failed(s) {
		return // the person would have to look after what may still run
	}
	// After the repair, the administrator enables such a service again (see needsEnabling).
	s.userStop = s.userStop || action == "stop"
	switch action {
	case "lock":
		w.sendRequest(h, state.Lock{})
	case "unlock":
		w.sendRequest(h, state.Unlock{})
	default:
		w.sendRequest(h, state.NewServiceRequest(action, s.name, o))
	}
}

// randomMaintenance puts a node on standby, begins maintenance mode, or ends one of the two.
func (w *world) randomMaintenance(h *host) {
	pick := w.rng.IntN(5)
	node := w.anyHost().id
	var ev fencing.SetMaintenance
	switch pick {
	case 0, 1:
		w.sendRequest(h, state.Standby{Node: node})
		return
	case 2:
		w.sendRequest(h, state.EndStandby{Node: node})
		return
	case 3:
		ev.Until = time.Unix(h.now().Add(w.noteFaultDuration(time.Duration(1+w.rng.IntN(300))*time.Second)).Unix(), 0)
		w.sendRequest(h, state.BeginMaintenance{Until: ev.Until.Unix()})
	default:
		w.sendRequest(h, state.EndMaintenance{})
	}
	// fenced has to know of maintenance mode, too. An event without a time ends the mode.
	if d := h.fenced; d.running() {
		d.Step(ev)
	}
}

// migrateByHand moves a guest without rgmanager. The cluster is healthy then, and stays so until rgmanager
// notices.
func (w *world) migrateByHand(s *service) {
	h := w.host(s.node)
	to := w.anyHost()
	if h == nil || to == h {
		return
	}
	if w.partitioned || w.diskTroubled() {
		return
	}
	for _, o := range w.hosts {
		r, ok := w.ringOf(o)
		if !ok || len(r.members) != len(w.hosts) {
			return
		}
		if o.beingFenced || !o.rgmanager.Core().Ready() {
			return
		}
	}
	st := h.rgmanager.Core().Status() // ringOf has shown that every host has an rgmanager.
	if slices.ContainsFunc(st.Nodes, func(n executor.NodeStatus) bool { return n.Leaving }) {
		return // An rgmanager that is leaving would not find the guest on its node.
	}
	for _, x := range st.Services {
		startedHere := x.State == api.ServiceStarted && x.Owner == h.id
		supervised := startedHere && x.Flags&api.FlagFrozen == 0
		if x.Name == s.name && !supervised {
			return // rgmanager does not check this service here, so it would not notice the move.
		}
	}
	w.line(0, platform.LevelInfo, "somebody moves %s from %s to %s by hand", s.name, h.name, to.name)
	h.migrated(s, to.name)
	w.noFaultsUntil = w.sim.Now() + w.noteFaultDuration(20*time.Second)
	w.checkUntilMoveNoticed(h, s)
}

// checkUntilMoveNoticed has the rgmanager of h check a guest that was moved away from h. Regular checks of healthy
// services are not simulated, so it repeats the check until rgmanager has noticed.
func (w *world) checkUntilMoveNoticed(h *host, s *service) {
	p := h.rgmanager
	startedHere := func(x api.Service) bool {
		return x.Name == s.name && x.State == api.ServiceStarted && x.Owner == h.id
	}
	var check func()
	check = func() {
		h.run(func() {
			if p.dead {
				return
			}
			p.Step(executor.Check{Service: s.name})
			guestIsGone := h.parts[s.name+"/"+s.parts[0]] == down // The first part is the virtual machine itself.
			if guestIsGone && slices.ContainsFunc(p.Core().Status().Services, startedHere) {
				w.sim.After(vmCheckInterval, check)
			}
		})
	}
	w.sim.After(w.upTo(2*time.Second), check)
}

// vmCheckInterval is when a guest that is not where it was is checked again: the
// interval of vm's status.
const vmCheckInterval = 30 * time.Second

// failed reports whether any node considers the service failed.
func (w *world) failed(s *service) bool {
	for _, h := range w.hosts {
		if h.rgmanager == nil {
			continue
		}
		for _, x := range h.rgmanager.Core().Status().Services {
			failing := []api.ServiceState{api.ServiceFailed, api.ServiceRecoverable, api.ServiceStopping}
			if x.Name == s.name && slices.Contains(failing, x.State) {
				return true
			}
		}
	}
	return false
}

// sendRequest submits an administrator's request on a host, unless no rgmanager can take it there. It also tells the
// checker which services a person has frozen, disabled or put under maintenance, because less is expected of those.
func (w *world) sendRequest(h *host, r state.Request) {
	if p := h.rgmanager; p != nil && !w.sim.Frozen(h.id) {
		subject := ""
		if about, ok := r.(state.ServiceRequest); ok {
			subject, _ = about.Subject()
		}
		for _, s := range w.services {
			switch r.(type) {
			case state.Freeze:
				s.leftToPeople = s.leftToPeople || s.name == subject
			case state.Disable:
				s.userDisable = s.userDisable || s.name == subject
			case state.BeginMaintenance:
				s.leftToPeople = true
			}
		}
		w.disturbedAt = w.sim.Now()
		w.line(h.id, platform.LevelInfo, "somebody on %s asks to %s %s", h.name, r, subject)
		p.Submit(r, w.recordRequest(p, r))
	}
}

// repair ends all faults. In four rounds, a minute apart, an administrator then undoes earlier requests: maintenance
// mode, locks, standby, and frozen or disabled services.
func (w *world) repair() {
	w.faultsOver = true
	w.line(0, platform.LevelInfo, "all faults end")
	w.partitioned, w.healedAt = false, w.sim.Now()
	w.sim.Heal()
	w.fencingFailsUntil = 0
	if w.fences != nil {
		w.fences.repair()
	}
	if w.disk != nil {
		w.disk.Repair()
	}
	for _, h := range w.hosts {
		h.diskFailsUntil = 0
		if h.poweredOn {
			h.thaw()
			if !h.engineUp {
				h.restartEngine()
			}
			clear(h.startFailsUntil)
			clear(h.shortageUntil)
			clear(h.stopFailsUntil)
			clear(h.slowUntil)
		}
	}
	w.sim.After(checkDecisionsAfter, w.check.checkDecisions)
	for round := range 4 {
		w.sim.After(time.Duration(round)*time.Minute+90*time.Second, func() { w.administer(round) })
	}
}

// administer is one visit of the administrator after the repair. The rounds count from 0.
func (w *world) administer(round int) {
	if w.fences != nil && round > 0 {
		w.fences.restartCutOffNodes()
	}
	i := slices.IndexFunc(w.hosts, func(h *host) bool { return h.rgmanager != nil && h.rgmanager.Core().Ready() })
	if i < 0 {
		return
	}
	if w.appliedUpdates > 0 {
		for _, h := range w.hosts {
			if h.rgmanager != nil {
				h.rgmanager.Reload()
			}
		}
	}
	w.undoRequests(w.hosts[i], round)
}

// undoRequests asks the rgmanager of h to take back whatever people have ordered, as far as its status shows that.
func (w *world) undoRequests(h *host, round int) {
	// Maintenance mode ends in the last round but one, so that the last round can repair what shows only then.
	const endMaintenanceRound = 2
	st := h.rgmanager.Core().Status()
	if st.MaintenanceUntil != 0 && round == endMaintenanceRound {
		w.sendRequest(h, state.EndMaintenance{})
	}
	if st.Locked {
		w.sendRequest(h, state.Unlock{})
	}
	for _, n := range st.Nodes {
		if n.Standby {
			w.sendRequest(h, state.EndStandby{Node: n.ID})
		}
	}
	for _, x := range st.Services {
		if x.Flags&api.FlagFrozen != 0 {
			w.sendRequest(h, state.Unfreeze{Service: x.Name})
		}
		if x.Flags&api.FlagPartial != 0 {
			w.sendRequest(h, state.Convalesce{Service: x.Name})
		}
		if w.needsEnabling(x, round) {
			w.sendRequest(h, state.Enable{Service: x.Name, ByDomain: true, Lenient: true})
		}
	}
}

// needsEnabling reports whether a person must enable a service in a round of repair. After the first round, that
// includes one that a person or an event script may have stopped. Any other must start without help.
func (w *world) needsEnabling(x api.Service, round int) bool {
	s := w.service(x.Name)
	if s == nil || !s.autostart {
		return false
	}
	if x.State == api.ServiceDisabled {
		return true
	}
	stoppedOnPurpose := s.userStop || w.cfg.Conf.RM.CentralProcessing
	return round > 0 && x.State == api.ServiceStopped && stoppedOnPurpose
}
