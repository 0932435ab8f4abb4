//go:build linux

package rgmanagerhost

import (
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

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/healthcheck"
	"github.com/haobox/haobox/internal/services/healthcheck/prober"
	"github.com/haobox/haobox/internal/services/resourceexec"
	"github.com/haobox/haobox/internal/services/rgmanager"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// engineLimit is how long the start waits for corosync. Our choice: a boot may
	// take that long; systemd starts the daemon again.
	engineLimit = 10 * time.Minute
	// refreshEvery is how often the daemon looks for a configuration that another daemon has activated. Our choice:
	// ticks come more often with a short token.
	refreshEvery = time.Second
	// maxSavedBytes bounds the file of the services that run here. Our choice: 16,000 services of 63 bytes.
	maxSavedBytes = 4 << 20
	// Unit is the unit of systemd.
	Unit = "haobox-rgmanager.service"
)

// machine is the World of rgmanager on a real host, together with the daemon that runs in it. All fields belong to
// the loop.
type machine struct {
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
	forecasts forecasts
	lvs       lvsBackup
	settings  settingsWriter
	eventLog  *daemon.History
	output    outputReader
	observer  *observer
	moves     moveTracker
	retries   retryFilter
	metrics   *metrics
	alerts    *daemon.Alerts
	health    *healthWatch

	metricsPort metricsListener
	readiness   readinessWatch
	checks      *healthcheck.Monitor

	// resetDue is what the core was last told about the watchdog.
	resetDue bool
	// ready says that the daemon has been a working member, and has told systemd so.
	ready bool
	// unproven has the started services whose alert for that waits until their health check passes.
	unproven map[string]bool
	// unsaved is the list of services that could not be written for the next process, or nil.
	unsaved []api.SavedService
	// refreshedAt is when refresh was last asked for.
	refreshedAt time.Time
	// published marks the last decision that was published.
	published executor.Cursor
	// nextChange is closed when the status may have changed. It is nil while nobody waits for that.
	nextChange chan struct{}
}

func newMachine(d *daemon.Daemon, o Options) *machine {
	m := &machine{
		d: d, o: o, metrics: newMetrics(), health: newHealthWatch(), unproven: map[string]bool{},
		queries: queries{asked: map[uint64]chan executor.Query{}}, readiness: readinessWatch{stopTimer: func() {}},
	}
	m.output = newOutputReader()
	m.units = systemd.NewCache()
	m.readiness.units = m.units.NewSurvey()
	m.Daemon = rgmanager.New(m, executor.Options{SkipInit: o.SkipInit, Debug: true})
	return m
}

// start opens the control socket and begins to wait for the cluster engine. It runs in the loop.
func (m *machine) start(ctx context.Context) error {
	m.ctx = ctx
	m.eventLog = m.d.OpenHistory()
	m.observer = startObserver(m.d)
	m.d.Events.Subscribe(m.d.Loop, daemon.OfKind(api.EventServiceChanged), m.metrics.countTransitions)
	// Newest first: watcher, agents, group and engine end in this order.
	m.d.OnStop(func() {
		m.Leave()
		if m.engine != nil {
			m.engine.Close()
		}
	})
	var closeAgents func()
	m.runs.machine, closeAgents = resourceexec.AgentMachine(true)
	m.runs.machine.Units = m.units
	m.lvs.keeper.Open = resourceexec.OpenIPVS
	m.runs.ctx, m.runs.cancel = context.WithCancel(context.WithoutCancel(ctx))
	m.d.OnStop(m.endAgents)
	m.runs.runner = resourceexec.Runner{Env: m.d.Env, Dir: resource.AgentDir, Native: NativeAgents(m.runs.machine),
		LookupTTL: agentLookupTTL, Log: m.logAgent, Debugging: m.d.Debugging}
	m.checks = healthcheck.NewMonitor(checkWorld{m, prober.New(m.d.Env, m.runs.machine)})
	var err error
	if m.watch, err = newResourceWatch(m); err != nil {
		return err
	}
	m.d.OnStop(func() { m.watch.close(); closeAgents(); m.units.Close() })
	m.rules = m.loadRules()
	m.registerRoutes()
	m.keepMetricsPort()
	m.d.OnReload(func(*config.Config) { m.keepMetricsPort() })
	m.d.OnSignal(func(os.Signal) { m.terminate() })
	go func() {
		e, err := m.d.OpenEngine(ctx, engineLimit)
		if err == nil && m.awaitSBD(ctx, e.Local().Name) != nil {
			e.Close() // The daemon is ending.
			return
		}
		m.d.Loop.Post(func() {
			if err == nil {
				err = m.join(e)
			}
			if err != nil {
				m.d.Stop(fmt.Errorf("join the cluster: %w", err))
			}
		})
	}()
	m.d.Started()
	return nil
}

