package sim

import (
	"context"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/feature/simulate/vmsim"
	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform"
)

// This file runs the real fenced on each simulated host, and checks what it does against the true state of the
// machines. The main rule: fenced never reports a node as off ("calls it off") while the boot that it means still
// runs.
//
// A victim is a node that must be fenced. An attempt is one run of its fence methods. An order is a request to a fence
// device to switch the victim off, and a permit is fenced's consent to one order. A proof is a test that a node can be
// fenced. A cluster.Member is one process of fenced, so a restarted daemon is another member.
//
// A probe only asks for the power of a node that may be healthy. An early attempt is against a node that is still a
// member, because its hypervisor has reported a failure. A story is a short run with many faults in a row; w.story is
// nil in other runs. w.violation records a broken rule under the rule's name.

// fenceWorld runs the real fencing code: fenced on every host, the methods of the configuration, and the core of
// fence_zvmip on simulated z/VM systems. Devices of other kinds are assumed to work most of the time.
type fenceWorld struct {
	w  *world
	hv *vmsim.Hypervisor // nil if no node has a device of z/VM
	// bootOf is the host's bootCount at which each process of fenced started. newest is each host's latest
	// process.
	bootOf map[cluster.Member]int
	newest map[cluster.NodeID]uint32
	// lastMemberAt is when a node was last called a member of the fence domain.
	lastMemberAt map[cluster.NodeID]time.Duration
	// wasMember has the processes that some node counted as members, so services may have run beside them.
	// toldToLeave has those that were told to leave the domain.
	wasMember, toldToLeave map[cluster.Member]bool
	attempts               []*attempt
	// orders are those that went out to a fence device. calledOff records each time that a fenced has reported a
	// victim as off. A deed names the process that has acted, and its victim.
	orders, calledOff []deed
	// decisions are what fenced has on the disk of each host.
	decisions map[cluster.NodeID]fencing.MaintenanceDecision
	// lastAttemptAt is when the last attempt to fence began. lastFaultAt is the time of the last fault that excuses a
	// fence race without a survivor (see checkRaceSurvivor). For a fault that lasts, it is the end, and may lie ahead.
	lastAttemptAt, lastFaultAt time.Duration
	// ledgers are what the agents have in /run, for each boot of a host.
	ledgers map[boot]*agentproto.Ledger
	// logons are what fenced has there.
	logons map[boot]fencing.OwedLogons
}

// boot is a host between two losses of power.
type boot struct {
	node  cluster.NodeID
	count int
}

// ledgerOf returns the open power requests that the agents of a host know of.
func (f *fenceWorld) ledgerOf(h *host) *agentproto.Ledger {
	key := boot{h.id, h.bootCount}
	if f.ledgers[key] == nil {
		f.ledgers[key] = &agentproto.Ledger{Now: f.w.now}
	}
	return f.ledgers[key]
}

// attempt is an attempt to fence a host, or only to ask whether it is off (StatusOnly).
type attempt struct {
	fencing.Fence
	d         *fencedProcess
	victim    *host
	ended     bool
	ordered   bool // An order has gone out.
	startedAt time.Duration
}

// fencedProcess is a simulated process of fenced, and implements its World.
type fencedProcess struct {
	*fenced.Daemon
	h      *host
	engine cluster.Engine
	dead   bool
	// restarting is true if systemd ends the process only to start the next one.
	restarting bool
	// override is true while fenced asks for a manual acknowledgement of its victims.
	override bool
	// stopped are the members that this process saw leave the group cleanly.
	stopped map[cluster.Member]bool
	// reported is what fenced last said of each node, since it last took over the state of others.
	reported map[cluster.NodeID]reportedNode
	// selfWasMember is true if those reports had its own node as a member.
	selfWasMember bool
	// transfers is how often it had taken over the state of others, as of those reports.
	transfers uint64
	// Its subscription to the events of z/VM loses events until deafUntil, and holds them back until lateUntil.
	deafUntil, lateUntil time.Duration
	// silences counts the calls of noticeSilence. Only the reports of the newest one are repeated.
	silences int
	// silentFor is what the last of those reports have said.
	silentFor map[cluster.NodeID]time.Duration
	// memberSince is when each other node has joined the ring, and memberBoot its bootCount then.
	memberSince map[cluster.NodeID]time.Duration
	memberBoot  map[cluster.NodeID]int
	// witnessed are the orders that a master in its ring has sent, since it last took over the state of others.
	witnessed []deed
}

// reportedNode is what a daemon last said of a node.
type reportedNode struct {
	api.FenceNode
	// bootCount is the boot of the host that must have ended before the node may be called off. It is 0 if no
	// particular boot is meant.
	bootCount int
}

