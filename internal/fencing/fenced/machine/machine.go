//go:build linux

// Package machine runs the fence daemon of package fenced on a real machine. It provides the daemon's
// World (the engine, agents as processes, files that outlast a restart) and serves its control sockets.
//
// The daemon ends when it has left the fence domain or the engine is gone. It ends the agents that still run,
// leaves the group and closes the engine. Another node takes over their victims.
package machine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/driver"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/internal/fencing/method"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/internal/fencing/runner"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// Name names the control socket, the log and the pid file.
	Name = "fenced"
	// unit is the unit of systemd.
	unit = "haobox-fenced.service"
	// engineLimit is how long the daemon waits for the engine; the original
	// tries 3 times, a second apart.
	engineLimit = 3 * time.Second
	// killLimit bounds the engine's answer to a kill.
	killLimit = 10 * time.Second
	// overridePause is the least time between two reads of the pipe: our choice,
	// against one who floods it.
	overridePause = 100 * time.Millisecond
)

// machine is the World of the fence daemon on a real machine, with the daemon that
// lives in it. All fields belong to the loop.
type machine struct {
	*fenced.Daemon
	d        *daemon.Daemon
	agents   platform.Env // for fence agents
	ctx      context.Context
	o        Options
	engine   cluster.Engine
	finder   *eventFinder
	attempts attempts
	pipe     *proc.FIFO
	watchers map[*watcher]bool
	nodes    []api.FenceNode // as the watchers know them
	silent   bool            // the engine gets no good-bye
	keep     chan []cluster.NodeID
	kept     chan struct{} // closed when all of keep was taken
	saving   saving
	proofs   saving // of proofFile
	// hypervisors holds a watcher for each driver. Any goroutine may read it.
	hypervisors atomic.Pointer[[]driver.Watcher]
	// stopWatchers ends those watchers. It is nil before the first ones.
	stopWatchers context.CancelFunc
	// turns are the logins that wait, by their ID. Any goroutine may take one from lastLogin.
	turns     map[int]chan<- fencing.MayLogin
	lastLogin atomic.Int64
	secrets   *sharing
}

// Start starts the fence daemon in the loop of d.
func Start(ctx context.Context, d *daemon.Daemon, o Options) error {
	m := &machine{
		d: d, agents: daemon.Unconfined(d), ctx: ctx, o: o, attempts: attempts{}, watchers: map[*watcher]bool{},
		keep: make(chan []cluster.NodeID, 1), kept: make(chan struct{}),
	}
	d.Infof("fenced %s started", o.Version)
	history := d.OpenHistory()
	m.secrets = newSharing()
	found := o.uncontrolled(d.Env.FS)
	var err error
	if m.engine, err = d.OpenEngine(ctx, engineLimit); err != nil {
		if found != nil {
			d.Errorf("%v", found)
			return found
		}
		d.Errorf("cman_is_active error: %v", err)
		return err
	}
	d.OnStop(func() {
		if !m.silent {
			m.engine.Close()
		}
	})
	var before []cluster.NodeID
	if localnode.OnCorosync(d.Env) {
		if before, err = engine.LoadDomain(ctx, corosync.Config{Limit: fenced.AskLimit}); err != nil {
			d.Warnf("the state of the previous fenced is lost: %v", err)
		}
	}
	// What runs since a fenced of this node was in the domain is known to the others:
	// corosync has not ended in between.
	if found != nil && !slices.Contains(before, m.engine.Local().ID) {
		d.Errorf("%v", found)
		return found
	}
	m.startEvents(slices.Contains(before, m.engine.Local().ID))
	m.refresh()
	history.Share(m.engine)
	m.hearMembers()
	m.Daemon = fenced.New(m, o.over)
	if err := m.Start(before); err != nil {
		return err
	}
	m.saving.next, m.turns = newWrite(), map[int]chan<- fencing.MayLogin{}
	m.proofs.next = newWrite()
	m.recall()
	m.recallProofs()
	go m.keepDomain()
	m.shareSecrets()
	m.watchHypervisors(d.Conf())
	d.ReportOnNode(m.engine, m.watchedDevices)
	d.OnReload(func(c *config.Config) {
		m.Reload()
		m.watchHypervisors(c)
	})
	d.OnSignal(func(os.Signal) { m.Terminate() })
	m.serve()
	m.serveOld()
	go m.veto()
	d.Started()
	if o.AfterStop {
		m.Terminate()
	} else if o.Join {
		m.Step(fencing.Join{})
	}
	return nil
}