// join has the daemon join the cluster.
func (m *machine) join(e cluster.Engine) error {
	m.engine = e
	m.alerts = m.d.StartAlerts(e, m.d.Env)
	if err := daemon.UnmarkIdle(m.d.Env.FS); err != nil {
		return fmt.Errorf("remove the record that no service is running on this node: %w", err)
	}
	var saved []api.SavedService
	if !m.o.StrictExit {
		saved = m.loadServices()
		if daemon.SavedServicesOutdated(m.d.Env.FS) {
			m.unsaved = append([]api.SavedService{}, saved...) // so that the mark goes when there is room
		}
	}
	m.eventLog.Share(e)
	m.d.AnswerAboutRestarts(m.ctx, e)
	settings := m.loadSettings()
	m.RestoreSettings(settings.Settings)
	m.RestoreClock(settings.Clock)
	m.SetAttributes(m.loadAdoptedAttributes())
	m.SetBoot(m.loadBoot())
	m.checkReset()
	m.Step(executor.ReadinessChecked{Checking: true}) // It waits for Start, and so comes before the join.
	if err := m.Start(saved); err != nil {
		return err
	}
	checkGuards := m.startGuardWatch()
	m.d.OnReload(func(*config.Config) { m.Reload(); m.scheduleInspection(); checkGuards() })
	m.d.StayResident()
	m.scheduleInspection()
	m.After(startPatience, m.endStartIfWaiting)
	go m.readOutputs()
	go m.measureLogs()
	go m.followFenced()
	go m.watchHealth()
	return nil
}

// startPatience is how long a start waits for quorum and the fence domain. Ours: a healthy cluster needs a second.
const startPatience = 5 * time.Second

// endStartIfWaiting tells systemd that the start is complete if the daemon is only waiting for other nodes. That may
// last until a person acts, and "service rgmanager start" has no way to tell that person so.
func (m *machine) endStartIfWaiting() {
	if m.ready {
		return
	}
	err := m.CheckManaging()
	lacksQuorum := err == nil && !m.Core().Status().Quorate
	if lacksQuorum || errors.Is(err, rgmanager.ErrNotInFenceDomain) {
		m.d.Ready("waiting for quorum or fencing, so no service starts; " + cluster.StatusAdvice)
	}
	m.After(startPatience, m.endStartIfWaiting)
}

// refresh looks for a configuration that another daemon took over, and tries again
// to save.
func (m *machine) refresh() {
	m.d.ShowProgress()
	m.d.Refresh()
	m.keepMetricsPort()
	m.checkNewPorts()
	m.checkNewInventories()
	m.checkReset()
	if m.unsaved != nil {
		m.saveServices(m.unsaved)
	}
	m.writeSettings()
}