// zvmDevice returns the agent of a device and what it reads. simulated says that it is
// one of ours for z/VM, and that cluster.conf names the systems and the guest.
func zvmDevice(c *config.Config, d config.Device) (agent string, in vmsim.Input, simulated bool) {
	fd := c.FenceDevice(d.Name)
	if fd == nil {
		return "", in, false
	}
	in = input(fd.Agent, string(config.FenceArgs(d, *fd, "")))
	return fd.Agent, in, isZVM(fd.Agent) && in.Complete()
}

func isZVM(agent string) bool {
	name := agent[strings.LastIndexByte(agent, '/')+1:]
	return name == zvm.IP || name == zvm.IUCV
}

// input is what an agent reads, with its defaults.
func input(agent, stdin string) vmsim.Input {
	in := vmsim.ReadInput(stdin)
	if len(in.Members) == 0 && strings.HasSuffix(agent, zvm.IUCV) {
		in.Members = []string{zvm.ServerGuest}
	}
	in.Port = strings.ToUpper(in.Port)
	return in
}

// Assumptions says in one line each how nodes are fenced in a simulation of a
// configuration, and what of it is not simulated.
func Assumptions(c *config.Config) (out []string) {
	var onZVM, systems, modelled, assumed, none []string
	layout, err := layoutZVM(c, guestsOnFirst)
	if err != nil {
		why, _, _ := strings.Cut(err.Error(), "\n")
		out = append(out, "z/VM is left out: "+why)
	}
	add := func(list *[]string, x string) {
		if !slices.Contains(*list, x) {
			*list = append(*list, x)
		}
	}
	for _, n := range c.Nodes {
		if len(n.Methods) == 0 {
			none = append(none, n.Name)
		}
		for _, m := range n.Methods {
			for _, d := range m.Devices {
				if agent, in, simulated := zvmDevice(c, d); simulated && err == nil {
					add(&onZVM, n.Name)
					for _, s := range in.Members {
						add(&systems, s)
					}
				} else if base := path.Base(agent); base == config.AgentHostLPAR {
					add(&modelled, d.Name+" ("+agent+")")
				} else if base != config.AgentQdisk {
					add(&assumed, d.Name+" ("+agent+")")
				}
			}
		}
	}
	if len(onZVM) > 0 {
		out = append(out,
			fmt.Sprintf("%s: fenced by the code of the z/VM agents, at simulated systems %s",
				strings.Join(onZVM, ", "), strings.Join(systems, ", ")))
	}
	if len(layout.watched) > 0 {
		out = append(out, "z/VM reports logoffs and panics, sometimes late or wrongly; "+
			"heirs take services over before the token timeout")
	}
	out = append(out, agentAssumptions(c)...)
	if len(modelled) > 0 {
		out = append(out, "assumed of "+strings.Join(modelled, ", ")+
			": succeeds when its manual page says so, and fails for a while at random")
	}
	if len(assumed) > 0 {
		out = append(out,
			fmt.Sprintf("assumed of %s: switches its node off within 8 s, and fails for a while at random",
				strings.Join(assumed, ", ")))
	}
	if len(none) > 0 {
		out = append(out,
			fmt.Sprintf("%s: no fence method; services of it wait until it comes back", strings.Join(none, ", ")))
	}
	if rm := c.Doc.Root.Child("rm"); hasElement(rm, "promote") {
		out = append(out,
			"replicated data is a model; an administrator names the first primary, and never accepts a loss")
	}
	return append(append(out, diskAssumptions(c)...), "long times in which nothing changes are skipped")
}

// agentAssumptions says which agents do not speed up a failover, or may not on the real nodes.
func agentAssumptions(c *config.Config) []string {
	out := method.OptInHints(c, nil)
	for _, d := range c.FenceDevices {
		if strings.Contains(d.Agent, "/") && config.FenceAgentNamed(d.Agent).Builtin {
			out = append(out, fmt.Sprintf(`assumed of %s (%s): it is haobox's own agent; "haobox doctor" on a node `+
				"says if failover waits for the token timeout instead", d.Name, d.Agent))
		}
	}
	return out
}

func newFences(w *world) *fenceWorld {
	f := &fenceWorld{
		w: w, bootOf: map[cluster.Member]int{}, newest: map[cluster.NodeID]uint32{},
		lastMemberAt: map[cluster.NodeID]time.Duration{}, wasMember: map[cluster.Member]bool{},
		toldToLeave: map[cluster.Member]bool{}, ledgers: map[boot]*agentproto.Ledger{},
		logons: map[boot]fencing.OwedLogons{},
	}
	f.decisions = map[cluster.NodeID]fencing.MaintenanceDecision{}
	spread := w.story != nil || w.spread
	layout, _ := layoutZVM(w.cfg.Conf, spread) // After an error z/VM is left out, and Assumptions says so.
	if len(layout.guests) == 0 {
		return f
	}
	for _, h := range w.hosts {
		h.guest = layout.guests[int(h.id)]
		h.watched = w.cfg.Events > 0 && slices.Contains(layout.watched, int(h.id))
	}
	delays := zvmsim.Delays{
		Logoff: time.Second, LogoffSpread: 3 * time.Second, Logon: time.Second, Answer: 5 * time.Millisecond,
		AnswerSpread: 50 * time.Millisecond,
	}
	hasFlags := w.cfg.Seed%2 == 1 // cluster.conf does not say whether z/VM has flag guests.
	if w.story != nil {
		delays, hasFlags = w.story.delays(), w.story.Flags
	}
	if hasFlags {
		layout.addFlags()
	}
	var err error
	if f.hv, err = vmsim.New(w.sim, epoch(), w.cfg.Seed, layout.clusters, delays, f.guestChanged); err != nil {
		panic(err) // layoutZVM has checked it
	}
	return f
}

