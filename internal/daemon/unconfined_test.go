//go:build linux

package daemon

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// shellCommand runs a script with the arguments that fence agents get.
func shellCommand(script string) platform.Cmd {
	return platform.Cmd{
		Path: "/bin/sh", Args: []string{"sh", "-c", script}, Stdin: strings.NewReader("passwd=x\n"),
		Limit: time.Minute, Contained: true,
	}
}

// serve starts the helper of env and waits until it answers.
func serve(t *testing.T, env *platformtest.Env) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- ServeUnconfined(ctx, env.Env) }()
	t.Cleanup(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	for { // the test's own limit ends this
		if c, err := net.Dial("unix", env.FS.Path(api.Agents.Socket())); err == nil {
			c.Close()
			break
		}
		time.Sleep(time.Millisecond)
	}
}

// FuzzUnconfinedSocket sends anything to "haobox agents". Its runner has no programs.
func FuzzUnconfinedSocket(f *testing.F) {
	fuzzSocket(f, api.Agents, serve, "/v1/ready",
		"POST /v2/run HTTP/1.0\r\nContent-Length: 25\r\n\r\n"+`{"path":"x","args":["x"]}`)
}

// TestRunner runs programs through a real helper, and without one.
func TestRunner(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Env.Runner = proc.Runner{}
	env.Env.Environ = func() []string { return []string{"PATH=/usr/bin:/bin", "MINE=1"} }
	var warnings []string
	r := &unconfinedRunner{Runner: proc.Runner{}, env: env.Env, warnf: func(f string, _ ...any) {
		warnings = append(warnings, f)
	}}

	if res, err := r.Run(t.Context(), shellCommand("exit 3")); err != nil || res.ExitCode != 3 || !res.Confined ||
		len(warnings) != 1 {
		t.Errorf("without a helper: %+v, %v, warnings %q", res, err, warnings)
	}

	serve(t, env)
	for _, tc := range []struct {
		name   string
		cmd    platform.Cmd
		want   platform.Result
		output string
		err    error
	}{
		{name: "input, environment and both outputs", cmd: shellCommand(`cat; echo "$MINE" >&2; exit 2`),
			want: platform.Result{ExitCode: 2}, output: "passwd=x\n1\n"},
		{name: "a signal", cmd: shellCommand("kill -9 $$"), want: platform.Result{ExitCode: -1, Signal: 9}},
		{name: "no such program", cmd: platform.Cmd{Path: "/none"}, want: platform.Result{ExitCode: -1},
			err: fs.ErrNotExist},
		{name: "a limit", cmd: func() platform.Cmd {
			c := shellCommand("exec sleep 1000")
			c.Limit = 100 * time.Millisecond
			return c
		}(), want: platform.Result{ExitCode: -1, Signal: 9, TimedOut: true}},
		{name: "much output", cmd: shellCommand(`head -c 5000000 /dev/zero | tr '\0' x; echo end`), output: "xend\n"},
	} {
		var out strings.Builder
		tc.cmd.Stdout = &out
		res, err := r.Run(t.Context(), tc.cmd)
		if diff := cmp.Diff(tc.want, res, cmpopts.IgnoreFields(res, "Elapsed")); diff != "" ||
			!errors.Is(err, tc.err) || !strings.HasSuffix(out.String(), tc.output) {
			t.Errorf("%s: %v, output %.40q\n%s", tc.name, err, out.String(), diff)
		}
	}
	if len(warnings) != 1 {
		t.Errorf("warnings with a helper: %q", warnings[1:])
	}
}

// TestRunner_Releases: a daemon and a helper of different releases work together.
func TestRunner_Releases(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Env.Runner = proc.Runner{}
	serve(t, env)
	var a api.RunResult
	err := api.NewClient(env.FS).Raw(api.Agents).Do(t.Context(), "POST", "/v2/run",
		map[string]any{"path": "/bin/true", "args": []string{"true"}, "later": 1}, &a)
	if err != nil || !a.Result.OK() || a.Error != "" {
		t.Errorf("a request with a field of a later release: %+v, %v", a, err)
	}
	// Version 1 of the route answered with "ExitCode". Who asks for it would read 0 in every answer of today.
	err = api.NewClient(env.FS).Raw(api.Agents).Do(t.Context(), "POST", "/v1/run",
		map[string]any{"path": "/bin/false", "args": []string{"false"}}, &a)
	if refused := new(unixhttp.Error); !errors.As(err, &refused) || refused.Status != http.StatusNotFound {
		t.Errorf("a request of a daemon that knows other keys: %+v, %v", a, err)
	}

	// On its way, the request gets a form that this release cannot read.
	old := platformtest.NewEnv(t)
	cmdtest.Tap(t, old.FS.Path(api.Agents.Socket()), env.FS.Path(api.Agents.Socket()), func(r *http.Request) {
		if r.Method == http.MethodPost {
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader(`{"path": {"later": 1}}`)), -1
		}
	})
	var out strings.Builder
	cmd := shellCommand("cat")
	cmd.Stdout = &out
	r := &unconfinedRunner{Runner: proc.Runner{}, env: old.Env, warnf: t.Logf}
	if res, err := r.Run(t.Context(), cmd); err != nil || !res.OK() || !res.Confined || out.String() != "passwd=x\n" {
		t.Errorf("a helper that does not understand: %+v, %v, output %q", res, err, out.String())
	}
}

// TestRunner_DaemonGone: what a daemon has started ends when the daemon goes away.
func TestRunner_DaemonGone(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Env.Runner = proc.Runner{}
	serve(t, env)
	fifo := filepath.Join(t.TempDir(), "alive")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	daemonCtx, gone := context.WithCancel(t.Context())
	ended := make(chan platform.Result, 1)
	r := &unconfinedRunner{Runner: proc.Runner{}, env: env.Env, warnf: t.Logf}
	go func() {
		res, _ := r.Run(daemonCtx, shellCommand("exec sleep 1000 >"+fifo))
		ended <- res
	}()
	alive, err := os.Open(fifo) // when the program has opened it
	if err != nil {
		t.Fatal(err)
	}
	defer alive.Close()
	gone()
	if res := <-ended; !res.TimedOut {
		t.Errorf("%+v", res)
	}
	if n, _ := alive.Read(make([]byte, 1)); n != 0 { // ends with the program
		t.Error("the program wrote something")
	}
}
