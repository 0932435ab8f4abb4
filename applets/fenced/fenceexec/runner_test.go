//go:build linux

package fenceexec

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/testskip"
)

// TestRunner runs shell scripts as agents: real processes, on any machine with
// a shell.
func TestRunner(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, tc := range []struct {
		name, script, stdin string
		mode                os.FileMode
		limit               time.Duration
		want                method.Ended
		detail              string
		shown               []string
	}{
		{name: "standard input is exact and ends", script: `cat >"$0.in"; test "$#" = 0 || exit 9`,
			stdin: "port=A\nnodename=B\n", mode: 0o755},
		{name: "input that is not read", script: `exit 0`, stdin: strings.Repeat("x", 4095), mode: 0o755},
		{name: "failure with a reason", script: `echo begin; echo "no such guest" >&2; exit 3`, mode: 0o755,
			want: method.Ended{Exit: 3}, detail: "exit status 3: no such guest",
			shown: []string{"agent: begin", "agent: no such guest"}},
		{name: "a third-party agent is not asked for a code, and its words count", mode: 0o755,
			script: `test "$HAOBOX_FENCE_CAUSE" || echo "Identity file /k does not exist"; exit 1`,
			want:   method.Ended{Exit: 1, Cause: fence.CauseNoSuchFile}},
		{name: "a password that is printed", script: `echo "login with SECRET failed"; exit 1`, mode: 0o755,
			want: method.Ended{Exit: 1}, detail: "exit status 1: login with *** failed",
			shown: []string{"agent: login with *** failed"}},
		{name: "a success with a remark", script: `echo "2026-12-18 18:26:07,161 WARNING: member b is ignored"; ` +
			`echo "Success: Powered OFF"`, mode: 0o755, detail: "member b is ignored"},
		{name: "not executable", script: `exit 0`, mode: 0o644,
			want: method.Ended{Exit: -1, Failure: method.CannotExec}, detail: "permission denied"},
		{name: "a signal", script: `kill -9 $$`, mode: 0o755, want: method.Ended{Exit: -1, Failure: method.Killed},
			detail: "killed by signal 9"},
		{name: "megabytes of output",
			script: `head -c 3000000 /dev/zero | tr '\0' x; echo; yes | head -n 2000; exit 0`, mode: 0o755,
			shown: []string{strings.Repeat("x", 900), "bytes of output not shown"}},
		{name: "a hang, also of what it started", script: `sleep 1000 & sleep 1000`, mode: 0o755,
			limit: 200 * time.Millisecond, want: method.Ended{Exit: -1, Failure: method.TimedOut},
			detail: "killed after 200 ms"},
		{name: "a child that keeps the output open", script: `sleep 3 & exit 0`, mode: 0o755},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(dir, strings.ReplaceAll(tc.name, " ", "_"), "agent")
			if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := platformtest.WriteFile(file, "#!/bin/sh\n"+tc.script+"\n", tc.mode); err != nil {
				t.Fatal(err)
			}
			env := platformtest.NewEnv(t)
			env.Env.Runner = proc.Runner{}
			var shown []string
			r := Runner{Env: env.Env, Debugf: func(f string, a ...any) {
				shown = append(shown, fmt.Sprintf(f, a...))
			}}
			limit := time.Minute
			if tc.limit > 0 {
				limit = tc.limit
			}
			got := r.Run(t.Context(),
				method.Start{ID: 7, Agent: file, Stdin: []byte(tc.stdin), Hide: []string{"SECRET"}, Limit: limit})
			if got.ID != 7 || got.Exit != tc.want.Exit || got.Failure != tc.want.Failure ||
				got.Cause != tc.want.Cause || !strings.Contains(got.Detail, tc.detail) {
				t.Errorf("got %+v, want %+v and detail %q", got, tc.want, tc.detail)
			}
			all := strings.Join(shown, "\n")
			for _, want := range tc.shown {
				if !strings.Contains(all, want) {
					t.Errorf("shown lacks %.40q:\n%.300s", want, all)
				}
			}
			if len(shown) > maxLines+1 || strings.Contains(all, "SECRET") {
				t.Errorf("%d lines shown, or a secret", len(shown))
			}
			if in, err := os.ReadFile(file + ".in"); err == nil && string(in) != tc.stdin {
				t.Errorf("standard input was %q, want %q", in, tc.stdin)
			}
		})
	}
}

