package initsys_test

import (
	"context"
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func write(t *testing.T, files platform.FS, name, text string) {
	t.Helper()
	err := errors.Join(files.MkdirAll(path.Dir(name), 0o755), files.WriteFile(name, []byte(text), 0o644))
	if err != nil {
		t.Fatal(err)
	}
}

// unitEvents do to a unit what systemd does. The lab case unit-is-stopped-by-hand has the real one.
var unitEvents = map[string]func(u *platform.Unit){
	"stop":    func(u *platform.Unit) { u.Active, u.Job, u.Marker = "deactivating", true, "" },
	"queued":  func(u *platform.Unit) { u.Job, u.Marker = true, "" },
	"reload":  func(u *platform.Unit) { u.Job = true },
	"restart": func(u *platform.Unit) { u.Active, u.Job, u.Marker = "deactivating", true, u.Marker+"+" },
	"start":   func(u *platform.Unit) { u.Active, u.Job, u.Invocation = "activating", true, u.Invocation+"+" },
	"up":      func(u *platform.Unit) { u.Active, u.Job = "active", false },
	"exit0":   func(u *platform.Unit) { u.Active, u.Job = "inactive", false },
	"exit1":   func(u *platform.Unit) { u.Active, u.Job, u.Failure = "failed", false, "it exited with status 1" },
	"holdoff": func(u *platform.Unit) { u.Active, u.Job, u.Sub = "activating", false, "auto-restart" },
	"auto":    func(u *platform.Unit) { u.Restarts, u.Marker = u.Restarts+1, u.Marker+"+" },
	"sysv":    func(u *platform.Unit) { u.Source = "/etc/init.d/a" },
	"running": func(u *platform.Unit) { u.Sub = "running" },
	"exited":  func(u *platform.Unit) { u.Sub = "exited" },
	"removed": func(u *platform.Unit) { u.Load = "not-found" },
}

// verdict runs a check, and returns one word for its result.
func verdict(t *testing.T, env platform.Env, a *agents.Agent, params ...agents.Param) string {
	t.Helper()
	c, err := a.NewCallFor(env, "status", 0, "x", append(params, agents.Param{Name: "unit", Value: "a"}))
	if err != nil {
		t.Fatal(err)
	}
	switch exit := a.Do(t.Context(), c); {
	case exit != 0:
		return map[resource.FaultClass]string{resource.Lasting: "FAILED", resource.Requested: "WAIT",
			resource.Updating: "UPDATING", resource.Resumable: "DUE"}[c.Report.Fault]
	case c.Report.Crash != "":
		return "CRASHED"
	case c.Report.Restarted:
		return "NEW"
	}
	return "OK"
}

func TestSystemd_Requests(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]string{
		"a restart":                          "restart WAIT start 5m WAIT up NEW OK",
		"one between two checks":             "restart start up NEW exit0 FAILED",
		"one with a reload after it":         "restart start up reload OK up NEW exit0 FAILED",
		"one that fails":                     "restart WAIT start exit1 FAILED",
		"one that exits at once":             "restart start exit0 FAILED",
		"a stop":                             "stop WAIT exit0 WAIT 29s WAIT 1s DUE",
		"one that waits for other jobs":      "queued OK exit0 WAIT",
		"one with an error status":           "stop exit1 WAIT",
		"a stop and a start":                 "stop exit0 WAIT start WAIT up NEW exit0 FAILED",
		"a stop and a start that fails":      "stop exit0 WAIT start exit1 FAILED",
		"or that systemd repeats":            "stop exit0 WAIT start holdoff FAILED",
		"a probe only looks":                 "stop exit0 probe FAILED",
		"the cluster's own stop":             "exit0 released lock FAILED",
		"SIGTERM":                            "exit0 FAILED",
		"a kill with Restart=":               "holdoff FAILED",
		"one that is seen late":              "auto start FAILED",
		"one that is over":                   "auto start up CRASHED OK restart WAIT",
		"a kill and a start by a socket":     "exit0 start FAILED",
		"a kill during a transaction":        "lock exit1 FAILED",
		"the server of an init script dies":  "sysv running OK exited FAILED",
		"or does not start in an update":     "sysv running OK lock restart start up exited UPDATING unlock FAILED",
		"or has left its unit":               "sysv running OK exited alive OK",
		"an init script without a server":    "sysv exited OK",
		"a task that remains after its exit": "running OK exited OK",
		"an update":                          "lock stop UPDATING exit0 removed 1h UPDATING unlock UPDATING 2s DUE",
		"one whose restart fails":            "lock restart start exit1 UPDATING unlock 2s DUE",
		"or does not hold":                   "lock restart start up NEW exit1 UPDATING",
		"or reaches systemd's limit":         "lock restart auto start exit1 UPDATING unlock 9s UPDATING 1s DUE",
		"a kill after an update":             "lock restart start up NEW unlock exit1 FAILED",
		"a transaction after a manual stop":  "stop exit0 WAIT lock UPDATING unlock 29s UPDATING 1s DUE",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { play(t, story) })
		})
	}
}

