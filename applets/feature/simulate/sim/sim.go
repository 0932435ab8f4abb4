// Package sim runs a whole cluster in virtual time: the real code of rgmanager, fenced, qdiskd and the z/VM fence
// agents, with the fence methods of a given cluster.conf. The engine (clustersim), z/VM (vmsim), the quorum disk
// (disksim) and the resource agents are simulated. Faults come at random from a seed, and the safety rules are checked
// at every step. Equal seeds give equal runs, on every machine.
//
// "haobox config simulate" runs the services of somebody's cluster.conf through months:
//
//	result := sim.Run(sim.Config{Conf: cfg, Rules: rules, Seed: 7, Faults: time.Hour, Fencing: true})
//	for _, v := range result.Violations { ... }
//
// A Story is a short random run with many faults, mostly of fencing. Tests and "make soak" run them:
//
//	result := sim.StoryOf(7).Run(false)
//
// The world holds the true state of all machines. The checker compares what the daemons do with that state, and
// records each broken rule as a violation. The engine is the stand-in for corosync. A core is the state machine of a
// daemon, which does no I/O. A fault passes by itself or is repaired at the end, while a Defect is a lasting flaw of
// one resource, with which the cluster has to live.
//
// What it leaves out: real resource agents, the content of services, and, unless
// Config.Fencing is set, fenced.
package sim

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
	"github.com/haobox/haobox/platform"
)

// Config describes a run.
type Config struct {
	Conf *config.Config
	// Rules of the resource types; they are not changed.
	Rules resource.Rules
	// Updates are later versions of the configuration, which some runs switch
	// to one after the other.
	Updates []*config.Config
	Seed    uint64
	// Faults is how long faults happen; afterwards everything is repaired and
	// the services have Settle (0 means DefaultSettle) to be well again.
	Faults, Settle time.Duration
	// Every is the mean time between faults; 0 means 12 s.
	Every time.Duration
	// Trace keeps a timeline and the spans for a picture.
	Trace bool
	// Calm leaves out what only people do: requests, and restarts of daemons.
	Calm bool
	// Together adds pauses of several nodes at the same time, while the network
	// splits or others fail.
	Together bool
	// Shortages is the percentage of faults in which agents can neither check nor change anything for a while. The
	// node has no descriptors, processes or memory left, or whoever knows about a resource does not answer.
	Shortages int
	// Fencing runs the code of fenced, its methods and the z/VM agents; if not,
	// a machine is fenced after a random time, by any quorate part that does not
	// see it. See Assumptions.
	Fencing bool
	// Events is the percentage of faults that z/VM reports to fenced, rightly or wrongly (eventFaults). With 0 it
	// reports nothing. It needs Fencing.
	Events int
	// Unsubscribed lets those faults happen, but z/VM sends no events, as with the usual authority of a fence user.
	Unsubscribed bool
	// HandOvers is the percentage of faults in which fenced and rgmanager of a node
	// do not hear each other for a while, and fenced may be stopped meanwhile. It needs Fencing.
	HandOvers int
	// Blackouts is the percentage of faults in which a person decides something, and
	// all nodes may lose their power just then.
	Blackouts int
	// Defects begin with the faults, and end only after the services have been judged with them.
	Defects []Defect
	// RandomDefects is the percentage of faults that begin a random Defect.
	RandomDefects int
	// ByHand is the percentage of faults in which a person freezes a service or begins maintenance mode, moves
	// the service without rgmanager, and hands it back.
	ByHand int
	// Releases gives each daemon that starts a random release, as in an update that goes
	// back and forth: it knows only the protocol versions of that release.
	Releases bool
	// Hasty ends the run as soon as the cluster has recovered, and not after Settle.
	Hasty bool
	// Stop, if set, is asked at every step; true ends the run (Result.Stopped).
	Stop func() bool
	// Progress, if set, is called for each of the ProgressSteps equal parts of Faults that has passed.
	Progress func()
}

// ProgressSteps is how often a run calls Config.Progress.
const ProgressSteps = 100

// DefaultSettle is longer than twice the slowest repair, which is a boot (60 s), a fencing that begins then, and
// the retries of the services.
const DefaultSettle = 8 * time.Minute