// guestChanged follows what z/VM does with a guest.
func (f *fenceWorld) guestChanged(a zvmsim.Changed) {
	for _, h := range f.w.hosts {
		if h.guest != a.Guest {
			continue
		}
		switch a.To {
		case zvmsim.Off:
			f.fencedOff(h, "z/VM logged it off")
			h.sendGuestEvent(api.VoteOff)
		case zvmsim.On:
			h.powerOn()
		}
	}
}

// fencedOff records that fencing has switched a host off.
func (f *fenceWorld) fencedOff(h *host, why string) {
	w := f.w
	wasOn := h.poweredOn
	h.off(why)
	w.markIdle(h)
	h.fencedOff = true
	if wasOn && !h.systemLost {
		f.checkRaceSurvivor(h)
	}
	h.bootLater()
}

// checkRaceSurvivor is called when h has been fenced. In a cluster of two, it checks that the nodes have not fenced
// each other in a fence race. That is excused within a minute of a fault of fencing, a freeze or a start of an engine:
// a thawed or newly started node finds the other one gone, and rightly fences it later.
func (f *fenceWorld) checkRaceSurvivor(h *host) {
	w := f.w
	race, _ := fencing.ParseRace(w.cfg.Conf.FenceDaemon.Race) // An unknown word gives RaceNone.
	racingPair := len(w.hosts) == 2 && race != fencing.RaceNone
	if w.story != nil || !racingPair {
		return
	}
	other := w.hosts[0]
	if other == h {
		other = w.hosts[1]
	}
	if !other.fencedOff || other.poweredOn { // The other node has survived, or is off for another reason.
		return
	}
	disturbances := []time.Duration{
		f.lastFaultAt, h.thawedAt, other.thawedAt, h.frozenSince, other.frozenSince,
		h.engineStartedAt, other.engineStartedAt,
	}
	recent := func(t time.Duration) bool { return t != 0 && w.elapsed()-t <= time.Minute }
	if !slices.ContainsFunc(disturbances, recent) {
		w.violation("fence race", "%s and %s shot each other", w.hosts[0].name, w.hosts[1].name)
	}
}

// fail has SMAPI of one system, or all other devices, fail for a while.
func (f *fenceWorld) fail(d time.Duration) {
	w := f.w
	f.lastFaultAt = w.elapsed() + d
	w.fencingFailsUntil = w.sim.Now() + d
	if f.hv == nil {
		return
	}
	member := f.hv.Members[w.rng.IntN(len(f.hv.Members))]
	state := []zvmsim.MemberState{zvmsim.MemberNoService, zvmsim.MemberHung, zvmsim.MemberFull}[w.rng.IntN(3)]
	f.hv.Do(zvmsim.SetMember{Member: member, State: state})
	w.sim.After(d, func() { f.hv.Do(zvmsim.SetMember{Member: member, State: zvmsim.MemberUp}) })
}

// repair ends the failures that fail has started.
func (f *fenceWorld) repair() {
	if f.hv == nil {
		return
	}
	for _, m := range f.hv.Members {
		f.hv.Do(zvmsim.SetMember{Member: m, State: zvmsim.MemberUp})
	}
}

// restartCutOffNodes acts as an operator. If all nodes were cut off from the fence domain one after the other,
// none is left to fence them, so a person starts them again.
func (f *fenceWorld) restartCutOffNodes() {
	for _, h := range f.w.hosts {
		cutOff := h.fenced != nil && h.fenced.Core().Stale()
		if h.poweredOn && !cutOff {
			return
		}
	}
	for _, h := range f.w.hosts {
		if h.poweredOn {
			h.off("an administrator restarts it")
			h.bootLater()
		}
	}
}

