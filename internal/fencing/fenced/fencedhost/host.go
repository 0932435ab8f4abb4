//go:build linux

// Package fencedhost runs the fence daemon of package fenced on a real machine. It provides the daemon's
// World (the engine, agents as processes, files that outlast a restart) and serves its control sockets.
//
// The daemon ends when it has left the fence domain or the engine is gone. It ends the agents that still run,
// leaves the group and closes the engine. Another node takes over their victims.
package fencedhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/internal/fencing/fenceexec"
	"github.com/haobox/haobox/internal/fencing/guestwatch"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// Name names the control socket, the log and the pid file.
	Name = "fenced"
	// engineLimit is how long the daemon waits for the engine; the original
	// tries 3 times, a second apart.
	engineLimit = 3 * time.Second
	// killLimit bounds the engine's answer to a kill.
	killLimit = 10 * time.Second
)

// machine is the World of the fence daemon on a real machine, with the daemon that runs in it. Unless a comment
// says otherwise, only the loop may use a field that changes.
type machine struct {
	*fenced.Daemon
	d      *daemon.Daemon
	ctx    context.Context
	opts   Options
	engine cluster.Engine
	// agentEnv is the environment of fence agents, which run outside of the daemon's sandbox.
	agentEnv platform.Env
	finder   *eventFinder
	attempts attempts
	secrets  *secretSync
	restarts restartPoll
	power    powerCache

	// overridePipe is the pipe of fence_ack_manual. It is nil while it is closed.
	overridePipe *proc.FIFO
	// endsSilently keeps the engine from being closed in order, so that the others see a failure.
	endsSilently bool

	// subscribers are the readers of streams.
	subscribers map[*subscriber]bool
	// publishedNodes are the nodes as the subscribers know them.
	publishedNodes []api.FenceNode

	// domainToSave holds the newest domain that corosync does not have yet. End closes it.
	domainToSave chan []cluster.NodeID
	// domainSaved is closed when saveDomains has ended.
	domainSaved chan struct{}
	// decisionWrites orders the writes of decisionFile.
	decisionWrites writeQueue
	// proofWrites orders the writes of proofFile.
	proofWrites writeQueue
	// identityWrites orders the writes of ondemand.IdentityFile.
	identityWrites writeQueue
	// refusalWrites orders the writes of refusalFile.
	refusalWrites writeQueue

	// hypervisors holds a watcher for each driver. Any goroutine may read it.
	hypervisors atomic.Pointer[[]guestwatch.Watcher]
	// stopWatchers ends those watchers. It is nil before the first ones.
	stopWatchers context.CancelFunc

	certificates certificateWatch
	paths        pathWatch
	identity     *identityWatch

	// heartbeats is nil during the start, and on the embedded engine.
	heartbeats *heartbeatWatcher

	// obstacles are the problems that keep nodes out of the fence domain. Any goroutine may read it. It is nil before
	// the first change.
	obstacles atomic.Pointer[[]api.Problem]

	// turns are the logins that wait for their turn, by ID.
	turns map[int]chan<- fencing.MayLogin
	// lastLogin is the newest of those IDs. Any goroutine may take the next one.
	lastLogin atomic.Int64
}

