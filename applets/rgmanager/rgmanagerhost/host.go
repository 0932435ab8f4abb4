//go:build linux

package rgmanagerhost

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/haobox/haobox/applets/rgmanager"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck/prober"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/systemd"
)

// isRunning begins the line for "systemctl status". Scripts look for these words in "service rgmanager status".
const isRunning = "rgmanager is running: "

// This file runs rgmanager on a real host. The core (executor.Core) makes the decisions, and daemonHost carries out
// those that need the operating system. The engine is corosync, or the embedded stand-in for it. The loop is the one
// goroutine that may use the core. Work that can block runs beside the loop, and posts its result to it.

const (
	// engineLimit is how long the start waits for corosync. Our choice: a boot may
	// take that long; systemd starts the daemon again.
	engineLimit = 10 * time.Minute
	// refreshEvery is the least time between two calls of refresh. Our choice. The ticks of the core trigger them, and
	// those come more often if the token timeout is short.
	refreshEvery = time.Second
	// maxSavedBytes bounds the file of the services that run here. Our choice: 16,000 services of 63 bytes.
	maxSavedBytes = 4 << 20
	// Unit is the unit of systemd.
	Unit = "haobox-rgmanager.service"
)

// daemonHost implements rgmanager.World, the daemon's interface to its surroundings, on a real host. It embeds that
// daemon, which wraps the core. d has what all daemons of haobox share, such as the loop, the log and the
// configuration. All fields belong to the loop.
type daemonHost struct {
	*rgmanager.Daemon
	d   *daemon.Daemon
	o   Options
	ctx context.Context

	engine    cluster.Engine
	rules     resource.Rules
	runs      agentRuns
	change    unverifiedChange
	units     *systemd.Cache
	watch     *resourceWatch
	queries   queries
	guards    unitGuards
	forecasts forecasts
	lvs       lvsBackup
	settings  settingsWriter
	eventLog  *daemon.History
	output    outputReader
	observer  *observer
	// interventions knows who has stopped a unit.
	interventions *interventions
	moves         moveTracker
	retries       retryFilter
	metrics       *metrics
	alerts        *daemon.Alerts
	health        *healthWatch

	metricsPort metricsListener
	readiness   readinessWatch
	checks      *healthcheck.Monitor

	// resetDue says that the core was told that the watchdog is about to reset this node.
	resetDue bool
	// ready says that the daemon has been a working member, and has told systemd so.
	ready bool
	// unproven has the started services whose alert about the start is held back until their health check passes.
	unproven map[string]bool
	// unsaved is the list of services that could not be written for the next process, or nil.
	unsaved []api.SavedService
	// refreshedAt is when refresh was last asked for.
	refreshedAt time.Time
	// published marks the last decision that was published.
	published executor.Cursor
	// progressed has the events that are published with the next decisions.
	progressed []api.Event
	// nextChange is closed when the status may have changed. It is nil while nobody waits for that.
	nextChange chan struct{}
}

func newDaemonHost(d *daemon.Daemon, o Options) *daemonHost {
	h := &daemonHost{
		d: d, o: o, metrics: newMetrics(), health: newHealthWatch(), unproven: map[string]bool{},
		queries: queries{asked: map[uint64]chan executor.Query{}}, readiness: readinessWatch{stopTimer: func() {}},
	}
	h.output = newOutputReader()
	h.units = systemd.NewCache()
	h.readiness.units = h.units.NewSurvey()
	h.Daemon = rgmanager.New(h, executor.Options{SkipInit: o.SkipInit, Debug: true})
	return h
}