// startFenced starts fenced on a host.
func (h *host) startFenced() {
	if h.w.fences == nil || h.fenced != nil {
		return
	}
	heldBack := h.halted || h.w.sim.Now() < h.stoppedUntil
	if !h.hasEngine() || heldBack {
		return
	}
	e, err := h.w.sim.Engine(h.id)
	if err != nil {
		return // The engine is down. Its next start also starts fenced.
	}
	d := &fencedProcess{
		h: h, engine: e, stopped: map[cluster.Member]bool{}, reported: map[cluster.NodeID]reportedNode{},
		memberSince: map[cluster.NodeID]time.Duration{}, memberBoot: map[cluster.NodeID]int{},
	}
	newest := h.w.newestVersion("fenced", fencing.Oldest)
	d.Daemon = fenced.New(d, func(c fencing.Config) fencing.Config {
		c.Newest = newest
		return c
	})
	h.fenced = d
	if d.Start(h.domain) != nil {
		d.end() // The engine has refused it. If the host stays without fenced, the checks at the end report that.
		return
	}
	h.w.fences.bootOf[d.Self()] = h.bootCount
	h.w.fences.newest[h.id] = d.Self().Instance
	d.Step(h.w.fences.decisions[h.id])
	d.Step(h.w.fences.logons[boot{h.id, h.bootCount}])
	d.Step(fencing.Join{})
	d.Step(fencing.Heartbeats{Visible: h.w.seesHeartbeats()})
	if h.watched && !h.w.cfg.Unsubscribed {
		d.Vote(fencing.Vote{Verb: api.VoteWatch, Node: h.id, Lease: wholeRun})
	}
}

// end ends the process, with its agents.
func (d *fencedProcess) end() {
	d.dead = true
	d.Close()
	if d.h.fenced == d {
		d.h.fenced = nil
	}
}

// Now is what the host's clock shows.
func (d *fencedProcess) Now() time.Time { return d.h.now() }

// After calls do while the process lives.
func (d *fencedProcess) After(t time.Duration, do func()) {
	d.h.After(t, func() {
		if !d.dead {
			d.h.w.timerFired("fenced")
			do()
		}
	})
}

// Engine returns the host's engine, wrapped so that the rules can observe it.
func (d *fencedProcess) Engine() cluster.Engine {
	return cluster.Via{Engine: d.engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		switch ev := ev.(type) {
		case cluster.Membership:
			d.noteMembers(ev)
			for _, id := range ev.Members {
				if o := d.h.w.host(id); len(ev.Members) > 1 {
					o.joinedOthers = true
				}
			}
		case cluster.View:
			for _, c := range ev.Left {
				if c.Reason == cluster.Left && d.reported[c.Node].State == api.NodeMember {
					d.stopped[c.Member] = true
				}
			}
		}
		if !d.dead {
			deliver(ev)
		}
	}}
}

// Conf is the configuration that is simulated.
func (d *fencedProcess) Conf() *config.Config { return d.h.w.cfg.Conf }

// Run runs an agent.
func (d *fencedProcess) Run(a method.Start, ended func(method.Ended)) (kill func()) {
	return d.h.program(d)(a, ended)
}

// IsBuiltin goes by the name, because a simulated host has no files.
func (d *fencedProcess) IsBuiltin(agent string) bool { return config.FenceAgentNamed(agent).Builtin }

// AskStatus runs an agent for a proof. It must only ask, and not beside this daemon's fencing.
func (d *fencedProcess) AskStatus(a method.Start, ended func(method.Ended)) (kill func()) {
	w := d.h.w
	w.count("proofs")
	if input(a.Agent, string(a.Stdin)).Action != agentproto.Status || len(d.Core().Info().Victims) > 0 {
		w.violation("harmless proof", "the proof of %s by %s is no question, or is in the way of fencing",
			a.Victim, d.h.name)
	}
	return d.h.program(d)(a, ended)
}

// Ask answers a question that a real fenced would put to another daemon of its host, or to the system. An answer is a
// number, with 1 for yes and 0 for no.
func (d *fencedProcess) Ask(q fenced.Question, answer func(uint32, error)) (cancel func()) {
	rgmanager := d.h.rgmanager
	switch q := q.(type) {
	case fenced.Weight:
		if len(d.h.w.services) == 0 {
			break // Without services, the story sets the weights.
		}
		if rgmanager != nil {
			// A muted rgmanager answers only once that has ended.
			late := func(t time.Duration, do func()) { d.After(max(t, d.h.mutedUntil-d.h.w.sim.Now()), do) }
			return vmsim.Weigh(rgmanager.Daemon, q, late, answer)
		}
		d.After(time.Millisecond, func() { answer(0, fenced.ErrNotRunning) })
	case fenced.HandOver:
		d.After(time.Millisecond, func() {
			if rgmanager == nil || rgmanager.dead {
				answer(0, fenced.ErrNotRunning)
				return
			}
			if d.h.muted() {
				answer(0, fenced.ErrNoAnswer)
				return
			}
			rgmanager.Shutdown(false)
			answer(0, nil)
		})
	case fenced.SpareVotes:
		st, err := d.engine.Status(context.Background())
		answer(uint32(max(st.Total-st.Needed, 0)), err)
	case fenced.Witnesses:
		d.After(10*time.Millisecond, func() { answer(d.witnessVotes(q), nil) })
	case fenced.Busy:
		answer(uint32(len(d.h.savedServices)), nil)
	case fenced.Idle:
		answer(oneIf(d.h.idle), nil)
	case fenced.DiskNext:
		qdiskd := d.h.qdiskd
		answer(oneIf(qdiskd != nil && qdiskd.core.Core().NextInLine()), nil)
	case fenced.DiskWitness:
		var disk api.DiskStatus
		if qdiskd := d.h.qdiskd; qdiskd != nil {
			disk = qdiskd.core.Status(d.h.w.cfg.Conf)
		}
		answer(q.Answer(disk), nil)
	case fenced.UsesDLM:
		answer(oneIf(d.h.usesDLM), nil)
	case fenced.Restarting:
		answer(oneIf(d.restarting), nil)
	case fenced.DiskMaster:
		return func() {} // It gets no answer here, because the simulated qdiskd publishes its master.
	default:
		answer(0, nil)
	}
	return func() {}
}