// Line is an entry of the timeline.
type Line struct {
	At time.Duration
	// Node is 0 for what is outside of all nodes.
	Node cluster.NodeID
	// Fault is true for every line that the simulation itself writes: faults, repairs and violations. It is false for
	// a line from the log of a daemon.
	Fault bool
	Level slog.Level
	Text  string
}

// Span is a bar of the picture: a service that runs on a node, or a node that
// is "off" or "frozen".
type Span struct {
	Node     cluster.NodeID
	What     string
	From, To time.Duration
}

// ServiceStats is what became of a service.
type ServiceStats struct {
	Name string
	// Up is how long it ran, of the time since it first ran; Longest is its
	// longest outage.
	Up, Total, Longest time.Duration
	Outages, Moves     int
}

// Result is a finished run.
type Result struct {
	Seed       uint64
	Violations []string
	Services   []ServiceStats
	Faults     int
	Length     time.Duration
	Lines      []Line
	Spans      []Span
	// Failure says in one line why the run ended too early: the simulation itself
	// is wrong, or a core panics. The timeline has the rest. The other results
	// mean nothing then.
	Failure string
	// Stopped is true if Config.Stop ended the run. The other results mean nothing then.
	Stopped bool
	// Disk counts what happened to the quorum disk; nil without one.
	Disk *disksim.Stats
	// Counts are of other things that happened.
	Counts map[string]int
}

// world is the state of one run.
type world struct {
	cfg      Config
	sim      *clustersim.Sim // the engine, and the virtual time with its timers
	rng      *rand.Rand
	clockRNG *rand.Rand // apart from rng, so that the clocks do not change which faults a seed has
	scenario

	hosts     []*host
	services  []*service
	databases []*database
	fences    *fenceWorld      // nil without Config.Fencing
	disk      *disksim.Cluster // nil without a quorum disk
	qnetd     *qnetd           // nil without a quorum device, and in runs without sites
	geography
	serviceIndex
	decoded state.DecodeCache // of all rgmanagers
	networkState
	faultState
	// fencingCheckDue is true while a call of watchFencing is scheduled.
	fencingCheckDue bool
	// skipped is the idle time that skipTo has left out. It skips nothing until the cluster has been healthy for
	// failureMemory.
	skipped, failureMemory time.Duration

	res         *Result
	check       *checker
	brokenRules map[string]bool // the rules that Result.Violations has already
	// trialViolations is nil except during a trial check (see passes). Violations are then only counted there.
	trialViolations *int
}

// scenario has the switches that set the kinds of runs apart. All are zero when a user's configuration is run by Run.
type scenario struct {
	story       *story // nil unless a Story is run
	meter       *meter // nil unless a test counts what the daemons do
	spread      bool   // the guests of a z/VM cluster (SSI) run on different members
	diskOnly    bool   // the nodes run only qdiskd, see DiskOnly
	idleClients bool   // the clients of databases commit only right before and after each change
	manual      bool   // nothing restarts by itself
	sameClocks  bool   // all clocks show the true time
}

// networkState describes the last split of the network.
type networkState struct {
	partitioned bool             // the split still lasts
	side        []cluster.NodeID // one of its sides
	linksCut    bool             // it has cut the replication of databases, too
	healedAt    time.Duration
}

// faultState records the faults and requests so far. Its times are those of sim.Now.
type faultState struct {
	faults            int  // how many have been injected
	faultsOver        bool // the final repair has begun, so no new fault may start
	appliedUpdates    int  // how many of Config.Updates have been handed to the nodes
	decisions         []*decision
	defects           []*defect     // those of Config.Defects come first
	disturbedAt       time.Duration // when the last fault or request began
	faultEnd          time.Duration // when the last fault ends; skipTo skips nothing before that
	fencingFailsUntil time.Duration
	noFaultsUntil     time.Duration
}

// meter is told of each message and of each timer of the daemons. With one, rgmanager has the regular Ticks of a real
// node, which other runs leave out to save time.
type meter struct{ sent, fired func(daemon string) }

// timerFired tells the meter, if there is one.
func (w *world) timerFired(daemon string) {
	if w.meter != nil {
		w.meter.fired(daemon)
	}
}