// start opens the control socket and begins to wait for the cluster engine. It runs in the loop.
func (h *daemonHost) start(ctx context.Context) error {
	h.ctx = ctx
	h.eventLog = h.d.OpenHistory()
	h.observer = startObserver(h.d)
	h.d.Events.Subscribe(h.d.Loop, daemon.OfKind(api.EventServiceChanged), h.metrics.countTransitions)
	// The functions for OnStop run in reverse order, so the watcher ends first, then the agents, the group and the
	// engine.
	h.d.OnStop(func() {
		h.Leave()
		if h.engine != nil {
			h.engine.Close()
		}
	})
	var closeAgents func()
	const watchInterfaces = true // This process stays, so it lists the network interfaces again only after a change.
	h.runs.machine, closeAgents = resourceexec.AgentMachine(watchInterfaces)
	h.runs.machine.Units = h.units
	h.lvs.keeper.Open = resourceexec.OpenIPVS
	h.runs.ctx, h.runs.cancel = context.WithCancel(context.WithoutCancel(ctx))
	h.d.OnStop(h.endAgents)
	h.runs.runner = resourceexec.Runner{Env: h.d.Env, Dir: resource.AgentDir, Native: NativeAgents(h.runs.machine),
		LookupTTL: agentLookupTTL, Log: h.logAgent, Debugging: h.d.Debugging, Processes: h.processes}
	h.checks = healthcheck.NewMonitor(checkWorld{h, prober.New(h.d.Env, h.runs.machine)})
	h.checks.OnAttempt = h.observeAttempt
	h.interventions = newInterventions(h.d.Env)
	var err error
	if h.watch, err = newResourceWatch(h); err != nil {
		return err
	}
	h.d.OnStop(func() { h.watch.close(); closeAgents(); h.units.Close() })
	h.rules = h.loadRules()
	h.registerRoutes()
	h.keepMetricsPort()
	h.d.OnReload(func(*config.Config) { h.keepMetricsPort() })
	h.d.OnSignal(func(os.Signal) { h.terminate() })
	go h.connect(ctx)
	h.d.Started()
	return nil
}

// connect waits beside the loop for the cluster engine and, if this node is fenced through SBD (a shared disk and a
// watchdog), for that daemon. It then has the loop join the cluster.
func (h *daemonHost) connect(ctx context.Context) {
	e, err := h.d.OpenEngine(ctx, engineLimit)
	if err == nil && h.awaitSBD(ctx, e.Local().Name) != nil {
		e.Close() // The daemon is ending.
		return
	}
	h.d.Loop.Post(func() {
		if err == nil {
			err = h.join(e)
		}
		if err != nil {
			h.d.Stop(fmt.Errorf("join the cluster: %w", err))
		}
	})
}

// join has the daemon join the cluster.
func (h *daemonHost) join(e cluster.Engine) error {
	h.engine = e
	h.alerts = h.d.StartAlerts(e, h.d.Env)
	if err := daemon.UnmarkIdle(h.d.Env.FS); err != nil {
		return fmt.Errorf("remove the record that no service is running on this node: %w", err)
	}
	var saved []api.SavedService
	if !h.o.StrictExit { // With StrictExit, no service outlives the process that has started it.
		saved = h.loadServices()
		if daemon.SavedServicesOutdated(h.d.Env.FS) {
			// The last process could not write the list, and has marked it as outdated. refresh writes it again, which
			// removes that mark. The copy is never nil, because nil means that nothing is left to write.
			h.unsaved = append([]api.SavedService{}, saved...)
		}
	}
	h.guards.here = saved
	h.eventLog.Share(e)
	h.d.AnswerAboutRestarts(h.ctx, e)
	settings := h.loadSettings()
	h.RestoreSettings(settings.Settings)
	h.RestoreClock(settings.Clock)
	h.SetAttributes(h.loadAdoptedAttributes())
	h.SetBoot(h.loadBoot())
	h.checkReset()
	// This tells the core that the checks of what this node lacks for its services have begun. The event is queued
	// until Start, so the core has it before it joins.
	h.Step(executor.ReadinessChecked{Checking: true})
	if err := h.Start(saved); err != nil {
		return err
	}
	checkGuards := h.startGuardWatch()
	h.d.OnReload(func(*config.Config) { h.Reload(); checkGuards() })
	h.d.StayResident() // It locks the program in memory if the storage may pause.
	h.scheduleInspection()
	h.After(startPatience, h.endStartIfWaiting)
	go h.readOutputs()
	go h.measureLogs()
	go h.followFenced()
	go h.watchHealth()
	return nil
}