// play starts a unit, and follows a story. A word in capitals is the expected result of a check.
func play(t *testing.T, story string) {
	t.Helper()
	env := platformtest.NewEnv(t)
	env.Env.Clock = platform.SystemClock{}
	units := &agentstest.Systemd{Units: []platform.Unit{{Name: "a.service", Load: "loaded", Active: "inactive"}}}
	a := initsys.Systemd(units, units.Kill)
	agentstest.Do(t, env, a, agents.InProcess, "start", 0, "unit=a")
	write(t, env.Env.FS, "/proc/7/comm", "zypper")
	programs := map[string]platformtest.Program{"env": {Result: platform.Result{ExitCode: 3}}}
	env.Runner.Programs = programs
	write(t, env.Env.FS, "/usr/bin/env", "")
	if err := os.Chmod(env.Env.FS.Path("/usr/bin/env"), 0o755); err != nil {
		t.Fatal(err)
	}
	var params []agents.Param
	for i, word := range strings.Fields(story) {
		switch d, err := time.ParseDuration(word); {
		case err == nil:
			time.Sleep(d)
		case unitEvents[word] != nil:
			unitEvents[word](&units.Units[0])
		case word == "alive":
			programs["env"] = platformtest.Program{}
		case word == "lock":
			write(t, env.Env.FS, "/run/zypp.pid", "7")
		case word == "unlock":
			write(t, env.Env.FS, "/run/zypp.pid", "")
		case word == "probe":
			params = []agents.Param{{Name: resource.MetaPrefix + "probe", Value: "true"}}
		case word == "released":
			agentstest.Do(t, env, a, agents.InProcess, "stop", 0, "unit=a")
		default:
			if got := verdict(t, env.Env, a, params...); got != word {
				t.Fatalf("word %d of %q: the check says %s", i+1, story, got)
			}
		}
	}
}

func TestSystemd_StartsRecordedTriggers(t *testing.T) {
	t.Parallel()
	for load, want := range map[string]bool{"loaded": true, "masked": false} {
		units := &agentstest.Systemd{Units: []platform.Unit{
			{Name: "a.service", Load: "loaded", Active: "inactive"},
			{Name: "a.socket", Load: load, Active: "inactive", File: "disabled"},
		}}
		env, a := platformtest.NewEnv(t), initsys.Systemd(units, units.Kill)
		agentstest.Write(t, env, "var/lib/haobox/triggers/a.service", "a.socket\n")
		agentstest.Do(t, env, a, agents.InProcess, "start", 0, "unit=a")
		if slices.Contains(units.Calls, "start a.socket") != want {
			t.Errorf("with a socket that is %s: %q", load, units.Calls)
		}
	}
}

func TestResolveAlias(t *testing.T) {
	t.Parallel()
	const lib, etc = "/lib/systemd/system/", "/etc/systemd/system/"
	files := platformtest.NewEnv(t).Env.FS
	write(t, files, lib+"a.service", "[Install]\nAlias=disabled.service shared.service b.service\n")
	write(t, files, etc+"b.service", "[Install]\nAlias=shared.service\n")
	for link, target := range map[string]string{
		etc + "enabled": lib + "a.service", lib + "static": "a.service", etc + "masked": "/dev/null",
		etc + "linked": "/opt/other.service", etc + "t@1": lib + "t@.service",
	} {
		if err := files.Symlink(target, link+".service"); err != nil {
			t.Fatal(err)
		}
	}
	for _, alias := range []string{"enabled", "static.service", "disabled"} {
		if got := initsys.ResolveAlias(files, alias); got != "a.service" {
			t.Errorf("%s becomes %s", alias, got)
		}
	}
	for _, name := range []string{"a", "b", "shared", "masked", "linked", "t@1", "missing"} {
		if got := initsys.ResolveAlias(files, name); got != name {
			t.Errorf("%s becomes %s", name, got)
		}
	}
}

// A unit ends cleanly while it is being marked. After the cluster's own start that is a failure.
func TestSystemd_EndsWhileMarked(t *testing.T) {
	t.Parallel()
	for action, want := range map[string]string{"start": "FAILED", "status": "WAIT"} {
		units := endsWhenMarked{&agentstest.Systemd{
			Units: []platform.Unit{{Name: "a.service", Load: "loaded", Active: "active"}},
		}}
		env, a := platformtest.NewEnv(t), initsys.Systemd(units, units.Kill)
		agentstest.Do(t, env, a, agents.InProcess, action, 0, "unit=a")
		if got := verdict(t, env.Env, a); got != want {
			t.Errorf("after %s: %s, want %s", action, got, want)
		}
	}
}

type endsWhenMarked struct{ *agentstest.Systemd }

func (u endsWhenMarked) Mark(ctx context.Context, name string) error {
	return errors.Join(u.Stop(ctx, name), errors.New("the job was canceled"))
}

// Only a routine check may use old dependencies. A probe and a stop must see a part that has come since.
func TestSystemd_NewPart(t *testing.T) {
	t.Parallel()
	units := withoutParts{&agentstest.Systemd{Units: []platform.Unit{
		{Name: "a.service", Load: "loaded", Active: "active", Parts: []string{"b.service"}},
		{Name: "b.service", Load: "loaded", Active: "active"},
	}}}
	env, a := platformtest.NewEnv(t), initsys.Systemd(units, units.Kill)
	verdict(t, env.Env, a)
	verdict(t, env.Env, a, agents.Param{Name: resource.MetaPrefix + "probe", Value: "true"})
	agentstest.Do(t, env, a, agents.InProcess, "stop", 0, "unit=a")
	want := []string{"check", "hold a.service[b.service]", "release", "stop a.service", "stop b.service"}
	if !slices.Equal(units.Calls, want) {
		t.Errorf("%q, want %q", units.Calls, want)
	}
}

type withoutParts struct{ *agentstest.Systemd }

func (u withoutParts) Check(ctx context.Context, names ...string) ([]platform.Unit, error) {
	u.Calls = append(u.Calls, "check")
	units, err := u.Describe(ctx, names...)
	units[0].Parts = nil
	return units, err
}