// Now is the time of day.
func (m *machine) Now() time.Time { return m.d.Env.Clock.Now() }

// After has do called in the loop.
func (m *machine) After(d time.Duration, do func()) { m.d.Loop.After(d, do) }

// Engine is the engine, with events that come in the loop.
func (m *machine) Engine() cluster.Engine {
	return cluster.Via{Engine: m.engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		m.d.Loop.Post(func() {
			m.secrets.see(ev)
			m.finder.engineEvent(ev, deliver)
		})
	}}
}

// Conf is the configuration that runs now.
func (m *machine) Conf() *config.Config {
	m.d.Refresh()
	return m.d.Conf()
}

// Log writes a line.
func (m *machine) Log(level slog.Level, text string) { m.d.Line(level, text) }

// Checker is the process that holds the lock of fence_check.
func (m *machine) Checker() int { return daemon.LockHolder(m.d.Env, ondemand.CheckLock) }

// Run runs an agent as a process.
func (m *machine) Run(agent method.Start, ended func(method.Ended)) (kill func()) {
	ctx, cancel := context.WithCancel(m.ctx)
	refused := m.Core().AnyRefused()
	go func() {
		defer cancel()
		m.secrets.await(ctx)
		e := runner.Runner{Env: m.agents, Debugf: m.d.Debugf}.Run(ctx, agent)
		m.d.Loop.Post(func() { ended(e) })
		if refused && e.Exit == 0 {
			m.accepted(agent)
		}
	}()
	return cancel
}

// Ask asks another daemon, or this machine.
func (m *machine) Ask(q fenced.Question, answer func(uint32, error)) (cancel func()) {
	if _, is := q.(fenced.Restarting); is {
		m.d.Restarting(unit, func(restart bool) { answer(bit(restart), nil) })
		return func() {}
	}
	ctx, end := context.WithCancel(m.ctx)
	canceled := false
	go func() {
		defer end()
		n, err := m.find(ctx, q)
		m.d.Loop.Post(func() {
			if !canceled {
				answer(n, err)
			}
		})
	}()
	return func() { canceled = true; end() }
}

// find finds out what Ask is asked.
func (m *machine) find(ctx context.Context, q fenced.Question) (uint32, error) {
	client := api.NewClient(m.d.Env.FS).WithLimit(fenced.AskLimit)
	switch q := q.(type) {
	case fenced.Weight:
		weight, err := client.WithLimit(fenced.AskLimit+q.Wait).Weight(ctx, int(q.Known), q.Wait)
		return uint32(weight), askError(err)
	case fenced.DiskMaster:
		disk, err := client.DiskStatus(ctx)
		return uint32(disk.Master), askError(err)
	case fenced.DiskNext:
		disk, err := client.DiskStatus(ctx)
		return bit(disk.NextInLine), askError(err)
	case fenced.HandOver:
		return 0, askError(client.Shutdown(ctx, api.Shutdown{}))
	case fenced.SpareVotes:
		ctx, cancel := context.WithTimeout(ctx, fenced.AskLimit)
		defer cancel()
		st, err := m.engine.Status(ctx)
		return uint32(max(st.Total-st.Needed, 0)), err
	case fenced.Busy:
		return bit(daemon.AnyKept(m.d.Env.FS)), nil
	case fenced.InUse:
		return 0, m.o.uncontrolled(m.d.Env.FS)
	case fenced.Linked:
		if !localnode.OnCorosync(m.d.Env) {
			return 0, nil
		}
		ids, err := engine.Linked(ctx, corosync.Config{Limit: fenced.AskLimit})
		return bit(slices.Contains(ids, q.Node)), err
	}
	return 0, nil
}

