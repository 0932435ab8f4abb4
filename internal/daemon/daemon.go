//go:build linux

// Package daemon is the runtime that fenced, qdiskd and rgmanager share. Each of them has a core that makes the
// decisions and does no I/O. This package provides what surrounds a core: the event loop, the timers, the log, the
// control socket and the connection to the cluster engine.
//
//	func run(ctx context.Context, env platform.Env, args []string) error {
//		return daemon.Run(ctx, env, daemon.Config{Name: "fenced", Args: args, Foreground: debug}, start)
//	}
//
//	func start(ctx context.Context, d *daemon.Daemon) error {
//		e, err := d.OpenEngine(ctx, 10*time.Second) // corosync, or the embedded engine
//		...
//		e.Watch(func(ev cluster.Event) { d.Loop.Post(func() { step(ev) }) })
//		d.Loop.After(time.Second, tick)
//		d.Handle(api.GetFenceNodes.Handle(func(ctx context.Context) ([]api.FenceNode, error) {
//			return daemon.Ask(ctx, d.Loop, core.Nodes)
//		}))
//		d.OnReload(func(c *config.Config) { ... })
//		d.OnSignal(func(sig os.Signal) { d.Stop(nil) })
//		d.Ready("member of the fence domain")
//		return nil
//	}
//
// What a daemon finds, it publishes on Daemon.Events. The history, the alerts and the metrics subscribe there.
//
// Everything that touches the core runs in Loop: events of the engine, timers,
// requests and signals, one at a time. The order of the end: functions given to
// OnStop (newest first; leave groups, close the engine), then the control
// socket (requests under way get 2 s), then the log, then the pid file.
package daemon

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/reserve"
	"github.com/haobox/haobox/platform/syslog"
	"github.com/haobox/haobox/platform/systemd"
	"github.com/haobox/haobox/platform/transport"
)

// RunDir holds the control sockets and the running configuration.
const RunDir = api.SocketDir

// Config describes a daemon.
type Config struct {
	// Name is the command's name: of the control socket, the log file, the
	// syslog tag.
	Name string
	// LogName is its name in <logging_daemon>; "" means Name.
	LogName string
	// Args is the command line, to start it again in the background.
	Args []string
	// Foreground keeps the daemon in the foreground, and also writes all log lines to standard error. Under systemd
	// (NOTIFY_SOCKET, see sd_notify(3)) a daemon stays in the foreground even without this option.
	Foreground bool
	// Debug writes debug lines to the log file whatever <logging> says.
	Debug bool
	// LineMax cuts the lines for the log file and syslog to this many bytes. DumpMax does so for the dump, which is
	// the log that the daemon keeps in memory. 0 means 4096.
	LineMax, DumpMax int
	// NoConfig starts without cluster.conf as well; Daemon.Conf is then nil.
	NoConfig bool
	// OneProcessor sets GOMAXPROCS to 1, unless that variable or Signals is set. This makes a mostly idle daemon
	// cheaper, because each wake-up would otherwise wake a second thread that finds nothing to do. System calls and
	// child processes still run in parallel; see also Busy.
	OneProcessor bool
	// UnprotectedPrograms keeps the daemon's programs from inheriting its protection against the OOM killer.
	UnprotectedPrograms bool
	// ConfigApply is the node's part in a change of the configuration. Tests may leave it out, unless they reload a
	// file that has a quorum disk.
	ConfigApply *configapply.Node
	// EndLimit replaces the constant EndLimit, so that a test of a hung daemon need not wait that long.
	EndLimit time.Duration
	// Signals is for tests, which run a daemon inside their own process. It replaces the signals of the process, and
	// the end of Run's context stops the daemon. Run then leaves the process alone: it does not detach it, change
	// GOMAXPROCS, or call proc.Reserve and proc.UseLauncher.
	Signals <-chan os.Signal
}