// checker checks the safety rules against the simulated machines, whatever the daemons believe, and reports each
// broken rule with world.violation. It injects no faults.
type checker struct{ w *world }

// epoch is the time of day at which runs begin.
func epoch() time.Time { return time.Unix(1_000_000_000, 0).UTC() }

// recordPanic ends a run in which the simulation itself is wrong, or a core panics.
func (w *world) recordPanic(why any, stack []byte) {
	at := w.elapsed().Round(time.Millisecond)
	text, _, _ := strings.Cut(fmt.Sprint(why), "\n")
	w.res.Failure = fmt.Sprintf("%v into the story: %s", at, text)
	w.line(0, slog.LevelError, "the story cannot continue: %s", text)
	for line := range strings.Lines(string(stack)) {
		w.line(0, platform.LevelDebug, "%s", strings.TrimSuffix(line, "\n"))
	}
	w.res.Length = w.elapsed()
}

// Run runs one seed. It does not panic: see Result.Failure.
func Run(cfg Config) (r *Result) {
	if cfg.Settle <= 0 {
		cfg.Settle = DefaultSettle
	}
	if cfg.Every <= 0 {
		cfg.Every = 12 * time.Second
	}
	const stream = 0x72676d // It spells "rgm", but any constant would do.
	return newWorld(cfg, stream).runProtected((*world).play)
}

// newWorld returns an empty world. stream is any constant; it gives each kind of run its own random numbers.
//
// The world begins with an engine that has no nodes, because the timeline and recordPanic need a clock even before the
// configuration is known. build replaces that engine.
func newWorld(cfg Config, stream uint64) *world {
	const clockStream = 0x636c6f636b73 // It spells "clocks".
	w := &world{
		cfg:          cfg,
		sim:          clustersim.New(clustersim.Config{}),
		rng:          rand.New(rand.NewPCG(cfg.Seed, stream)),
		clockRNG:     rand.New(rand.NewPCG(cfg.Seed, clockStream)),
		res:          &Result{Seed: cfg.Seed, Counts: map[string]int{}},
		brokenRules:  map[string]bool{},
		serviceIndex: serviceIndex{named: map[string]*service{}, withKey: map[string]*service{}},
	}
	w.check = &checker{w}
	return w
}

// runProtected calls play, and turns a panic into Result.Failure. It does not close the daemons after a panic: one of
// them may be half-way through a step, and closing it could panic again.
func (w *world) runProtected(play func(*world)) (r *Result) {
	defer func() {
		if p := recover(); p != nil {
			w.recordPanic(p, debug.Stack())
			r = w.res
		}
	}()
	play(w)
	return w.res
}

// build makes the cluster of the configuration, with all nodes off.
func (w *world) build() {
	c := w.cfg.Conf
	sc := clustersim.Config{
		TwoNode: c.Cman.TwoNode && len(c.Nodes) == 2, Seed: w.cfg.Seed, Token: c.Totem.Token,
		Consensus: c.Totem.Consensus, Silenced: w.noticeSilence, Delay: w.delay, FullTimeout: w.fullTimeout,
	}
	if w.meter != nil {
		sc.Sent = w.meter.sent
	}
	if w.story != nil && w.story.Contest == NoContest {
		sc.Token = w.story.token
		sc.Consensus = 0              // This selects the engine's default, a fifth of the token.
		sc.LinkUp = w.story.token / 2 // Real links (knet) were seen to need this long.
	}
	setups, whyDiskLeftOut := diskSetups(c)
	// The configured expected votes may include those of a quorum device or disk that is not simulated. The engine
	// then adds up the votes that it has.
	votesLeftOut := c.Qdevice != nil || whyDiskLeftOut != ""
	if c.Cman.ExpectedVotes > 0 && !votesLeftOut {
		sc.Expected = c.Cman.ExpectedVotes
	}
	if setups != nil {
		sc.DeviceVotes, sc.DeviceTimeout = c.DeviceVotes(), c.Cman.QuorumDevPoll
	}
	if w.qnetd != nil {
		sc.DeviceVotes = c.Qdevice.Votes
	}
	for _, n := range c.Nodes {
		sc.Nodes = append(sc.Nodes, clustersim.NodeConfig{ID: cluster.NodeID(n.ID), Name: n.Name, Votes: n.Votes})
		w.hosts = append(w.hosts, &host{w: w, id: cluster.NodeID(n.ID), name: n.Name})
	}
	slices.SortFunc(w.hosts, func(a, b *host) int { return int(a.id) - int(b.id) })
	w.sim = clustersim.New(sc)
	w.failureMemory = longestMemory(c.Set(resource.Builtin()))
	w.loadServices(c)
	w.startClocks()
	if w.cfg.Fencing {
		w.fences = newFences(w)
	}
	if setups != nil {
		w.addDisk(setups)
	}
}