// loadRules asks the agents of this host for their metadata; ours are known
// without.
func (m *machine) loadRules() resource.Rules {
	rules, err := resource.LoadRules(m.ctx, m.d.Env.FS, m.d.Env.Runner, resource.AgentDir, func(x resource.Message) {
		if x.Kind == resource.KindError || x.Kind == resource.KindWarning {
			m.d.Errorf("%s", x.Text)
		}
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.d.Errorf("%v", err)
	}
	rules.Complete()
	m.d.Debugf("%d rules loaded", len(rules))
	return rules
}

// Now returns the time of day.
func (m *machine) Now() time.Time { return m.d.Env.Clock.Now() }

// After calls do in the loop when d has passed.
func (m *machine) After(d time.Duration, do func()) { m.d.Loop.After(d, do) }

// Engine returns the engine, whose events arrive in the loop.
func (m *machine) Engine() cluster.Engine {
	return cluster.Via{Engine: m.engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		m.d.Loop.Post(func() {
			m.metrics.observeEngine(m.Now(), ev)
			m.observer.noteEngine(ev)
			deliver(ev)
			m.announceChange()
		})
	}}
}

// Conf returns the configuration that runs now.
func (m *machine) Conf() *config.Config { return m.d.Conf() }

// Services loads the services with the rules of the agents that are installed.
func (m *machine) Services(c *config.Config) (*resource.Set, []config.LeftOut) {
	rm := c.Doc.Root.Child("rm")
	large := rm != nil && len(rm.Elements()) >= manyServices
	if large && m.d.Env.Getenv("GOGC") == "" {
		debug.SetGCPercent(manyServicesGC)
	}
	return c.Services(m.rules)
}

// With manyServices or more, garbage may grow to manyServicesGC percent of the live
// heap instead of 100. Ours: 10,000 services keep about 50 MiB alive.
const (
	manyServices   = 5000
	manyServicesGC = 30
)

// Do carries out what only a real host can.
func (m *machine) Do(a executor.Action) {
	switch a := a.(type) {
	case executor.Log:
		m.log(a)
		if a.Level >= platform.LevelInfo { // such as a join, a lock or the loss of quorum
			m.health.invalidate()
		}
	case executor.Changed:
		m.health.invalidate()
		m.watch.onServiceChange(a)
		m.moves.step(a, m.Core().IsGoneOrLeaving)
		m.publishTransition(a)
		m.noteStart(a)
		m.observer.changed[a.New.Name] = true
	case executor.WatchHealth:
		m.checks.Watch(a.Target, m.explainChecks(a.Target, func(r healthcheck.Report) { m.Step(a.Checked(r)) }))
	case executor.ForgetHealth:
		m.checks.Forget(a.Service)
	case executor.Save:
		m.saveServices(a.Services)
	case executor.Leave:
		if err := daemon.MarkIdle(m.d.Env.FS); err != nil {
			m.d.Warnf("record that no service is running on this node: %v", err)
		}
	case executor.SaveSettings:
		m.saveSettings(a)
	case executor.Query:
		m.onQuery(a)
	case executor.HardDown:
		m.d.Watchdog.Disable() // The loop waits here, and only this process knows that the node must go down.
		if a.Fence {
			m.evict(a.Reason)
		}
		m.d.Stop(takeDown(m.d.Env, a.Reason, host.Reboot))
	}
}

// evict ends this node's engine, so that the others fence it, and waits for that. A node
// that rebooted at once would be back in the middle of its fencing, and fail a second time.
func (m *machine) evict(reason string) {
	admin, can := m.engine.(cluster.Admin)
	if !can {
		return
	}
	totem := m.Conf().Totem
	limit := totem.Token + totem.Consensus + fencingLimit
	m.d.Errorf("waiting to be fenced; this node reboots if that takes more than %v", phrase.Duration(limit))
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.ctx), limit)
	defer cancel()
	_ = admin.Kill(ctx, m.Self().Node, reason) // the engine may end before it answers
	<-ctx.Done()
}