// Daemon is a running daemon, as its start function gets it. Its methods are safe for concurrent use unless they say
// otherwise.
type Daemon struct {
	// history is nil until OpenHistory, which comes before StartAlerts.
	history *History

	Env platform.Env
	*Log
	Loop *Loop
	// Events carries what the daemon finds to its history, its alerts and its metrics.
	Events Stream
	// Watchdog is fed by Loop. A daemon disables it where a restart would do harm.
	Watchdog *systemd.Watchdog

	cfg            Config
	mux            *http.ServeMux
	routesDue      atomic.Int32 // calls of DeferRoutes that are not done
	releaseStarter func()       // lets the process exit that has started this one in the background
	announcedReady atomic.Bool  // Ready was called
	systemdQueue   syslog.Queue[string]
	status         atomic.Value // the last string that was given to Status
	stop           context.CancelFunc
	responder      atomic.Pointer[configapply.Responder] // nil unless this daemon has the port
	changeDue      chan struct{}                         // wakes superviseChanges for a new configuration
	busy           int                                   // see Busy; it belongs to the loop

	mu       sync.Mutex
	conf     *config.Config
	seen     fileID // the version of cluster.conf that was last looked at
	onReload []func(*config.Config)
	onSignal func(os.Signal)
	onStop   []func()
	err      error
	stopped  bool
	// unkept is true while conf could not be written to config.RunningPath.
	unkept bool
}

// Run runs a daemon until Stop is called. start is called in the loop. To go into the background, Run starts the
// program again. The first process, the "starter", then exits when the daemon calls Ready or Started, or ends.
//
// SIGHUP calls Reload. SIGTERM and SIGINT call Stop, unless OnSignal takes them. main ends ctx on those same signals,
// so Run ignores the end of ctx, except where Config.Signals is set.
func Run(ctx context.Context, env platform.Env, cfg Config, start func(ctx context.Context, d *Daemon) error) error {
	underSystemd := env.Getenv("NOTIFY_SOCKET") != ""
	detached, release := proc.Detached()
	releaseStarter := sync.OnceFunc(func() {
		// The daemon must also let go of these copies of the starter's output. Otherwise whoever reads that output
		// to its end would wait until the daemon exits.
		var copies []*os.File
		for _, w := range []io.Writer{env.Stdout, env.Stderr} {
			if f, is := w.(*os.File); is {
				copies = append(copies, f)
			}
		}
		release(copies...)
	})
	staysInPlace := cfg.Foreground || underSystemd || cfg.Signals != nil
	if !staysInPlace && !detached {
		code, err := proc.Detach(cfg.Args)
		if err != nil {
			return exit.Errorf(1, "%s: %w", cfg.Name, err)
		}
		return exit.With(code)
	}
	cfg.OneProcessor = cfg.OneProcessor && cfg.Signals == nil && env.Getenv("GOMAXPROCS") == ""
	if cfg.OneProcessor {
		runtime.GOMAXPROCS(1)
	}
	if cfg.Signals == nil {
		// The daemon must be able to start programs when it has run out of descriptors, and a program on a disk that
		// hangs must not freeze it.
		proc.Reserve()
		proc.UseLauncher(proc.Launching{Unprotected: cfg.UnprotectedPrograms})
	}
	cfg.EndLimit = cmp.Or(cfg.EndLimit, EndLimit)
	cfg.ConfigApply = cmp.Or(cfg.ConfigApply, NewConfigApply(env))
	d := &Daemon{
		Env: env, cfg: cfg, Loop: newLoop(env.Clock), mux: http.NewServeMux(), releaseStarter: releaseStarter,
		changeDue: make(chan struct{}, 1),
	}
	d.Watchdog = systemd.OpenWatchdog(env.Getenv)
	// Without systemd, SdNotify does nothing. If a message is lost, the daemon can do nothing about it.
	d.systemdQueue.Write = func(state string) { _, _ = sd.SdNotify(false, state) }
	d.systemdQueue.Lost = func(int) string { return "" } // systemd has no use for a count of dropped messages.
	if err := d.run(ctx, start); err != nil {
		var ended *exit.Error
		if errors.As(err, &ended) {
			return err
		}
		return exit.Errorf(1, "%s: %w", cfg.Name, err)
	}
	return nil
}