// play runs a configuration: it boots the nodes, injects faults for Config.Faults, repairs them, and checks that the
// cluster recovers.
func (w *world) play() {
	w.build()
	if w.disk != nil {
		// A quorum disk slows recovery down. Allow for several elections of its master, and for an engine that hangs
		// until the watchdog expires.
		w.cfg.Settle += diskSettle * w.cfg.Conf.Quorumd.MasterRecovery()
		w.cfg.Settle += 2 * w.disk.Members[0].Setup.Watchdog
	}
	for _, h := range w.hosts {
		w.sim.After(w.upTo(3*time.Second), func() { h.boot() })
	}
	if len(w.databases) > 0 {
		w.nameFirstPrimaries()
	}
	start := 20 * time.Second // The cluster forms before the first fault.
	end := start + w.cfg.Faults
	w.sim.At(start, func() {
		for _, d := range w.cfg.Defects {
			w.addDefect(d)
		}
		w.nextFault(end)
	})
	if w.cfg.hasDefects() {
		const firstRound = 0 // watchStatus schedules the later rounds itself.
		w.check.watchStatus(firstRound)
	}
	w.runWithProgress(start, end)
	if w.res.Stopped {
		w.closeRgmanagers()
		return
	}
	// End the faults, let the cluster live with its defects for a while, mend those too, and judge the outcome.
	w.repair()
	w.endure()
	w.settle()
	w.check.checkRecovered()
	w.check.countGreen()
	if len(w.res.Violations) > 0 {
		w.dump()
	}
	w.finish()
}

// count counts an event, so that a test can see that the faults have an effect.
func (w *world) count(what string) { w.res.Counts[what]++ }

// elapsed returns the time since the start of the run, including the idle time that was skipped. The daemons and the
// timers use sim.Now, which does not include it.
func (w *world) elapsed() time.Duration { return w.sim.Now() + w.skipped }

// run continues the simulation until elapsed reaches end, or Config.Stop ends it.
func (w *world) run(end time.Duration) {
	w.until(end-w.elapsed(), func() bool { return w.reached(end) })
}

// runWithProgress is run that tells Config.Progress how much of the time from start to end has passed.
func (w *world) runWithProgress(start, end time.Duration) {
	part, reported := (end-start)/ProgressSteps, 0
	w.until(end-w.elapsed(), func() bool {
		for w.cfg.Progress != nil && reported < ProgressSteps && w.elapsed() >= start+part*time.Duration(reported+1) {
			reported++
			w.cfg.Progress()
		}
		return w.reached(end)
	})
}

// reached reports whether elapsed has reached end, or Config.Stop has ended the run.
func (w *world) reached(end time.Duration) bool {
	if !w.res.Stopped && w.cfg.Stop != nil {
		w.res.Stopped = w.cfg.Stop()
	}
	return w.elapsed() >= end || w.res.Stopped
}

// until continues the simulation until done returns true, for limit at most, and returns the last result of done. It
// checks the rules of the quorum disk after every event.
func (w *world) until(limit time.Duration, done func() bool) bool {
	return w.sim.Until(limit, func() bool {
		if w.disk != nil {
			w.disk.Check()
		}
		return done()
	})
}

// now is the true time of day. Daemons see host.now.
func (w *world) now() time.Time { return epoch().Add(w.sim.Now()) }

// upTo is a random time up to d.
func (w *world) upTo(d time.Duration) time.Duration { return time.Duration(w.rng.Int64N(int64(d) + 1)) }