// Start starts the fence daemon in the loop of d.
func Start(ctx context.Context, d *daemon.Daemon, o Options) error {
	m := &machine{
		d: d, ctx: ctx, opts: o, agentEnv: daemon.Unconfined(d), attempts: attempts{}, secrets: newSecretSync(),
		subscribers: map[*subscriber]bool{}, turns: map[int]chan<- fencing.MayLogin{},
		domainToSave: make(chan []cluster.NodeID, 1), domainSaved: make(chan struct{}),
		decisionWrites: writeQueue{next: newWrite()}, proofWrites: writeQueue{next: newWrite()},
		refusalWrites: writeQueue{next: newWrite()}, certificates: certificateWatch{due: make(chan struct{}, 1)},
		power: powerCache{nodes: map[string]powerEntry{}}, identityWrites: writeQueue{next: newWrite()},
	}
	d.Infof("fenced %s started", o.Version)
	history := d.OpenHistory()
	uncontrolled := o.findUncontrolled(d.Env.FS)
	var err error
	if m.engine, err = d.OpenEngine(ctx, engineLimit); err != nil {
		if uncontrolled != nil {
			d.Errorf("%v", uncontrolled)
			return uncontrolled
		}
		d.Errorf("cman_is_active error: %v", err)
		return err
	}
	d.OnStop(func() {
		if !m.endsSilently {
			m.engine.Close()
		}
	})
	var before []cluster.NodeID
	if localnode.OnCorosync(d.Env) {
		if before, err = engine.LoadDomain(ctx, corosync.Config{Limit: fenced.AskLimit}); err != nil {
			d.Warnf("the state of the previous fenced is lost: %v", err)
		}
	}
	// If the previous fenced was in the domain, the others know of the lock spaces and
	// file systems here: corosync has not ended in between.
	if uncontrolled != nil && !slices.Contains(before, m.engine.Local().ID) {
		d.Errorf("%v", uncontrolled)
		return uncontrolled
	}
	m.startEvents(slices.Contains(before, m.engine.Local().ID))
	m.refresh()
	history.Share(m.engine)
	d.KeepDrills(m.engine)
	m.openRestartPoll()
	m.identity = &identityWatch{
		host: watcherHost{m}, drivers: o.Drivers, conf: d.Conf, nodeID: int(m.engine.Local().ID),
		due: make(chan struct{}, 1),
	}
	m.Daemon = fenced.New(m, o.apply)
	if err := m.Start(before); err != nil {
		return err
	}
	m.loadDecision()
	m.loadProofs()
	m.loadRefusals()
	m.Step(ondemand.LoadIdentities(d.Env.FS, d.Conf().Name))
	go m.saveDomains()
	m.shareSecrets()
	m.watchHypervisors(d.Conf())
	m.watchHeartbeats()
	m.watchIdentity()
	go m.inspectDevices()
	go m.watchPaths()
	d.ReportOnNode(m.engine, m.watchedDevices, func() []api.Problem {
		return slices.Concat(m.joinProblems(), m.checkSecrets())
	})
	d.OnReload(func(c *config.Config) {
		m.Reload()
		m.watchHypervisors(c)
		m.identity.request()
		m.certificates.request()
	})
	d.OnSignal(func(os.Signal) { m.Terminate() })
	m.serve()
	m.serveOld()
	go m.vetoShutdowns()
	d.Started()
	if o.AfterStop {
		m.Terminate()
	} else if o.Join {
		m.Step(fencing.Join{})
	}
	return nil
}

// Now returns the time of day.
func (m *machine) Now() time.Time { return m.d.Env.Clock.Now() }

// After calls do in the loop after d.
func (m *machine) After(d time.Duration, do func()) { m.d.Loop.After(d, do) }

// Engine returns the engine, with events that come in the loop.
func (m *machine) Engine() cluster.Engine {
	return cluster.Via{Engine: m.engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		m.d.Loop.Post(func() {
			m.secrets.observe(ev)
			m.finder.engineEvent(ev, deliver)
		})
	}}
}

// Conf returns the configuration that runs now.
func (m *machine) Conf() *config.Config {
	m.d.Refresh()
	return m.d.Conf()
}

// Log writes a line.
func (m *machine) Log(level slog.Level, text string) { m.d.Line(level, text) }

// Checker returns the process that holds the lock of fence_check.
func (m *machine) Checker() int { return daemon.LockHolder(m.d.Env, ondemand.CheckLock) }

// Run runs an agent as a process.
func (m *machine) Run(agent method.Start, ended func(method.Ended)) (kill func()) {
	ctx, cancel := context.WithCancel(m.ctx)
	agents := fenceexec.Runner{
		Env: m.agentEnv, Debugf: m.d.Debugf, CheckAgent: m.identity.checkAgent,
		Urgent: &fenceexec.Urgent{Budget: loginBudget{m}, Drivers: m.opts.Drivers, AnyRefused: m.Core().AnyRefused()},
	}
	go func() {
		defer cancel()
		m.awaitSecrets(ctx)
		run := agents.Run
		if agent.Probe {
			run = agents.AskStatus
		}
		e := run(ctx, agent)
		m.d.Loop.Post(func() { ended(e) })
	}()
	if agent.AsksStatus() && fenceexec.SendsPassword(agent) {
		// The answer is no longer wanted, but a password that has gone out must be counted.
		return func() { m.After(fencing.TurnLimit, cancel) }
	}
	return cancel
}

// IsBuiltin reports whether an agent is this program. Any goroutine may call it.
func (m *machine) IsBuiltin(agent string) bool { return fenceexec.IsBuiltin(m.agentEnv, agent) }