// askError translates the error of a call to another daemon into those of package fenced.
func askError(err error) error {
	var refused *unixhttp.Error
	switch {
	case err == nil, errors.As(err, &refused):
		return err
	case api.IsNotRunning(err):
		return fenced.ErrNotRunning
	}
	return fmt.Errorf("%w: %w", fenced.ErrNoAnswer, err)
}

func bit(b bool) uint32 {
	if b {
		return 1
	}
	return 0
}

// Save has corosync keep who is in the fence domain.
func (m *machine) Save(domain []cluster.NodeID) {
	select {
	case <-m.keep:
	default:
	}
	m.keep <- domain
}

// keepDomain does what Save says, until the daemon ends.
func (m *machine) keepDomain() {
	defer close(m.kept)
	for {
		select {
		case <-m.ctx.Done():
			return
		case ids, more := <-m.keep:
			if !more {
				return
			}
			if !localnode.OnCorosync(m.d.Env) {
				continue
			}
			if err := engine.SaveDomain(m.ctx, corosync.Config{Limit: fenced.AskLimit},
				ids); err != nil && m.ctx.Err() == nil {
				m.d.Debugf("the next fenced of this node will not know the domain: %v", err)
			}
		}
	}
}

// End ends the process when the domain is saved. The exit status is 0 whatever
// ended the daemon: fenced(8).
func (m *machine) End(silently bool) {
	m.silent = silently
	m.override(false)
	close(m.keep)
	saved := m.saving.last
	go func() {
		_ = m.awaitSaved(saved, saveLimit) // the log has it
		<-m.kept
		m.d.Stop(nil)
	}()
}

// Do carries out what only a machine can.
func (m *machine) Do(a fencing.Action) {
	switch a := a.(type) {
	case fencing.Kill:
		m.kill(a)
	case fencing.Override:
		m.override(a.Open)
	case fencing.DisarmDecision:
		m.remember(a)
	case fencing.Proofs:
		m.write(&m.proofs, proofFile, a, "how far fencing is proven")
	case fencing.Witnessed:
		m.finder.witnessed(a)
	case fencing.MayLogin:
		m.giveTurn(a)
	case fencing.StopCheck:
		if m.Checker() == a.PID { // its number may be another's by now
			_ = proc.Kill(a.PID, 15)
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
	m.finder.domainChanged(in, m.Core().History())
	switch {
	case m.Ending() != "":
		m.d.Status(m.Ending())
	case !in.Current || in.Stale || m.o.Join && !in.Joined:
	case in.Joined:
		m.d.Ready(fmt.Sprintf("in the fence domain, %d members, %d victims", len(in.Members), len(in.Victims)))
	default:
		m.d.Ready("not in the fence domain")
	}
}

// signalBus sends the D-Bus signal of fenced(8), for failures too.
func (m *machine) signalBus(a fenced.Attempted) {
	if m.o.NoDBus {
		return
	}
	go func() {
		if err := systemd.EmitSignal(m.ctx, "/com/redhat/cluster/fence", "com.redhat.cluster.fence.FenceNode", a.Name,
			int32(a.Node), int32(bit(!a.Result.OK))); err != nil {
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

// override opens and closes the pipe of fence_ack_manual.
func (m *machine) override(open bool) {
	if !open {
		if m.pipe != nil {
			m.pipe.Close()
			m.pipe = nil
		}
		return
	}
	if m.pipe != nil {
		return
	}
	file := m.o.overridePath(m.d.Conf())
	if file == "" {
		return
	}
	_ = m.d.Env.FS.MkdirAll(path.Dir(file), 0o755)
	pipe, err := proc.MakeFIFO(m.d.Env.FS.Path(file))
	if err != nil {
		m.d.Errorf("no manual override: %v", err)
		return
	}
	m.pipe = pipe
	go func() {
		for {
			words, err := pipe.Next()
			if err != nil {
				return
			}
			m.d.Loop.Post(func() {
				for _, w := range words {
					m.Ack(w)
				}
			})
			if m.d.Env.Clock.Sleep(m.ctx, overridePause) != nil {
				return
			}
		}
	}()
}