// oneIf returns 1 for yes, and 0 for no.
func oneIf(yes bool) uint32 {
	if yes {
		return 1
	}
	return 0
}

// Checker returns 0, because fence_check never runs in a simulation.
func (d *fencedProcess) Checker() int { return 0 }

// Save keeps the domain with the engine.
func (d *fencedProcess) Save(domain []cluster.NodeID) { d.h.domain = domain }

// Log adds a line of fenced's log to the timeline.
func (d *fencedProcess) Log(level slog.Level, text string) {
	if c := d.Core(); c != nil && c.Repairs() > 0 {
		d.h.w.violation("one state", "%s: %s", d.h.name, text)
	}
	if level >= platform.LevelInfo || d.h.w.story != nil {
		d.h.w.daemonLine(d.h.id, level, "fenced: %s", text)
	}
}

// End ends the process. It is started again.
func (d *fencedProcess) End(silently bool) {
	h, w := d.h, d.h.w
	d.end()
	w.sim.After(0, func() { // it may be ending just now
		if silently {
			w.sim.Kill(d.engine)
			return
		}
		_ = d.engine.Close() // The simulated engine never fails to close.
	})
	h.After(w.between(time.Second, 5*time.Second), h.startFenced)
}

// Do carries out an action of the daemon, and checks its attempts against the rules. Probes and early attempts are
// not recorded in fenceWorld.attempts.
func (d *fencedProcess) Do(a fencing.Action) {
	switch a := a.(type) {
	case fencing.Fence:
		switch {
		case a.Probe && a.Early:
			d.h.w.count("probes of silent members")
		case a.Probe:
			d.h.w.count("probes in a fence race")
		case a.Early:
			d.checkEarlyAttempt(a)
		default:
			d.begin(a)
		}
	case fencing.Adopt:
		d.begin(a.Fence)
	case fencing.OwedLogons:
		d.h.w.fences.logons[boot{d.h.id, d.h.bootCount}] = a
	case fenced.Attempted:
		if !a.Early && !a.Probe {
			d.ended(a)
		} else if o := d.h.w.host(a.Node); foundOff(a, o) {
			d.h.w.markIdle(o) // An agent other than z/VM's also knows of a crash.
		}
	case fencing.Permit:
		if s := d.h.w.story; s != nil && !a.Withheld {
			s.permitted(d.h)
		}
	case fencing.MaintenanceDecision:
		d.h.w.fences.decisions[d.h.id] = a
	case fencing.Override:
		d.override = a.Open
	case fencing.Kill:
		d.h.w.sim.After(time.Millisecond, d.h.w.host(a.Node).loseEngine)
	}
}

// foundOff reports whether an attempt has only asked for the status of a host, and has rightly found it off.
func foundOff(a fenced.Attempted, victim *host) bool {
	return a.StatusOnly && a.Result.OK && !victim.poweredOn
}

// begin records the start of an attempt.
func (d *fencedProcess) begin(a fencing.Fence) {
	h, w := d.h, d.h.w
	at := &attempt{Fence: a, d: d, victim: w.host(a.Node), startedAt: w.sim.Now()}
	w.fences.attempts = append(w.fences.attempts, at)
	w.line(h.id, platform.LevelInfo, "%s begins to fence %s", h.name, at.victim.name)
	instance := d.reported[a.Node].Instance
	if instance != 0 && d.stopped[cluster.Member{Node: a.Node, Instance: instance}] {
		w.violation("fencing who left", "%s fences %s, whose fenced was stopped in order", h.name, at.victim.name)
	}
	if a.StatusOnly { // It only asks whether the victim is off, so the rules for real attempts do not apply.
		w.count("looks")
		return
	}
	w.count("attempts")
	w.fences.lastAttemptAt = w.sim.Now()
	if at.victim.poweredOn && !at.victim.joinedOthers {
		w.violation("fencing who is late", "%s fences %s, which was never a member: its cluster is only started late",
			h.name, at.victim.name)
	}
	d.checkAttemptStart(at)
}