// End ends the process when the domain is saved. The exit status is 0 whatever
// ended the daemon: fenced(8).
func (m *machine) End(silently bool) {
	m.endsSilently = silently
	m.setOverride(false)
	close(m.domainToSave)
	saved := m.decisionWrites.last
	go func() {
		_ = m.awaitSaved(saved, saveLimit) // The log has the error.
		<-m.domainSaved
		m.d.Stop(nil)
	}()
}

// Do carries out what only a machine can.
func (m *machine) Do(a fencing.Action) {
	switch a := a.(type) {
	case fencing.Kill:
		m.kill(a)
	case fencing.Override:
		m.setOverride(a.Open)
	case fencing.MaintenanceDecision:
		m.saveDecision(a)
	case fencing.Proofs:
		m.saveJSON(&m.proofWrites, proofFile, 0o644, a, "the results of the fencing checks")
		if m.certificates.all() != nil { // The proof may have met a new certificate.
			m.certificates.request()
		}
	case fencing.Identities:
		own := machineid.Read(m.d.Env.FS).Name()
		saved := ondemand.SavedIdentities{Cluster: m.d.Conf().Name, Machine: own, Nodes: a}
		m.saveJSON(&m.identityWrites, ondemand.IdentityFile, 0o644, saved, "which machines the nodes are")
	case fencing.Refusals:
		m.saveJSON(&m.refusalWrites, refusalFile, 0o600, a, "which passwords were refused")
	case fencing.NodeEvent:
		m.finder.nodeEvent(a)
	case fencing.MayLogin:
		m.giveTurn(a)
	case fencing.StopCheck:
		if m.Checker() == a.PID { // Another process may have the number by now.
			_ = proc.Kill(a.PID, 15) // SIGTERM
		}
	case fenced.Attempted:
		m.finder.attempted(a)
		if !a.StatusOnly && !a.Early {
			m.signalBus(a)
		}
	}
}

// Changed tells systemd, the event stream and the readers of streams.
func (m *machine) Changed() {
	m.publish()
	in := m.Core().Info()
	m.updateHeartbeats(in)
	m.pollRestarts()
	m.finder.domainChanged(in, m.Core().History())
	ready := in.Current && !in.Stale && (in.Joined || !m.opts.Join)
	unfencing := m.Core().Unfencing()
	m.obstacles.Store(new(slices.Concat(statuspage.Unfencing(m.engine.Local().Name, unfencing),
		statuspage.Incompatible(m.Core().Incompatible()))))
	switch {
	case m.ShutdownStatus() != "":
		m.d.Status(m.ShutdownStatus())
	case m.Core().Refused():
		m.d.Status("waiting for the other nodes, which run an incompatible release: " + cluster.UpdateAdvice)
	case unfencing != "":
		m.d.Status("waiting to be unfenced: " + unfencing)
	case ready && in.Joined:
		m.d.Ready(fmt.Sprintf("in the fence domain, %d members, %d victims", len(in.Members), len(in.Victims)))
	case ready:
		m.d.Ready("not in the fence domain")
	}
}

// joinProblems returns what keeps nodes out of the fence domain, and the problems of certificates. Any goroutine may
// call it.
func (m *machine) joinProblems() []api.Problem {
	return slices.Concat(*cmp.Or(m.obstacles.Load(), new([]api.Problem)), m.identity.problems(),
		m.certificateProblems())
}

// signalBus sends the D-Bus signal of fenced(8), for failures too.
func (m *machine) signalBus(a fenced.Attempted) {
	if m.opts.NoDBus {
		return
	}
	go func() {
		err := systemd.EmitSignal(m.ctx, "/com/redhat/cluster/fence", "com.redhat.cluster.fence.FenceNode", a.Name,
			int32(a.Node), int32(bit(!a.Result.OK)))
		if err != nil {
			m.d.Debugf("no D-Bus signal: %v", err)
		}
	}()
}

// kill asks the engine to end a node. It does not wait in the loop.
func (m *machine) kill(a fencing.Kill) {
	admin, can := m.engine.(cluster.Admin)
	if !can {
		return
	}
	go func() {
		ctx, cancel := context.WithTimeout(m.ctx, killLimit)
		defer cancel()
		if err := admin.Kill(ctx, a.Node, a.Reason); err != nil && !errors.Is(err, context.Canceled) {
			m.d.Errorf("remove nodeid %d from cluster: %v", a.Node, err)
		}
	}()
}