// between is a random time.
func (w *world) between(a, b time.Duration) time.Duration { return a + w.upTo(b-a) }

func (w *world) chance(percent int) bool { return w.rng.IntN(100) < percent }

func (w *world) host(id cluster.NodeID) *host {
	for _, h := range w.hosts {
		if h.id == id {
			return h
		}
	}
	return nil
}

// line adds a line of the simulation itself to the timeline. id is 0 if it concerns no single node.
func (w *world) line(id cluster.NodeID, level slog.Level, format string, args ...any) {
	w.addLine(Line{Node: id, Fault: true, Level: level}, format, args...)
}

// daemonLine adds a line of a daemon's log to the timeline.
func (w *world) daemonLine(id cluster.NodeID, level slog.Level, format string, args ...any) {
	w.addLine(Line{Node: id, Level: level}, format, args...)
}

func (w *world) addLine(l Line, format string, args ...any) {
	if w.cfg.Trace {
		l.At, l.Text = w.elapsed(), fmt.Sprintf(format, args...)
		w.res.Lines = append(w.res.Lines, l)
	}
}

// violation records a broken rule, once for each rule. During a trial check (see passes), it only counts.
func (w *world) violation(rule, format string, args ...any) {
	if w.trialViolations != nil {
		*w.trialViolations++
		return
	}
	text := fmt.Sprintf("%v %s: ", w.elapsed().Round(time.Millisecond), rule) + fmt.Sprintf(format, args...)
	w.line(0, slog.LevelError, "VIOLATION %s", text)
	if !w.brokenRules[rule] {
		w.brokenRules[rule] = true
		w.res.Violations = append(w.res.Violations, text)
	}
}

func (w *world) violated() bool { return len(w.res.Violations) > 0 }

// conf is the newest configuration.
func (w *world) conf() *config.Config {
	if w.appliedUpdates > 0 {
		return w.cfg.Updates[w.appliedUpdates-1]
	}
	return w.cfg.Conf
}

// pauseLimit returns the longest pause of a machine that rgmanager does not notice (executor.Options.Pause).
func (w *world) pauseLimit() time.Duration { return executor.PauseFor(w.cfg.Conf) }

// finish completes the statistics of the run, and closes its rgmanagers.
func (w *world) finish() {
	now := w.elapsed()
	for _, s := range w.services {
		isInstance := s.instanceNode != 0
		if isInstance && !s.allows(s.instanceNode) {
			continue // The clone's failover domain excludes this node, so the instance never exists.
		}
		w.accountTime(s, now)
		if s.node != 0 && w.cfg.Trace {
			w.res.Spans = append(w.res.Spans, Span{s.node, s.name, s.since, now})
		}
		if s.everRan {
			s.stats.Total = now - s.firstRanAt
		}
		w.res.Services = append(w.res.Services, s.stats)
	}
	for _, h := range w.hosts {
		if !h.poweredOn {
			h.recordSpan("off", h.offSince)
		}
	}
	w.closeRgmanagers()
	w.res.Faults, w.res.Length = w.faults, now
	if w.disk != nil {
		w.res.Disk = &w.disk.Stats
	}
}

// closeRgmanagers ends the coroutines of the jobs that are still under way. They would otherwise outlive the run.
func (w *world) closeRgmanagers() {
	for _, h := range w.hosts {
		if h.rgmanager != nil {
			h.rgmanager.Close()
		}
	}
}

// String is the result in one line.
func (r *Result) String() string {
	return fmt.Sprintf("seed %d: %d faults in %v, %d violations", r.Seed, r.Faults, r.Length, len(r.Violations))
}

// dump shows all cores in the timeline.
func (w *world) dump() {
	for _, h := range w.hosts {
		if h.rgmanager != nil {
			w.line(h.id, platform.LevelDebug, "%s", h.rgmanager.Core().Dump())
			for _, x := range h.rgmanager.Core().Report().Services {
				if x.Wait.For != "" {
					w.line(h.id, platform.LevelDebug, "%s: %s", x.Name, x.Wait.Text)
				}
			}
		}
	}
}