// ended records the end of an attempt.
func (d *fencedProcess) ended(a fenced.Attempted) {
	w, f := d.h.w, d.h.w.fences
	// begin has recorded the attempt, because Do sorts out probes and early attempts alike at their start and end.
	i := slices.IndexFunc(f.attempts, func(at *attempt) bool { return at.d == d && at.Run == a.Run })
	at := f.attempts[i]
	at.ended = true
	f.attempts = slices.Delete(f.attempts, i, i+1)
	switch {
	case a.Canceled:
		d.checkAttemptCanceled(at)
	case foundOff(a, at.victim):
		w.markIdle(at.victim)
	case a.Result.OK && !a.StatusOnly:
		w.count("fenced")
	}
}

// markIdle records that no service can be running on a host.
func (w *world) markIdle(h *host) {
	for _, s := range w.services {
		delete(s.mayRunOn, h.id)
	}
}

// ring returns the ring and the quorum that the engine reports, or zero values.
func (d *fencedProcess) ring() (ring cluster.RingID, quorate bool) {
	st, err := d.engine.Status(context.Background())
	return st.Ring, err == nil && st.Quorate
}

// running reports whether the process exists and is not frozen.
func (d *fencedProcess) running() bool { return d != nil && !d.dead && !d.h.w.sim.Frozen(d.h.id) }

// checkAttemptStart checks three rules for a new attempt:
//   - The node that fences has quorum.
//   - No other node of its ring fences the same victim at the same time.
//   - No other member of its ring regards the node that fences as a victim.
//
// A change needs a moment to reach all daemons, so the rules are judged after disksim.RuleGrace.
func (d *fencedProcess) checkAttemptStart(at *attempt) {
	h, w := d.h, d.h.w
	ringAtStart, quorateAtStart := d.ring()
	// The votes of a disk come and go without a new ring.
	if w.disk != nil && w.disk.Member(h.id).JustQuorate() {
		quorateAtStart = true
	}
	var others []*attempt // against the same victim, by nodes of the same ring
	for _, o := range w.fences.attempts {
		if o == at || o.victim != at.victim {
			continue
		}
		if !o.d.running() || w.fences.lastMemberAt[at.victim.id] > o.startedAt {
			continue // An attempt may continue after its victim is back, to switch it on again.
		}
		if theirs, _ := o.d.ring(); theirs == ringAtStart {
			others = append(others, o)
		}
	}
	w.sim.After(disksim.RuleGrace, func() {
		if at.ended || !d.running() {
			return
		}
		mine, quorate := d.ring()
		if !quorate && !quorateAtStart {
			w.violation("fencing without quorum", "%s fences %s", h.name, at.victim.name)
		}
		for _, o := range others {
			if o.ended || !o.d.running() {
				continue
			}
			if theirs, _ := o.d.ring(); theirs == mine {
				w.violation("fencing at a time", "%s and %s fence %s at the same time",
					h.name, o.d.h.name, at.victim.name)
			}
		}
		d.checkFencerIsNoVictim(at, ringAtStart, mine)
	})
}

// checkFencerIsNoVictim checks that no other fenced regards d, which runs the attempt, as a victim. Only a current
// member of the domain counts, and only if it is in the ring that d has had both at the start and now.
func (d *fencedProcess) checkFencerIsNoVictim(at *attempt, ringAtStart, ringNow cluster.RingID) {
	h, w := d.h, d.h.w
	for _, otherHost := range w.hosts {
		other := otherHost.fenced
		if other == d || !other.running() {
			continue
		}
		theirs, _ := other.ring()
		if theirs != ringNow || ringNow != ringAtStart {
			continue
		}
		info := other.Core().Info()
		if !slices.Contains(info.Members, otherHost.id) || !info.Current {
			continue
		}
		report := other.reported[h.id]
		aboutThisProcess := report.Ring != 0 && report.Instance == d.Self().Instance
		if aboutThisProcess && report.State == api.NodeVictim {
			w.violation("fencing by a victim", "%s fences %s, but is a victim itself, as %s knows",
				h.name, at.victim.name, otherHost.name)
		}
	}
}

// checkAttemptCanceled checks an attempt that fenced cancels. A request to z/VM cannot be taken back, so no agent
// may be ended half-way because its victim came back.
func (d *fencedProcess) checkAttemptCanceled(at *attempt) {
	w, in := d.h.w, d.Core().Info()
	if !at.ordered || w.sim.Now()-at.startedAt < disksim.RuleGrace {
		return
	}
	if !in.Joined || in.Stale {
		return
	}
	for _, n := range in.Nodes {
		cameBack := !n.Victim && n.LastHow == api.HowMember
		if n.ID == at.victim.id && cameBack {
			w.violation("half-way", "%s stops fencing %s half-way", d.h.name, at.victim.name)
		}
	}
}