// TestRunner_CrashIsNotOff lets Go's real run time end an agent, with the exit status that also means "off".
func TestRunner_CrashIsNotOff(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "has a shell run the test's own binary")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		name, script string
		answered     bool
	}{
		{"the answer off", `echo "Status: OFF"; exit 2`, true},
		{"a fatal error before main", `GOMEMLIMIT=bad exec '` + self + `'`, false},
		{"a panic", `exec '` + self + `' -test.run=TestFind -test.timeout=1ns -test.count=100000`, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "agent")
			if err := platformtest.WriteFile(file, "#!/bin/sh\n"+tc.script+"\n", 0o755); err != nil {
				t.Fatal(err)
			}
			env := platformtest.NewEnv(t)
			env.Env.Runner = proc.Runner{}
			start := method.Start{Agent: file, Stdin: []byte("port=A\naction=status\n"), Limit: time.Minute}
			ended := Runner{Env: env.Env}.Run(t.Context(), start)
			if start.Answered(ended) != tc.answered || strings.HasPrefix(ended.Detail, "crashed: ") == tc.answered {
				t.Errorf("safety rule 1: got %+v, want answered=%v", ended, tc.answered)
			}
		})
	}
}

func TestFind(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	one, two := t.TempDir(), t.TempDir()
	env.Vars["PATH"] = "relative::" + one + ":" + two
	for name, mode := range map[string]os.FileMode{
		one + "/fence_a": 0o644, two + "/fence_a": 0o755, one + "/fence_b": 0o644, one + "/fence_zvm": 0o644,
		two + "/fence_zvmip": 0o755,
	} {
		if err := os.WriteFile(name, nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := env.FS.MkdirAll("/usr/sbin", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := env.FS.WriteFile("/usr/sbin/fence_c", nil, 0o755); err != nil {
		t.Fatal(err)
	}
	r := Runner{Env: env.Env}
	for _, tc := range []struct{ agent, want, err string }{
		{"fence_a", two + "/fence_a", ""},
		{"fence_b", "", "permission denied"},
		{"fence_c", env.FS.Path("/usr/sbin/fence_c"), ""},
		{"fence_none", "", "does not exist in PATH and /usr/sbin"},
		{"fence_zvmip", two + "/fence_zvmip", ""},
		{"fence_zvm", "", "permission denied"}, // somebody switched it off
		{two + "/fence_a", two + "/fence_a", ""},
		{two, two, "is a directory"},
		{"/none/fence_zvm", "/none/fence_zvm", "no such file"},
	} {
		got, err := Find(r.Env, tc.agent)
		if got != tc.want || (err == nil) != (tc.err == "") || err != nil && !strings.Contains(err.Error(), tc.err) {
			t.Errorf("Find(%q) = %q, %v; want %q, %q", tc.agent, got, err, tc.want, tc.err)
		}
	}
	closed := filepath.Join(t.TempDir(), "closed")
	if err := os.Mkdir(closed, 0); err != nil {
		t.Fatal(err)
	}
	// Root may search a closed folder, but not a file.
	for _, path := range []string{"", closed, one + "/fence_a"} {
		env.Vars["PATH"] = path
		if got, err := Find(r.Env, "fence_zvm"); got != "/proc/self/exe" || err != nil {
			t.Errorf("with PATH=%s and without a file, our own agent is %q, %v", path, got, err)
		}
		if _, err := Find(r.Env, "fence_none"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("with PATH=%s, the error for a missing agent is %v", path, err)
		}
	}
	for _, name := range []string{"/usr/sbin/fence_zvmip", "/usr/sbin/fence_apc"} {
		if err := env.FS.WriteFile(name, []byte("#!/usr/libexec/platform-python -tt\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	theirs := env.FS.Path("/usr/sbin/fence_zvmip")
	for agent, want := range map[string]string{
		"fence_zvmip": "/proc/self/exe", theirs: theirs, "fence_apc": env.FS.Path("/usr/sbin/fence_apc"),
	} {
		if got, err := Find(r.Env, agent); got != want || err != nil {
			t.Errorf("beside the distribution's agents, %s is %q, %v; want %q", agent, got, err, want)
		}
	}
}

// TestIsBuiltin: the file decides, and not the name.
func TestIsBuiltin(t *testing.T) {
	t.Parallel()
	env, dir := platformtest.NewEnv(t), t.TempDir()
	env.Vars["PATH"] = dir
	err := errors.Join(
		os.Symlink(installedProgram(), dir+"/fence_libvirt"), os.Symlink(installedProgram(), dir+"/fence_a"),
		os.WriteFile(dir+"/fence_zvmip", []byte("#!/usr/bin/python3\n"), 0o755),
		os.WriteFile(dir+"/fence_zvm", []byte("#!/bin/sh\n"), 0o755))
	if err != nil {
		t.Fatal(err)
	}
	for agent, want := range map[string]bool{
		"fence_ibmz": true, "fence_libvirt": true, dir + "/fence_libvirt": true, "fence_zvmip": true,
		dir + "/fence_zvmip": false, "fence_zvm": false, dir + "/fence_ibmz": false, "fence_a": false,
	} {
		if got := IsBuiltin(env.Env, agent); got != want {
			t.Errorf("IsBuiltin(%q) = %v", agent, got)
		}
	}
}