// startPatience is how long a start waits for quorum and the fence domain. Ours: a healthy cluster needs a second.
const startPatience = 5 * time.Second

// endStartIfWaiting tells systemd that the start is complete if the daemon is only waiting for other nodes. That may
// last until a person acts, and "service rgmanager start" has no way to tell that person so.
func (h *daemonHost) endStartIfWaiting() {
	if h.ready {
		return
	}
	err := h.CheckManaging()
	lacksQuorum := err == nil && !h.Core().Status().Quorate
	if lacksQuorum || errors.Is(err, rgmanager.ErrNotInFenceDomain) {
		h.d.Ready(isRunning + "waiting for quorum or fencing, so no service starts; " + cluster.StatusAdvice)
	}
	h.After(startPatience, h.endStartIfWaiting)
}

// refresh is the periodic work of the loop. It looks for a configuration that another daemon has activated and for
// changes on this host, and repeats the writes that have failed.
func (h *daemonHost) refresh() {
	h.d.ShowProgress()
	h.d.Refresh()
	h.keepMetricsPort()
	h.checkNewPorts()
	h.checkNewInventories()
	h.checkNewDisks()
	h.checkReset()
	if h.unsaved != nil {
		h.saveServices(h.unsaved)
	}
	h.writeSettings()
}

// loadRules returns the resource types. It asks the agents that are installed on this host for their metadata. The
// types of haobox's own agents are built in.
func (h *daemonHost) loadRules() resource.Rules {
	rules, err := resource.LoadRules(h.ctx, h.d.Env.FS, h.d.Env.Runner, resource.AgentDir, func(x resource.Message) {
		if x.Kind == resource.KindError || x.Kind == resource.KindWarning {
			h.d.Errorf("%s", x.Text)
		}
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.d.Errorf("%v", err)
	}
	rules.Complete()
	h.d.Debugf("%d rules loaded", len(rules))
	return rules
}

// Now returns the time of day.
func (h *daemonHost) Now() time.Time { return h.d.Env.Clock.Now() }

// After calls do in the loop when d has passed.
func (h *daemonHost) After(d time.Duration, do func()) { h.d.Loop.After(d, do) }

// Engine returns the engine, whose events arrive in the loop.
func (h *daemonHost) Engine() cluster.Engine {
	return cluster.Via{Engine: h.engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		h.d.Loop.Post(func() {
			h.metrics.observeEngine(h.Now(), ev)
			h.observer.noteEngine(ev)
			deliver(ev)
			h.announceChange()
		})
	}}
}

// Conf returns the configuration that runs now.
func (h *daemonHost) Conf() *config.Config { return h.d.Conf() }

// Services loads the services with the rules of the agents that are installed.
func (h *daemonHost) Services(c *config.Config) (*resource.Set, []config.LeftOut) {
	rm := c.Doc.Root.Child("rm")
	large := rm != nil && len(rm.Elements()) >= manyServices
	if large && h.d.Env.Getenv("GOGC") == "" {
		debug.SetGCPercent(manyServicesGC)
	}
	h.d.Loop.Post(h.watch.onConfig) // By then, Resources returns these services.
	return c.Services(h.rules)
}

// With manyServices or more, garbage may grow to manyServicesGC percent of the live
// heap instead of 100. Ours: 10,000 services keep about 50 MiB alive.
const (
	manyServices   = 5000
	manyServicesGC = 30
)

