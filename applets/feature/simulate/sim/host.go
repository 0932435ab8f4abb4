package sim

import (
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// host is the true state of a simulated machine: its power, its daemons, its resources and its injected faults. Its
// times count from the start of the simulation.
//
// bootCount rises at each power-on and at each power-off. A timer remembers it (often as "life"), and does nothing if
// it has changed. A frozen host is a paused virtual machine: its work waits in backlog until it is thawed. The engine
// is the stand-in for corosync. A part is one resource of a service, with the key "service/type:name".
//
// There are two special kinds of run. A story (w.story) is a short run of z/VM guests with many faults in a row, after
// which an operator starts the guests that are off. With w.diskOnly, the nodes run only qdiskd.
type host struct {
	w               *world
	id              cluster.NodeID
	name            string
	site            *site // nil in runs without sites
	poweredOn       bool
	bootCount       int
	engineUp        bool
	domain          []cluster.NodeID // what the engine keeps for the next fence daemon
	rgmanager       *rgmanagerProcess
	savedServices   []api.SavedService
	idle            bool               // its rgmanager has ended with all services stopped
	rgmanagerOff    bool               // nobody starts its rgmanager
	savedSettings   []state.Setting    // on its disk
	savedClock      cluster.SavedClock // saved together with savedSettings
	clockError      time.Duration      // by how much its time of day is ahead
	clockGain       time.Duration      // by how much its monotonic clock has run ahead
	diskFailsUntil  time.Duration      // until then, settings about replicated data cannot be saved
	lacks           []api.Shortfall    // what its check of readiness finds
	replicas        []*replica
	parts           map[string]condition
	brokenParts     int                      // how many of parts are broken
	seenRunning     bool                     // what running returned at the last call of world.observe
	leftovers       map[string]bool          // the parts that run although their stop has returned 0
	starts          map[string]int           // how often each part was started since its service came here
	changedAt       map[string]time.Duration // when the last action of each part began, apart from checks
	resets          []time.Duration          // when it went down by itself
	backlog         []func()                 // what waits while it is frozen
	paused          bool                     // it was frozen since its rgmanager last asked
	offRing         uint64                   // the ring as of which offNow is known; 0 for none
	offNow          bool                     // the stand-in for fenced has fenced it since its last boot
	startFailsUntil map[string]time.Duration
	stopFailsUntil  map[string]time.Duration
	slowUntil       map[string]time.Duration // agents hang until then
	// shortageUntil is when the agents of a resource work again. Until then they find nothing and do nothing. The
	// key "" stands for all resources.
	shortageUntil         map[string]time.Duration
	offSince, frozenSince time.Duration
	thawedAt              time.Duration
	engineStartedAt       time.Duration
	mutedUntil            time.Duration // its fenced and rgmanager do not hear each other
	stoppedUntil          time.Duration // nobody starts its fenced
	beingFenced           bool          // the stand-in for fenced is about to switch it off
	fenced                *fencedProcess
	qdiskd                *qdiskdProcess
	guest                 string // of z/VM, "" if it is none
	watched               bool   // z/VM reports its failures
	reportedFailed        bool   // z/VM has reported a failure condition of it, at any time
	fencedOff             bool   // switched off by fencing, and not on since
	halted                bool   // it stays off, and its daemons too, until somebody boots it
	unplugged             bool   // nothing can boot it
	systemLost            bool   // its z/VM system has failed for good
	lparOff               bool   // the HMC shows the LPAR of that system as deactivated
	usesDLM               bool   // it has lock spaces
	joinedOthers          bool   // was a member together with another node since the story began
	wronglyAckedBoot      int    // the bootCount at which a person wrongly acknowledged it as off
}

// runsBoot reports whether the host is on, and has not been off since its bootCount was count.
func (h *host) runsBoot(count int) bool { return h.poweredOn && h.bootCount == count }

// boot switches a machine on. A z/VM guest that is logged off is logged on at the simulated hypervisor instead.
func (h *host) boot() {
	if h.systemLost {
		return
	}
	f := h.w.fences
	isGuest := f != nil && f.hv != nil && h.guest != ""
	if isGuest && f.hv.State(h.guest) != zvmsim.On {
		f.hv.Do(zvmsim.LogOn{Guest: h.guest}) // The hypervisor reports the logon to guestChanged, which does the rest.
		return
	}
	h.powerOn()
}

// powerOn begins a new boot: the host forgets its resources and most faults, and starts its engine.
func (h *host) powerOn() {
	if h.poweredOn || h.unplugged {
		return
	}
	h.fencedOff, h.halted = false, false
	h.w.line(h.id, platform.LevelInfo, "%s boots", h.name)
	h.recordSpan("off", h.offSince)
	h.poweredOn, h.offNow, h.offRing = true, false, 0
	if h.w.story == nil && h.w.clockRNG.IntN(4) == 0 { // One boot in four gives the clock a new error.
		h.setClock()
	}
	h.bootCount++
	h.parts, h.brokenParts = map[string]condition{}, 0
	h.leftovers, h.starts, h.changedAt = map[string]bool{}, map[string]int{}, map[string]time.Duration{}
	h.startFailsUntil = map[string]time.Duration{}
	h.stopFailsUntil = map[string]time.Duration{}
	h.slowUntil = map[string]time.Duration{}
	h.shortageUntil = map[string]time.Duration{}
	h.savedServices, h.backlog, h.paused, h.idle = nil, nil, false, false
	for _, s := range h.w.services {
		// rgmanager stops most services when it starts, which shows that they do not run here. It does not stop a
		// plain virtual machine, so for that the boot itself is the proof.
		if s.keepOnAdd {
			delete(s.mayRunOn, h.id)
		}
	}
	if h.w.diskOnly {
		h.w.sim.Thaw(h.id)
	}
	if s := h.w.story; s != nil {
		h.w.sim.Thaw(h.id)
		h.After(s.bootTime(h), func() { h.startEngine(0, time.Second) })
		return
	}
	h.startEngine(500*time.Millisecond, 2*time.Second)
}

// startEngine starts the cluster engine, and then the daemons. rgmanager starts after a delay between least and
// most.
func (h *host) startEngine(least, most time.Duration) {
	if !h.poweredOn || h.engineUp {
		return
	}
	h.w.sim.Start(h.id)
	h.engineUp, h.engineStartedAt, h.domain = true, h.w.elapsed(), nil
	if h.w.diskOnly {
		h.After(0, h.startDisk)
		return
	}
	// others is the longest delay before fenced and qdiskd start.
	others := 300 * time.Millisecond
	if h.w.story != nil {
		others = time.Second
	}
	if h.w.fences != nil {
		h.After(h.w.upTo(others), h.startFenced)
	}
	if h.w.disk != nil {
		h.After(h.w.upTo(others), h.startDisk)
	}
	life := h.bootCount
	h.w.sim.After(h.w.between(least, most), func() { h.startRgmanager(life) })
}

// off switches a machine off, at once.
func (h *host) off(why string) {
	if !h.poweredOn {
		return
	}
	h.w.line(h.id, platform.LevelInfo, "%s is off: %s", h.name, why)
	h.w.replicateData()
	for _, r := range h.replicas {
		r.promoted, r.relapsed = false, false
	}
	h.poweredOn, h.engineUp = false, false
	h.bootCount++
	h.offSince = h.w.elapsed()
	if h.w.sim.Frozen(h.id) {
		h.recordSpan("frozen", h.frozenSince)
	}
	h.backlog = nil
	if h.rgmanager != nil {
		h.rgmanager.end()
	}
	if h.fenced != nil {
		h.fenced.end()
	}
	h.qdiskd.end()
	h.w.sim.Crash(h.id)
	clear(h.parts)
	h.brokenParts = 0
	h.w.observe()
}

// bootLater boots a machine again after a while, unless the run is manual, in which nothing restarts by itself. In a
// story, the machine comes back only if z/VM still has it logged on; otherwise an operator is needed.
func (h *host) bootLater() {
	if h.w.manual {
		return
	}
	life := h.bootCount
	if h.w.story != nil {
		h.w.sim.After(h.w.upTo(rebootTime), func() {
			if h.bootCount == life && h.w.fences.hv.State(h.guest) == zvmsim.On {
				h.powerOn()
			}
		})
		return
	}
	h.w.sim.After(h.w.between(20*time.Second, 60*time.Second), func() {
		if h.bootCount == life && !h.halted {
			h.boot()
		}
	})
}

// rebootTime is the longest time from a reboot to the kernel's start. Our choice.
const rebootTime = 5 * time.Second

// run does something on the machine now, or when it is thawed.
func (h *host) run(do func()) {
	if h.poweredOn && h.w.sim.Frozen(h.id) {
		h.backlog = append(h.backlog, do)
		return
	}
	do()
}

// thawIn thaws the host after d, unless it reboots first.
func (h *host) thawIn(d time.Duration) {
	life := h.bootCount
	h.w.sim.After(d, func() {
		if h.bootCount == life {
			h.thaw()
		}
	})
}

// loseEngine ends the cluster engine of a machine that stays on.
func (h *host) loseEngine() {
	w := h.w
	if !h.engineRuns() {
		return
	}
	w.line(h.id, platform.LevelInfo, "the cluster engine of %s ends", h.name)
	h.engineUp = false
	w.sim.Lose(h.id)
	h.engineEnded()
}

// engineEnded lets the machine run on without its engine. The engine is restarted, though not in every story.
func (h *host) engineEnded() {
	h.qdiskd.end()
	if h.w.story != nil && h.w.chance(50) {
		return
	}
	life := h.bootCount
	h.w.sim.After(h.w.between(5*time.Second, 30*time.Second), func() {
		if h.bootCount == life && !h.engineUp {
			h.restartEngine()
		}
	})
}

func (h *host) freeze() {
	h.w.replicateData()
	h.frozenSince = h.w.elapsed()
	h.w.sim.Freeze(h.id)
	h.paused = true
	h.w.observe()
}

// thaw resumes a frozen host and runs its backlog. If its watchdog has expired meanwhile, the host is reset instead.
func (h *host) thaw() {
	h.resetIfExpired()
	if !h.w.sim.Frozen(h.id) {
		return
	}
	h.w.line(h.id, platform.LevelInfo, "%s resumes", h.name)
	h.recordSpan("frozen", h.frozenSince)
	h.thawedAt = h.w.elapsed()
	h.w.sim.Thaw(h.id)
	late := h.backlog
	h.backlog = nil
	for _, do := range late {
		do()
	}
	h.w.observe()
}

func (h *host) restartEngine() {
	h.w.line(h.id, platform.LevelInfo, "the cluster engine of %s starts", h.name)
	h.startEngine(time.Second, 3*time.Second)
}

// recordSpan adds to the trace that the host has been in a state, such as "off", from a time until now.
func (h *host) recordSpan(what string, from time.Duration) {
	if h.w.cfg.Trace && h.w.elapsed() > from {
		h.w.res.Spans = append(h.w.res.Spans, Span{h.id, what, from, h.w.elapsed()})
	}
}

// After calls do after d, unless the host reboots first. While the host is frozen, the call waits. It implements
// vmsim.Machine.
func (h *host) After(d time.Duration, do func()) {
	life := h.bootCount
	h.w.sim.After(d, func() {
		switch {
		case h.bootCount != life || !h.poweredOn:
			return
		case h.w.sim.Frozen(h.id): // The call waits for the thaw, so the boot must be checked again then.
			h.run(func() {
				if h.bootCount == life && h.poweredOn {
					do()
				}
			})
		default:
			do()
		}
	})
}
