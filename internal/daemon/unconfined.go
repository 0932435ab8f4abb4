//go:build linux

// This file runs programs of administrators for daemons that systemd confines:
// fence agents, heuristics. They would inherit the daemon's sandbox, and such a
// program may need anything. "haobox agents" starts them instead, in a unit without
// a sandbox:
//
//	ServeUnconfined(ctx, env)           // haobox agents
//	Unconfined(d).Runner.Run(ctx, cmd)  // fenced, qdiskd
//
// When nobody answers there, the daemon starts the program itself: a fence agent in
// a sandbox is better than none.

package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/systemd"
	"github.com/haobox/haobox/platform/transport"
)

const (
	// confinedVariable is set by the units that have a sandbox.
	confinedVariable = "HAOBOX_CONFINED"
	// readyLimit bounds the question whether "haobox agents" is running. Our choice: if that hangs, a fence agent is
	// delayed only this long.
	readyLimit = 2 * time.Second
	// answerMargin is how much longer a daemon waits for the result than the program may take to run and to be killed.
	answerMargin = 5 * time.Second
	// forever is the limit of a program that has none: its context ends it.
	forever = 365 * 24 * time.Hour
	// maxOutput bounds what is kept of a program's output: the last of it says why it
	// failed.
	maxOutput = 1 << 20
)

// ServeUnconfined runs programs for the daemons of this node until ctx is done. It ends those
// whose daemon goes away.
func ServeUnconfined(ctx context.Context, env platform.Env) error {
	proc.Reserve()                     // Programs must still start when descriptors or threads run out.
	proc.UseLauncher(proc.Launching{}) // A program on a disk that hangs must not freeze this process.
	if err := lockMemory(env); err != nil {
		fmt.Fprintln(env.Stderr, err)
	}
	if err := env.FS.MkdirAll(RunDir, 0o755); err != nil {
		return fmt.Errorf("create the directory %s: %w", RunDir, err)
	}
	l, err := Listen(ctx, env, api.Agents.Socket())
	if err != nil {
		return fmt.Errorf("open the control socket: %w", err)
	}
	ownProgram() // Remember the program's path now, before an update can rename the file.
	mux := http.NewServeMux()
	handle(mux,
		api.Ping(api.Agents).Handle(func(context.Context) error { return nil }),
		api.RunProgram.Handle(func(ctx context.Context, q api.RunRequest) (api.RunResult, error) {
			return runUnconfined(ctx, env.Runner, q), nil
		}),
		api.CountGoroutines(api.Agents).Handle(countGoroutines),
		api.GetReplacedDaemons.Handle(func(context.Context) ([]string, error) { return Replaced(env), nil }),
	)
	_, _ = sd.SdNotify(false, sd.SdNotifyReady) // If it fails, systemd reports that the start has timed out.
	watchdog := systemd.OpenWatchdog(env.Getenv)
	if startedBySystemd(env) {
		go followCluster(ctx, env, watchdog) // It fits the watchdog to cluster.conf, and answers about restarts.
	}
	return unixhttp.Serve(ctx, watchdog.Listener(transport.OwnerOnly(l)), mux)
}

// runUnconfined runs one program for a daemon. An error goes into the result, as a text and with its errno if it has
// one.
func runUnconfined(ctx context.Context, runner platform.Runner, q api.RunRequest) (a api.RunResult) {
	out := &platform.Tail{Limit: maxOutput}
	var err error
	a.Result, err = runner.Run(ctx,
		platform.Cmd{Path: q.Path, Args: q.Args, Env: q.Env, Stdin: bytes.NewReader(q.Stdin),
			Stdout: out, Stderr: out, Limit: q.Limit, Grace: q.Grace, Contained: q.Contained})
	if err != nil {
		a.Error = err.Error()
		errors.As(err, &a.Errno)
	}
	a.Output = out.Bytes()
	return a
}

// Unconfined returns the daemon's Env with a Runner that starts programs outside the daemon's sandbox, if it has one.
func Unconfined(d *Daemon) platform.Env {
	env := d.Env
	if env.Getenv(confinedVariable) != "" {
		env.Runner = &unconfinedRunner{Runner: env.Runner, env: d.Env, warnf: d.Warnf}
	}
	return env
}

// unconfinedRunner lets "haobox agents" run its programs. Their standard output and standard error both go to
// Cmd.Stdout, and only after the program has ended.
type unconfinedRunner struct {
	platform.Runner
	env             platform.Env
	warnf           func(format string, args ...any)
	warnedOfSandbox atomic.Bool // the last program ran in the sandbox, and the log has said so
}

// confined runs cmd in the sandbox. why is the reason that "haobox agents" has not run it.
func (r *unconfinedRunner) confined(ctx context.Context, cmd platform.Cmd, why error) (platform.Result, error) {
	if ctx.Err() == nil && !r.warnedOfSandbox.Swap(true) {
		r.warnf("programs run with this daemon's limited privileges: %v", why)
	}
	res, err := r.Runner.Run(ctx, cmd)
	res.Confined = true
	return res, err
}

// Run runs cmd. Result.Confined says that it had to be in the sandbox.
func (r *unconfinedRunner) Run(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
	c := api.NewClient(r.env.FS).WithLimit(readyLimit)
	if err := api.Ping(api.Agents).Call(ctx, c); err != nil {
		return r.confined(ctx, cmd, err)
	}
	q := api.RunRequest{
		Path: cmd.Path, Args: cmd.Args, Env: cmd.Env, Limit: cmd.Limit, Grace: cmd.Grace, Contained: cmd.Contained,
	}
	if q.Env == nil {
		q.Env = r.env.Environ()
	}
	if cmd.Stdin != nil {
		var err error
		if q.Stdin, err = io.ReadAll(cmd.Stdin); err != nil {
			return platform.Result{ExitCode: -1}, fmt.Errorf("read the input of %s: %w", cmd.Path, err)
		}
		cmd.Stdin = bytes.NewReader(q.Stdin) // r.confined may need the input again.
	}
	c.Limit = forever
	if cmd.Limit > 0 {
		c.Limit = cmd.Limit + cmd.Grace + answerMargin
	}
	a, err := api.RunProgram.Call(ctx, c, q)
	var refused *unixhttp.Error
	switch {
	case ctx.Err() != nil:
		return platform.Result{ExitCode: -1, TimedOut: true}, nil
	case errors.As(err, &refused) && refused.Status < http.StatusInternalServerError: // nothing was started
		return r.confined(ctx, cmd, err)
	case err != nil:
		return platform.Result{ExitCode: -1}, platform.NoAnswer(fmt.Errorf("run %s: %w", cmd.Path, err))
	}
	r.warnedOfSandbox.Store(false)
	if cmd.Stdout != nil {
		_, _ = cmd.Stdout.Write(a.Output)
	}
	switch {
	case a.Errno != 0:
		return a.Result, &os.PathError{Op: "start", Path: cmd.Path, Err: a.Errno}
	case a.Error != "":
		return a.Result, errors.New(a.Error)
	}
	return a.Result, nil
}