// Do carries out what only a real host can.
func (h *daemonHost) Do(a executor.Action) {
	switch a := a.(type) {
	case executor.Log:
		h.log(a)
		if a.Level >= platform.LevelInfo { // such as a join, a lock or the loss of quorum
			h.health.invalidate()
		}
	case executor.Answered:
		h.noteAnswer(a)
	case executor.Changed:
		h.health.invalidate()
		h.watch.onServiceChange(a)
		h.moves.step(a, h.Core().IsGoneOrLeaving)
		h.publishTransition(a)
		h.noteProgress(a)
		h.noteStart(a)
		h.observer.changed[a.New.Name] = true
		h.checks.SetStopping(cmp.Or(a.New.Name, a.Old.Name), a.New.State == api.ServiceStopping)
	case executor.Renamed:
		h.health.invalidate()
		h.watch.onRename(a)
		h.observer.changed[a.To] = true
	case executor.WatchHealth:
		h.checks.Watch(a.Target, h.explainChecks(a.Target, func(r healthcheck.Report) { h.Step(a.Checked(r)) }))
	case executor.ForgetHealth:
		h.checks.Forget(a.Service)
	case executor.Save:
		h.saveServices(a.Services)
		h.guards.here = a.Services
		h.alignPermits()
	case executor.Leave: // The daemon passes it on only if no service may be running here.
		if err := daemon.MarkIdle(h.d.Env.FS); err != nil {
			h.d.Warnf("record that no service is running on this node: %v", err)
		}
	case executor.SaveSettings:
		h.saveSettings(a)
	case executor.Query:
		h.onQuery(a)
	case executor.HardDown:
		// The loop blocks from here on. systemd's watchdog must not restart the process, because only this one knows
		// that the node must go down.
		h.d.Watchdog.Disable()
		if a.Fence {
			h.evict(a.Reason)
		}
		h.d.Stop(takeDown(h.d.Env, a.Reason, host.Reboot))
	}
}

// evict ends this node's engine, so that the others fence it, and waits for that. A node
// that rebooted at once would be back in the middle of its fencing, and fail a second time.
func (h *daemonHost) evict(reason string) {
	admin, can := h.engine.(cluster.Admin)
	if !can {
		return // The caller takes the node down without waiting.
	}
	totem := h.Conf().Totem
	limit := totem.Token + totem.Consensus + fencingLimit
	h.d.Errorf("waiting to be fenced; this node reboots if that takes more than %v", phrase.Duration(limit))
	ctx, cancel := context.WithTimeout(context.WithoutCancel(h.ctx), limit)
	defer cancel()
	_ = admin.Kill(ctx, h.Self().Node, reason) // the engine may end before it answers
	<-ctx.Done()                               // If the fencing works, this process does not live to see the limit.
}

// Stepped is called after each step of the core. It passes on what the step has changed, triggers the periodic work,
// and tells systemd when the daemon has become a working member.
func (h *daemonHost) Stepped() {
	h.checks.Tick()
	h.publishDecisions()
	h.observe()
	h.checkNewReadiness()
	now := h.Now()
	if now.Sub(h.refreshedAt) >= refreshEvery { // The core steps at each tick, so refresh needs no timer.
		h.refreshedAt = now
		h.d.Loop.Post(h.refresh)
	}
	if h.lvs.resources != h.Resources() { // A new configuration may have other load balancers and units.
		h.lvs.resources = h.Resources()
		h.keepLVSBackup()
		h.d.Loop.Post(h.scheduleInspection)
	}
	if !h.ready && h.Core().Ready() {
		h.ready = true
		h.d.Ready(isRunning + "member of the cluster, services are managed")
	}
}

// End ends the process.
func (h *daemonHost) End(code int) {
	h.publishDecisions() // no Stepped follows the last step
	h.d.Stop(exit.With(code))
}

// terminate handles SIGTERM. The services go to other nodes, unless systemd only restarts the daemon.
func (h *daemonHost) terminate() {
	switch {
	case h.Core() == nil: // The daemon has not joined yet.
		h.d.Stop(nil)
	case h.o.StrictExit:
		const keepServices = false // They are stopped, and not kept for the next process.
		h.Shutdown(keepServices)
	default:
		h.d.Restarting(Unit, h.Shutdown) // It calls Shutdown with true, which keeps the services, for a restart.
	}
}

