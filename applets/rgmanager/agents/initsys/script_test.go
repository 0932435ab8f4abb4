package initsys_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// TestScript_LastLine: the reason of a failure has what the script said last. None of these has a "#!".
func TestScript_LastLine(t *testing.T) {
	t.Parallel()
	const failed = "script:x: start of /app failed (returned 3)"
	for _, tc := range []struct {
		name, script string
		dialect      agents.Dialect
		want         string
	}{
		{"nothing", "exit 3", agents.RGManager, "<err> " + failed},
		{"the last line", "echo starting; echo no licence >&2; exit 3", agents.RGManager,
			"<err> " + failed + ": no licence"},
		{"after more lines than the log takes", "yes | head -n 1001; echo no licence; exit 3", agents.RGManager,
			"<err> " + failed + ": no licence"},
		{"without a password", "echo cannot mount with password=hush >&2; exit 3", agents.RGManager,
			"<err> " + failed + ": cannot mount with password=***"},
		{"for Pacemaker", "echo no licence; exit 3", agents.OCF, "\nocf-exit-reason:" + failed + ": no licence"},
	} {
		env := platformtest.NewEnv(t)
		env.Env.Runner = proc.Runner{}
		agentstest.Write(t, env, "app", tc.script)
		got := agentstest.Do(t, env, initsys.Script(nil), tc.dialect, "start", 0, "file=/app")
		if out := env.Stdout.String() + env.Stderr.String(); got != agents.Generic ||
			!strings.HasSuffix(out, tc.want+"\n") {
			t.Errorf("%s: status %d, want %q at the end of\n%s", tc.name, got, tc.want, out)
		}
	}
}

func TestScript_Interpreter(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"#!/bin/sh -e\n": agents.OK, "#! /usr/bin/env sh\n": agents.OK, "#!/usr/bin/env -S a b\n": agents.OK,
		"exit 0\n":           agents.OK,
		"#!/no/such/shell\n": agents.NotInstalled, "#!/bin/sh\r\n": agents.NotInstalled,
		"#!/usr/bin/env no-such-shell": agents.NotInstalled,
	} {
		env := platformtest.NewEnv(t)
		if err := os.WriteFile(filepath.Join(env.Root, "s"), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
		c := &agents.Call{Env: env.Env, Type: "script", Name: "s", Action: "validate-all",
			Params: []agents.Param{{Name: "name", Value: "s"}, {Name: "file", Value: "/s"}}}
		if got := initsys.Script(nil).Do(t.Context(), c); got != want {
			t.Errorf("%q: status %d, want %d", text, got, want)
		}
	}
}

func TestScript_Checks(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	for name, mode := range map[string]os.FileMode{"plain": 0o644, "empty": 0o755, "good": 0o755} {
		text := "#!/bin/sh\n"
		if name == "empty" {
			text = ""
		}
		if err := os.WriteFile(filepath.Join(env.Root, name), []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(env.Root, "dir"), 0o755); err != nil {
		t.Fatal(err)
	}
	results := map[string]platform.Result{"good": {ExitCode: 0}}
	env.Runner.Programs = map[string]platformtest.Program{"good": {Do: func(
		_ context.Context, cmd platform.Cmd,
	) (platform.Result, error) {
		return results["good"], nil
	}}}
	for _, tc := range []struct {
		name, file string
		res        platform.Result
		dialect    agents.Dialect
		want       int
	}{
		{"runs", "/good", platform.Result{}, agents.RGManager, 0},
		{"fails", "/good", platform.Result{ExitCode: 3}, agents.RGManager, 1},
		{"is stopped, for Pacemaker", "/good", platform.Result{ExitCode: 3}, agents.OCF, 7},
		{"is dead, for Pacemaker", "/good", platform.Result{ExitCode: 1}, agents.OCF, 1},
		{"killed by a signal", "/good", platform.Result{ExitCode: -1, Signal: 9}, agents.RGManager, 1},
		{"not executable", "/plain", platform.Result{}, agents.RGManager, 4},
		{"empty", "/empty", platform.Result{}, agents.RGManager, 1},
		{"a folder", "/dir", platform.Result{}, agents.RGManager, 2},
		{"missing", "/none", platform.Result{}, agents.RGManager, 5},
	} {
		results["good"] = tc.res
		c := &agents.Call{Env: env.Env, Dialect: tc.dialect, Type: "script", Name: "s", Action: "status",
			Params: []agents.Param{{Name: "name", Value: "s"}, {Name: "file", Value: tc.file}}}
		if got := initsys.Script(nil).Do(t.Context(), c); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}

// TestValidateAll_Unmounted: what lies on a file system of the cluster is checked
// where that is mounted. Elsewhere nobody knows.
func TestValidateAll_Unmounted(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, mounts, action string
		want                 int
	}{
		{"not mounted", "", "validate-all", agents.Unknown},
		{"mounted, and the script is not there", "50 1 8:1 / /data rw - ext4 /dev/sdz1 rw\n", "validate-all",
			agents.NotInstalled},
		{"a start needs it", "", "start", agents.NotInstalled},
	} {
		env := platformtest.NewEnv(t)
		agentstest.Write(t, env, "proc/self/mountinfo", tc.mounts)
		agentstest.Write(t, env, "etc/cluster/cluster.conf",
			`<cluster><rm><service name="s"><fs name="d" mountpoint="/data/" device="/dev/sdz1">`+
				`<script name="x" file="/data/x"/></fs></service></rm></cluster>`)
		got := agentstest.Do(t, env, initsys.Script(nil), agents.InProcess, tc.action, 0, "file=/data/x")
		if got != tc.want {
			t.Errorf("%s: %d, want %d\n%s", tc.name, got, tc.want, env.Log)
		}
	}
}