// program runs agents within their limits. by is nil for those of fence_node.
func (h *host) program(by *fencedProcess) method.Program {
	return vmsim.Within(h, func(a method.Start, ended func(method.Ended)) func() { return h.agent(by, a, ended) })
}

// exitOff is the exit status with which the action status of a fence agent says that the node is off.
const exitOff = 2

// agent simulates a fence agent on this host, and calls over with its result. It is the first of these that applies:
//  1. An agent that a story makes fail, hang or lie.
//  2. fence_qdisk.
//  3. The real core of the z/VM agent, against the simulated z/VM.
//  4. A generic device that takes up to 8 s.
func (h *host) agent(by *fencedProcess, a method.Start, over func(method.Ended)) (kill func()) {
	w := h.w
	in := input(a.Agent, string(a.Stdin))
	victim := w.hosts[slices.IndexFunc(w.hosts, func(h *host) bool { return h.name == a.Victim })]
	if s := w.story; s != nil {
		if how, bad := s.badAgent(a.Agent, in.Action); bad {
			if how != nil { // else it hangs
				h.After(5*time.Millisecond, func() { over(*how) })
			}
			return func() {}
		}
	}
	caller := by.caller(a, victim) // It accepts a nil receiver.
	caller.Reaches = h.reachesSystem
	caller.Ledger = w.fences.ledgerOf(h)
	if w.disk != nil && path.Base(a.Agent) == config.AgentQdisk {
		return (&qdiskAgent{h, victim, over}).start(in.Action, caller)
	}
	forZVM := isZVM(a.Agent) || w.story != nil // The bad agent of a story also talks to z/VM.
	simulated := w.fences.hv != nil && in.Complete()
	if forZVM && simulated {
		return w.fences.hv.StartAgent(h, in, caller, func(o zvm.Outcome) {
			e := method.Ended{}
			switch {
			case o.Err != nil:
				e.Exit, e.Detail, e.Cause = 1, o.Err.Error(), o.Err.FenceCause()
			case in.Action == agentproto.Status && !o.On:
				e.Exit = exitOff
			case o.Deferred:
				e.Detail, e.Cause = agentproto.ErrOnDeferred.Error(), fence.CauseOnDeferred
			}
			over(e)
		})
	}
	killed, takes := false, w.between(500*time.Millisecond, 8*time.Second)
	finish := func() {
		if killed {
			return
		}
		e := method.Ended{}
		// Some agents cannot switch a node off, and only look for evidence that it is down.
		answer, powerless := withoutPower(a.Agent, in.Action, victim)
		switch {
		case w.sim.Now() < w.fencingFailsUntil:
			e.Exit, e.Detail = 1, "the device does not answer"
		case powerless:
			e = answer
		case !h.site.reaches(victim.site, fenceTraffic) && !victim.fencedByStorage(a.Agent):
			e.Exit, e.Detail = 1, "the device is in a site that is out of reach"
		case in.Action == agentproto.Status:
			if !victim.poweredOn {
				e.Exit = exitOff
			}
		case in.Action == agentproto.On:
			victim.boot()
		default:
			w.fences.fencedOff(victim, "switched off by "+a.Agent)
		}
		over(e)
	}
	caller.Order(func() { h.After(takes, finish) })
	return func() { killed = true }
}

// Changed passes on what fenced says of the nodes, and checks it against its earlier reports and against the
// truth.
func (d *fencedProcess) Changed() {
	h, w := d.h, d.h.w
	if d.dead {
		return
	}
	if t := d.Core().Transfers(); t != d.transfers {
		// fenced has taken over the state of others, so its reports start over.
		d.transfers, d.selfWasMember = t, false
		clear(d.reported)
		clear(d.stopped)
		d.witnessed = nil
	}
	nodes := d.Core().Nodes()
	selfIsMember := slices.ContainsFunc(nodes, func(n api.FenceNode) bool {
		return n.ID == h.id && n.State == api.NodeMember
	})
	for _, n := range nodes {
		if o := w.host(n.ID); n.Ring != 0 && o != nil { // With ring 0, the entry says nothing yet.
			d.checkReportedNode(n, o, selfIsMember)
		}
	}
	d.selfWasMember = selfIsMember
	d.notifyRgmanager()
}

