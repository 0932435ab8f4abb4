package resourceexec

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"path"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// A word in capitals is the expected result of a check. "anew" replaces the runner, as a restart of rgmanager does.
// The check that follows it adopts the resource.
func TestRun_Grace(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]string{
		"it comes up":                   "process start STARTING 59s STARTING ready OK",
		"it does not":                   "process start 59s STARTING 1s FAILED",
		"a pass ends the period":        "process start ready OK broken FAILED",
		"for the next process too":      "process start ready OK broken anew FAILED",
		"rgmanager restarts":            "process start 30s anew STARTING 30s FAILED",
		"its last process ends":         "process start ended FAILED",
		"or only cannot be seen":        "process start ended blind STARTING",
		"while rgmanager is away":       "process start anew ended FAILED",
		"also without control groups":   "loose start anew ended FAILED",
		"one that came after the start": "start STARTING process STARTING ended FAILED",
		"another daemon runs it":        "start STARTING 59s STARTING 1s FAILED",
		"its unit is down":              "start down FAILED",
		"or stopped on request":         "start requested WAIT",
		"its fault may pass":            "start transient FAILED",
		"it was never started":          "process FAILED",
		"or has been stopped":           "start stop FAILED anew FAILED",
		"each start has the period":     "start 1m FAILED stop start 59s STARTING",
		"and so has a restart by hand":  "start ready OK 1h broken restarted STARTING 59s STARTING 1s FAILED",
		"but not a crash after it":      "start ready OK broken restarted down FAILED",
		"a full /run":                   "full start STARTING",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { playGrace(t, story) })
		})
	}
}

func playGrace(t *testing.T, story string) {
	t.Helper()
	env := platformtest.NewEnv(t).Env
	env.Clock = platform.SystemClock{}
	write := func(file, text string) {
		err := errors.Join(env.FS.MkdirAll(path.Dir(file), 0o755), env.FS.WriteFile(file, []byte(text), 0o644))
		if err != nil {
			t.Fatal(err)
		}
	}
	write("/proc/self/cgroup", "0::/rg\n")
	group := platform.GroupName("script:x", env.Getenv(agents.RootVariable))
	members := "/sys/fs/cgroup/rg/" + platform.GroupPrefix + url.PathEscape(group) + "/cgroup.procs"
	var report resource.Report
	var scanErr error
	var found map[string][]int
	var logged []string
	ready, adopting := false, false
	agent := &agents.Agent{Type: "script", Start: agents.DoNothing, Stop: agents.DoNothing, InProcess: agents.Always,
		Status: func(_ context.Context, c *agents.Call) error {
			c.Report, report.Restarted = report, false
			if ready {
				return nil
			}
			return &agents.Error{Code: agents.Generic, Err: errors.New("not ready"), Fault: report.Fault}
		}}
	anew := func() *Runner {
		return &Runner{Env: env, Native: map[string]*agents.Agent{"script": agent},
			Processes: func() (map[string][]int, error) { return found, scanErr },
			Log: func(_ Job, level slog.Level, text string) {
				if level >= platform.LevelNotice {
					logged = append(logged, text)
				}
			}}
	}
	r := anew()
	run := func(action string) Result {
		defer func() { adopting = false }()
		return r.Run(t.Context(), Job{Type: "script", Name: "x", Program: "script.sh", Action: action,
			ExpectFailure: adopting, Adopting: adopting,
			Grace: time.Minute, Params: []agents.Param{{Name: "name", Value: "x"}, {Name: "file", Value: "/x"}}})
	}
	events := map[string]func(){
		"stop":      func() { run("stop") },
		"anew":      func() { r, adopting = anew(), true },
		"process":   func() { write(members, "77\n") },
		"ended":     func() { write(members, ""); found = nil },
		"loose":     func() { found = map[string][]int{"script:x": {77}} },
		"full":      func() { write(startsDir, "") },
		"blind":     func() { scanErr = errors.New("too many open files") },
		"ready":     func() { ready = true },
		"broken":    func() { ready = false },
		"down":      func() { report.Down = true },
		"requested": func() { report.Fault = resource.Requested },
		"transient": func() { report.Fault = resource.Transient },
		"restarted": func() { report.Restarted = true },
	}
	for i, word := range strings.Fields(story) {
		switch d, err := time.ParseDuration(word); {
		case err == nil:
			time.Sleep(d)
		case events[word] != nil:
			events[word]()
		case word == "start":
			if res := run("start"); res.Exit != 0 || !res.Report.Starting {
				t.Fatalf("the start gives %+v", res)
			}
		default:
			logged = nil
			res := run("status")
			var want []string
			if word == "FAILED" {
				want = []string{"[script] not ready", `status on script "x" returned 1 (generic error)`}
			}
			// A check that finds a restart has begun outside the period, and so has logged its failure.
			logMatters := word != "WAIT" && !res.Report.Restarted
			if graceVerdict(res) != word || logMatters && !slices.Equal(logged, want) {
				t.Fatalf("word %d of %q: the check gives %+v, and logs %q", i+1, story, res, logged)
			}
		}
	}
}

func graceVerdict(res Result) string {
	switch {
	case res.Exit == 0 && res.Report.Starting:
		return "STARTING"
	case res.Exit == 0:
		return "OK"
	case res.Report.Fault.OnPurpose():
		return "WAIT"
	case res.Report.Restarted:
		return "a failure that counts as requested"
	}
	return "FAILED"
}