func (d *Daemon) run(ctx context.Context, start func(context.Context, *Daemon) error) error {
	signals := d.cfg.Signals
	if signals == nil {
		ctx = context.WithoutCancel(ctx)
		c := make(chan os.Signal, 8)
		signal.Notify(c, syscall.SIGHUP, syscall.SIGTERM, syscall.SIGINT)
		defer signal.Stop(c)
		signals = c
	}
	ctx, d.stop = context.WithCancel(ctx)
	defer d.stop()

	release, _, err := Lock(d.Env, d.cfg.Name)
	if errors.Is(err, proc.ErrLocked) {
		return errors.New("is already running")
	} else if err != nil {
		return err
	}
	defer release()
	d.removeLeftovers()
	reserve.Create(d.Env.FS) // It sets space aside in /run, in case another program fills that file system.

	d.Log = NewLog(d.Env, d.cfg)
	defer d.Log.Close()
	if err := d.firstConfig(); err != nil {
		return err
	}
	self := api.Daemon(d.cfg.Name)
	l, err := Listen(ctx, d.Env, self.Socket())
	if err != nil {
		return fmt.Errorf("open the control socket: %w", err)
	}
	removePIDFile := d.writePIDFile()
	defer removePIDFile()
	d.Handle(
		api.GetDump(self).Handle(func(context.Context) ([]byte, error) { return d.Log.Dump(), nil }),
		api.CountGoroutines(self).Handle(countGoroutines),
		api.Ping(self).Handle(func(ctx context.Context) error { return d.Loop.Do(ctx, func() {}) }),
		api.WriteLog(self).Handle(d.Log.serve),
		api.Reload(self).Handle(func(context.Context) error {
			d.Log.Reopen()
			return unixhttp.Refuse(http.StatusConflict, d.Reload())
		}),
		api.Refresh(self).Handle(d.serveRefresh),
	)
	started := d.DeferRoutes() // Until it is called, a request for an unknown route gets "still starting", not 404.
	d.Loop.Post(func() {
		if err := start(ctx, d); err != nil {
			d.Stop(err)
			return
		}
		started()
		d.feedWatchdog()
	})
	serve, endServe := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() { served <- unixhttp.Serve(serve, transport.OwnerOnly(l), http.HandlerFunc(d.route)) }()
	defer func() {
		endServe()
		<-served
	}()

	go d.signals(ctx, signals)
	go d.superviseChanges(ctx)
	return d.runUntilStopped(ctx)
}

// serveGoroutines answers with the number of goroutines, because /proc does not show a leak of them.
func countGoroutines(context.Context) (int, error) { return runtime.NumGoroutine(), nil }

// EndLimit limits how long a daemon may take to exit after Stop, and how long its
// loop may take to notice a signal. Calls that still hang then end with the
// process. Our choice: a silent engine takes 4 s to time out.
const EndLimit = 10 * time.Second