// checkReportedNode compares n, which fenced now reports of the host o, with its previous report and with the truth.
// Then it records n as the previous report. selfIsMember is about this fenced's own node. The rules are:
//   - A node is reported as off only after the boot in which it was a member or became a victim has ended.
//   - A victim whose same daemon becomes a member again must pass checkRejoin.
//   - A victim does not just disappear from the reports (checkNotForgotten).
func (d *fencedProcess) checkReportedNode(n api.FenceNode, o *host, selfIsMember bool) {
	w, f := d.h.w, d.h.w.fences
	old, seen := d.reported[n.ID]
	was := cluster.Member{Node: n.ID, Instance: old.Instance}
	is := cluster.Member{Node: n.ID, Instance: n.Instance}
	// Services may have run beside a process of fenced only if some node has counted it as a member.
	wasReliedOnVictim := old.State == api.NodeVictim && f.wasMember[was]
	if n.ProvenOffAt != 0 && o.runsBoot(f.bootOf[is]) {
		w.violation("called off", "fenced of %s calls the member %s off, which runs", d.h.name, o.name)
	}
	now := reportedNode{n, old.bootCount}
	switch n.State {
	case api.NodeMember:
		f.wasMember[is] = true
		f.lastMemberAt[n.ID] = w.sim.Now()
		now.bootCount = f.bootOf[is]
		// The very process that this fenced has treated as a victim, or has called off, may be a member again.
		wasOutside := seen && old.State != api.NodeMember
		sameVictim := wasReliedOnVictim && is == was
		wasLost := sameVictim || slices.Contains(f.calledOff, deed{d.Self(), is})
		if wasOutside && wasLost {
			d.checkRejoin(is)
		}
	case api.NodeVictim:
		now.bootCount = d.bootToFence(n, o)
	case api.NodeOff:
		if wasReliedOnVictim {
			f.calledOff = append(f.calledOff, deed{d.Self(), was})
		}
		mayHaveRun := old.State == api.NodeVictim || old.State == api.NodeMember
		stillRuns := o.runsBoot(old.bootCount) && o.wronglyAckedBoot != o.bootCount
		if mayHaveRun && stillRuns {
			w.violation("called off", "fenced of %s calls %s off, which runs", d.h.name, o.name)
		}
	default:
		// Only a fenced that has been a member throughout has to keep track of its victims.
		if selfIsMember && d.selfWasMember {
			d.checkNotForgotten(n, old, o)
		}
	}
	d.reported[n.ID] = now
}

// bootToFence returns the boot of the host o that must end, now that fenced reports it as the victim n. It returns 0
// if no particular boot is meant. Call it before n is recorded in d.reported.
func (d *fencedProcess) bootToFence(n api.FenceNode, o *host) int {
	old, seen := d.reported[n.ID]
	wasUnknown := seen && old.State == api.NodeUnknown
	switch {
	case n.Instance != 0: // The report names a process, so it means the boot in which that process started.
		return d.h.w.fences.bootOf[cluster.Member{Node: n.ID, Instance: n.Instance}]
	case old.State == api.NodeVictim: // The node is still a victim for the same boot.
		return old.bootCount
	case wasUnknown && o.poweredOn: // Nothing was known of the node, so whatever runs on it now must end.
		return o.bootCount
	}
	return 0
}

// checkNotForgotten checks a node that fenced now calls neither a member, nor a victim, nor off. A victim, or a member
// that did not leave cleanly, must end as off. The only exception is a node whose daemon was restarted or had never
// been relied on.
func (d *fencedProcess) checkNotForgotten(n api.FenceNode, old reportedNode, o *host) {
	f, was := d.h.w.fences, cluster.Member{Node: n.ID, Instance: old.Instance}
	vanished := old.State == api.NodeMember && !f.toldToLeave[was]
	mustEndOff := old.State == api.NodeVictim || vanished
	if old.Instance == 0 || !mustEndOff {
		return
	}
	// fenced may drop a node that has come back as a member, if it has a new process or the old one never counted.
	back := f.newest[n.ID] != old.Instance || !f.wasMember[was]
	for _, i := range d.Core().Info().Nodes {
		excused := i.LastHow == api.HowMember && back
		if i.ID == n.ID && !excused {
			d.h.w.violation("forgotten", "fenced of %s forgets %s: it was %s, is %s, last how %s, back %v",
				d.h.name, o.name, old.State, n.State, i.LastHow, back)
		}
	}
}

// notifyRgmanager passes fenced's view to rgmanager on the same host. It does nothing if d is nil.
func (d *fencedProcess) notifyRgmanager() {
	if d == nil || d.dead {
		return
	}
	if d.h.rgmanager == nil || d.h.muted() {
		return
	}
	for _, n := range d.Core().Nodes() {
		if d.h.rgmanager == nil {
			return // it ended by what it heard
		}
		gone := n.State == api.NodeOff || n.State == api.NodeLeft
		if !d.h.rgmanager.KnowsFenceNode(n) && gone {
			d.h.w.line(d.h.id, platform.LevelInfo, "rgmanager hears that %s is %s as of ring %d",
				n.Name, n.State, n.Ring)
		}
		d.h.rgmanager.UpdateFenceNode(n)
	}
}
