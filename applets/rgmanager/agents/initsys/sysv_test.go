package initsys_test

import (
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// An init script that passes "status" on to systemd succeeds although its server is gone, as Debian's tftpd-hpa 5.2
// does. The lab case server-is-not-what-it-seems has the real one.
//
// "alive", "dead" and "unsure" are what the script says when it answers itself. "over" ends the grace period, which
// excuses a check that is FAILED, but not one that is DOWN.
func TestInitScript_Server(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]string{
		"the server dies":                "running start alive OK over dead exited FAILED",
		"it has left its unit":           "running start alive OK over exited OK",
		"a launcher ends before it runs": "running start dead FAILED exited FAILED alive OK over OK",
		"it dies before it is ready":     "running start dead FAILED exited over FAILED",
		"or before the start has ended":  "exited start dead FAILED over FAILED",
		"it needs longer":                "running start dead FAILED over OK",
		"a restart needs time too":       "running start alive OK over restart run up dead FAILED",
		"the unit fails":                 "running start dead exit1 DOWN",
		"the script cannot tell":         "exited start unsure OK over OK",
		"or has no such action":          "mute exited start dead OK over OK",
	} {
		for _, kind := range []string{"script", "systemd"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				t.Parallel()
				playInitScript(t, kind, story)
			})
		}
	}
	// A unit's server has always been missed, even with such a script.
	playInitScript(t, "script", "mute running start dead OK over exited OK")
	playInitScript(t, "systemd", "mute running start dead OK over exited FAILED")
}

const initScript = "/etc/init.d/a"

// newInitScript returns an agent of a kind for an init script, its parameter, and the systemd that has its unit.
func newInitScript(t *testing.T, env *platformtest.Env, kind string) (*agents.Agent, string, *agentstest.Systemd) {
	t.Helper()
	write(t, env.Env.FS, "/run/systemd/system/empty", "")
	writeProgram(t, env, initScript, "#!/bin/sh\n# start, stop or status\n")
	writeProgram(t, env, "/usr/bin/env", "")
	env.Runner.Programs = map[string]platformtest.Program{"a": {}}
	units := &agentstest.Systemd{Units: []platform.Unit{
		{Name: "a.service", Load: "loaded", Active: "active", Source: initScript, Invocation: "1"},
	}}
	if kind == "script" {
		return initsys.ScriptWithUnit(units, units.Kill), "file=" + initScript, units
	}
	return initsys.Systemd(units, units.Kill), "unit=a", units
}

func playInitScript(t *testing.T, kind, story string) {
	t.Helper()
	env := platformtest.NewEnv(t)
	a, param, units := newInitScript(t, env, kind)
	starting := true
	for i, word := range strings.Fields(story) {
		switch word {
		case "start":
			agentstest.Do(t, env, a, agents.InProcess, "start", 0, param)
		case "run":
			unitEvents["start"](&units.Units[0])
		case "over":
			starting = false
		case "mute":
			writeProgram(t, env, initScript, "#!/bin/sh\n")
		case "alive", "dead", "unsure":
			exit := map[string]int{"dead": 3, "unsure": 4}[word]
			env.Runner.Programs["env"] = platformtest.Program{Result: platform.Result{ExitCode: exit}}
		case "OK", "FAILED", "DOWN":
			if units.Units[0].Down() { // The script repeats what systemd says.
				env.Runner.Programs["a"] = platformtest.Program{Result: platform.Result{ExitCode: 3}}
			}
			key, value, _ := strings.Cut(param, "=")
			c, err := a.NewCallFor(env.Env, "status", 0, "x", []agents.Param{{Name: key, Value: value}})
			if err != nil {
				t.Fatal(err)
			}
			c.Starting = starting
			if exit := a.Do(t.Context(), c); (exit == 0) != (word == "OK") || c.Report.Down != (word == "DOWN") {
				t.Errorf("%s: at word %d of %q, the check exits with %d: %+v", kind, i+1, story, exit, c.Report)
			}
		default:
			unitEvents[word](&units.Units[0])
		}
	}
}

func writeProgram(t *testing.T, env *platformtest.Env, file, text string) {
	t.Helper()
	write(t, env.Env.FS, file, text)
	if err := os.Chmod(env.Env.FS.Path(file), 0o755); err != nil {
		t.Fatal(err)
	}
}