// runUntilStopped runs the loop and then the stop hooks. After Stop it returns within EndLimit, whatever hangs.
func (d *Daemon) runUntilStopped(ctx context.Context) error {
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.Loop.run(ctx)
		d.notifySystemd(sd.SdNotifyStopping)
		d.runStopHooks()
	}()
	select {
	case <-done:
	case <-ctx.Done():
		limit, cancel := context.WithTimeout(context.WithoutCancel(ctx), d.cfg.EndLimit)
		defer cancel()
		select {
		case <-done:
		case <-limit.Done():
			d.Log.Errorf("exiting, although a task is still hung after %v", phrase.Duration(d.cfg.EndLimit))
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.err
}

// runStopHooks runs what OnStop was given.
func (d *Daemon) runStopHooks() {
	d.mu.Lock()
	all := d.onStop
	d.mu.Unlock()
	for i := len(all) - 1; i >= 0; i-- {
		all[i]()
	}
}

func (d *Daemon) signals(ctx context.Context, c <-chan os.Signal) {
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-c:
			d.mu.Lock()
			f := d.onSignal
			d.mu.Unlock()
			switch {
			case s == syscall.SIGHUP:
				d.Log.Reopen()
				// READY=1 ends the reload, but would end the start as well.
				working := d.announcedReady.Load()
				if working {
					d.notifySystemd(sd.SdNotifyReloading)
				}
				_ = d.Reload() // which logs what is wrong
				if working {
					d.notifySystemd(sd.SdNotifyReady)
				}
			case f != nil:
				go d.handleInLoop(ctx, func() { f(s) })
			default:
				d.Stop(nil)
			}
		}
	}
}

// errStuck means that the loop of a daemon hangs.
var errStuck = errors.New("terminated by a signal that it did not handle")

// handleInLoop has a signal handled in the loop, and ends a daemon whose loop does
// not come to it.
func (d *Daemon) handleInLoop(ctx context.Context, f func()) {
	limit, cancel := context.WithTimeout(ctx, d.cfg.EndLimit)
	defer cancel()
	err := d.Loop.Do(limit, f)
	if err != nil && ctx.Err() == nil {
		d.Stop(errStuck)
	}
}

// engineUnit is the unit that all of our units depend on.
const engineUnit = "corosync.service"

// JobLimit bounds the question whether systemd stops or restarts a unit. It is systemd's DefaultTimeoutStopSec. The
// wait delays nothing, because a systemd that does not answer does not go on with the job either.
const JobLimit = 90 * time.Second

// Restarting tells f, in the loop, whether systemd is restarting unit while the
// engine keeps running. If systemd does not answer, it assumes a final stop, which
// is safer.
func (d *Daemon) Restarting(unit string, f func(bool)) {
	if d.Env.Getenv("INVOCATION_ID") == "" { // systemd.exec(5): not its child
		f(false)
		return
	}
	go func() {
		ctx, cancel := platform.WithLimit(context.Background(), JobLimit)
		defer cancel()
		restart, err := systemd.Restarting(ctx, unit, engineUnit)
		if err != nil {
			d.Warnf("treated as a stop, not as a restart: %v", err)
		}
		d.Loop.Post(func() { f(restart) })
	}()
}

// Ready tells systemd, or the process that started it, that the daemon is
// a working member. status is shown by systemctl status. Later calls change
// the status.
func (d *Daemon) Ready(status string) {
	if !d.announcedReady.Swap(true) {
		d.notifySystemd(sd.SdNotifyReady)
		d.releaseStarter()
	}
	d.Status(status)
}

// Status is a line for systemctl status.
func (d *Daemon) Status(text string) {
	if old, _ := d.status.Swap(text).(string); old != text {
		d.notifySystemd("STATUS=" + strings.ReplaceAll(text, "\n", " "))
	}
}

// notifySystemd tells systemd something. It does not wait: systemd reads nothing while it
// starts itself again.
func (d *Daemon) notifySystemd(state string) { d.systemdQueue.Put(state) }

// Started releases the process that started the daemon in the background, although
// the daemon is not a working member yet. systemd keeps waiting for Ready.
func (d *Daemon) Started() { d.releaseStarter() }

// Stop ends the daemon; err is what Run returns. The first call counts.
func (d *Daemon) Stop(err error) {
	d.mu.Lock()
	if !d.stopped {
		d.stopped, d.err = true, err
	}
	d.mu.Unlock()
	d.stop()
}

// OnSignal gets SIGTERM and SIGINT in the loop, in the place of Stop.
func (d *Daemon) OnSignal(f func(os.Signal)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.onSignal = f
}

// OnStop is called at the end of the daemon, after the loop, newest first.
func (d *Daemon) OnStop(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.onStop = append(d.onStop, f)
}