// log writes a line of the core. The journal gets what it is about as fields.
func (h *daemonHost) log(a executor.Log) {
	name := h.Name()
	if a.Node != h.Self().Node {
		name = h.nodeName(a.Node)
	}
	attrs := []slog.Attr{slog.String("node", name)}
	if a.Service != "" {
		attrs = append(attrs, slog.String("service", a.Service))
	}
	h.d.Line(a.Level, a.Text, attrs...)
}

// nodeName returns the name of a node, or its number if cluster.conf does not have it.
func (h *daemonHost) nodeName(id cluster.NodeID) string {
	if n := h.d.Conf().NodeByID(int(id)); n != nil {
		return n.Name
	}
	return strconv.Itoa(int(id))
}

// logAgent writes a line about the run of an agent. Any goroutine may call it.
func (h *daemonHost) logAgent(j resourceexec.Job, level slog.Level, text string) {
	h.logResource(level, j.Service, j.Type+":"+j.Name, text)
}

// logResource writes a line about a resource on this node.
func (h *daemonHost) logResource(level slog.Level, service, resourceID, text string) {
	h.d.Line(level, text, slog.String("node", h.Name()), slog.String("service", service),
		slog.String("resource", resourceID))
}

// loadServices reads which services the process before this one may have left running. It returns nil if the file is
// missing, as after a boot, or cannot be read. The core then adopts nothing, and by default stops every service once
// before it joins.
func (h *daemonHost) loadServices() []api.SavedService {
	saved, err := readSavedServices(h.d.Env.FS)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.d.Errorf("read %s: %v; all services will be restarted", daemon.SavedServicesFile, err)
	}
	return saved
}

// readSavedServices returns nil with any error.
func readSavedServices(files platform.FS) ([]api.SavedService, error) {
	f, err := files.Open(daemon.SavedServicesFile)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() > maxSavedBytes {
		return nil, fmt.Errorf("it has more than %d bytes", maxSavedBytes)
	}
	var saved []api.SavedService
	if err := json.NewDecoder(f).Decode(&saved); err != nil {
		return nil, err
	}
	return saved, nil
}

// saveServices writes that list for the next process. After a failure, refresh tries again.
func (h *daemonHost) saveServices(saved []api.SavedService) {
	if saved == nil {
		saved = []api.SavedService{}
	}
	text, err := json.Marshal(saved)
	if err == nil {
		err = daemon.SaveServices(h.d.Env.FS, text)
	}
	if err != nil && h.unsaved == nil { // Only the first failure in a row is logged.
		h.d.Errorf("save the list of services for the next process: %v; trying again", err)
	}
	h.unsaved = nil
	if err != nil {
		h.unsaved = saved
	}
}

// HardDownVariable says what takes this node down at once when it cannot stop
// its services: "reboot", the default on corosync; "exit", the default on the
// embedded engine, only ends this process; or the path of a program.
const HardDownVariable = "HAOBOX_HARD_DOWN"

// takeDown takes this node down as HardDownVariable says. It returns if that
// did not work, or only the process is to end.
func takeDown(env platform.Env, reason string, reboot func() error) error {
	how := env.Getenv(HardDownVariable)
	if how == "" {
		how = "reboot"
		if !localnode.StackOf(env).OwnsMachine() {
			how = "exit"
		}
	}
	var err error
	if how == "reboot" {
		err = reboot()
	} else if how != "exit" {
		_, err = env.Runner.Run(context.Background(),
			platform.Cmd{Path: how, Args: []string{how, reason}, Limit: hardDownLimit})
	}
	if err != nil {
		return exit.Errorf(ExitHardDown, "rgmanager: %s; take this node down: %w", reason, err)
	}
	return exit.Errorf(ExitHardDown, "rgmanager: %s", reason)
}

const (
	// ExitHardDown is the exit status of a daemon that had to take its node down.
	ExitHardDown = 3
	// fencingLimit is how long a node waits to be fenced once the others can miss it. Our choice.
	fencingLimit = time.Minute
	// hardDownLimit bounds the program that takes the node down. Our choice.
	hardDownLimit = 10 * time.Second
)