// Stepped publishes the decisions, and tells systemd when the daemon works.
func (m *machine) Stepped() {
	m.checks.Tick()
	m.publishDecisions()
	if m.observer.stepped(m.Core()) {
		m.d.Loop.Post(func() { m.Step(executor.NeverRan(m.observer.neverRan)) })
	}
	m.checkNewReadiness()
	if now := m.Now(); now.Sub(m.refreshedAt) >= refreshEvery { // The ticks spare it a timer of its own.
		m.refreshedAt = now
		m.d.Loop.Post(m.refresh)
	}
	if m.lvs.resources != m.Resources() {
		m.lvs.resources = m.Resources()
		m.keepLVSBackup()
	}
	if !m.ready && m.Core().Ready() {
		m.ready = true
		m.d.Ready("member of the cluster, services are managed")
	}
}

// End ends the process.
func (m *machine) End(code int) {
	m.publishDecisions() // no Stepped follows the last step
	m.d.Stop(exit.With(code))
}

// terminate handles SIGTERM. The services go to other nodes, unless systemd only restarts the daemon.
func (m *machine) terminate() {
	switch {
	case m.Core() == nil:
		m.d.Stop(nil)
	case m.o.StrictExit:
		m.Shutdown(false)
	default:
		m.d.Restarting(Unit, m.Shutdown)
	}
}

// log writes a line of the core. The journal gets what it is about as fields.
func (m *machine) log(a executor.Log) {
	name := m.Name()
	if a.Node != m.Self().Node {
		name = m.nodeName(a.Node)
	}
	attrs := []slog.Attr{slog.String("node", name)}
	if a.Service != "" {
		attrs = append(attrs, slog.String("service", a.Service))
	}
	m.d.Line(a.Level, a.Text, attrs...)
}

// nodeName returns the name of a node, or its number if cluster.conf does not have it.
func (m *machine) nodeName(id cluster.NodeID) string {
	if n := m.d.Conf().NodeByID(int(id)); n != nil {
		return n.Name
	}
	return strconv.Itoa(int(id))
}

// logAgent writes a line about the run of an agent. Any goroutine.
func (m *machine) logAgent(j resourceexec.Job, level slog.Level, text string) {
	m.logResource(level, j.Service, j.Type+":"+j.Name, text)
}

// logResource writes a line about a resource on this node.
func (m *machine) logResource(level slog.Level, service, resource, text string) {
	m.d.Line(level, text, slog.String("node", m.Name()), slog.String("service", service),
		slog.String("resource", resource))
}

// loadServices reads which services the process before this one may have left running.
func (m *machine) loadServices() []api.SavedService {
	f, err := m.d.Env.FS.Open(daemon.SavedServicesFile)
	if err != nil {
		return nil
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() > maxSavedBytes {
		m.d.Errorf("read %s: it has more than %d bytes; all services will be restarted",
			daemon.SavedServicesFile, maxSavedBytes)
		return nil
	}
	var saved []api.SavedService
	if err := json.NewDecoder(f).Decode(&saved); err != nil {
		m.d.Errorf("read %s: %v; all services will be restarted", daemon.SavedServicesFile, err)
		return nil
	}
	return saved
}

// saveServices writes that list for the next process. After a failure, refresh tries again.
func (m *machine) saveServices(saved []api.SavedService) {
	if saved == nil {
		saved = []api.SavedService{}
	}
	text, err := json.Marshal(saved)
	if err == nil {
		err = daemon.SaveServices(m.d.Env.FS, text)
	}
	if err != nil && m.unsaved == nil {
		m.d.Errorf("save the list of services for the next process: %v; trying again", err)
	}
	m.unsaved = nil
	if err != nil {
		m.unsaved = saved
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
		if !localnode.OnCorosync(env) {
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
	// fencingLimit is how long a node waits to be fenced once the others can miss it, ours.
	fencingLimit = time.Minute
	// hardDownLimit bounds the program that takes the node down, ours.
	hardDownLimit = 10 * time.Second
)
