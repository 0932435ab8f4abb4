package initsys_test

import (
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestSystemd_Actions(t *testing.T) {
	t.Parallel()
	type unit = platform.Unit
	one := func(name, active string, processes ...int) agentstest.Systemd {
		return agentstest.Systemd{Units: []unit{{Name: name, Load: "loaded", Active: active, Processes: processes}}}
	}
	// umbrella is a.service with a part, as Debian's postgresql.service is.
	umbrella := func(active string, part unit) agentstest.Systemd {
		part.Name, part.Load = "a@1.service", "loaded"
		return agentstest.Systemd{Units: []unit{part,
			{Name: "a.service", Load: "loaded", Active: active, OneShot: true, Programs: []string{"/bin/true"},
				Parts: []string{part.Name}, Wants: []string{part.Name}}}}
	}
	socket := func(active, file string) agentstest.Systemd {
		return agentstest.Systemd{Units: []unit{{Name: "a.service", Load: "loaded", Active: active,
			TriggeredBy: []string{"a.socket"}},
			{Name: "a.socket", Load: "loaded", Active: active, File: file, Parts: []string{"a.service"}}}}
	}
	target := agentstest.Systemd{Units: []unit{{Name: "a.target", Load: "loaded", Active: "active",
		Wants: []string{"own.service", "shared.service"}},
		{Name: "own.service", Load: "loaded", Active: "active", WantedBy: []string{"a.target"}},
		{Name: "shared.service", Load: "loaded", Active: "active",
			WantedBy: []string{"a.target", "multi-user.target"}}}}
	const hold, start, stop, term, kill = "hold a.service[]", "start a.service", "stop a.service",
		"signal 15", "signal 9"
	for _, tc := range []struct {
		name         string
		u            agentstest.Systemd
		action, unit string
		timeout      string
		dialect      agents.Dialect
		want         int
		calls        []string
	}{
		{name: "start", u: one("a.service", "inactive"), action: "start", unit: "a", calls: []string{hold, start}},
		{name: "a dot is not a type", u: one("a8.2.service", "active"), action: "status", unit: "a8.2"},
		{name: "start of what is active", u: one("a.service", "active"), action: "start", unit: "a",
			calls: []string{hold}},
		{name: "a job that fails", u: one("refuses.service", "inactive"), action: "start", unit: "refuses",
			want:  agents.Generic,
			calls: []string{"hold refuses.service[]", "start refuses.service"}},
		{name: "a unit that does not stay", u: one("dies.service", "inactive"), action: "start", unit: "dies",
			want:  agents.Generic,
			calls: []string{"hold dies.service[]", "start dies.service"}},
		{name: "a slow start", u: one("slow.service", "inactive"), action: "start", unit: "slow",
			calls: []string{"hold slow.service[]", "start slow.service"}},
		{name: "a slow start with a limit", u: one("slow.service", "inactive"), action: "start", unit: "slow",
			timeout: "90", want: agents.Generic,
			calls: []string{"hold slow.service[]", "start slow.service"}},
		{name: "an umbrella whose part does not start", u: umbrella("inactive", unit{Active: "failed"}),
			action: "start", unit: "a",
			want: agents.Generic, calls: []string{"hold a.service[a@1.service]", start}},
		{name: "an enabled socket comes back", u: socket("inactive", "enabled"), action: "start", unit: "a",
			calls: []string{hold, "start a.socket", start}},
		{name: "a disabled socket does not", u: socket("inactive", "disabled"), action: "start", unit: "a",
			calls: []string{hold, start}},
		{name: "no such unit", action: "start", unit: "a", want: agents.NotInstalled},
		{name: "a masked unit", u: agentstest.Systemd{Units: []unit{{Name: "a.service", Load: "masked",
			Active: "inactive"}}},
			action: "start", unit: "a",
			want: agents.NotConfigured},
		{name: "no systemd", u: agentstest.Systemd{Absent: true}, action: "start", unit: "a",
			want: agents.NotInstalled},

		{name: "stop", u: one("a.service", "active"), action: "stop", unit: "a", calls: []string{"release", stop}},
		{name: "stop of what has failed", u: one("a.service", "failed"), action: "stop", unit: "a",
			calls: []string{"release"}},
		{name: "stop without the unit", action: "stop", unit: "a", dialect: agents.OCF, calls: []string{"release"}},
		{name: "a failed unit with a process", u: one("a.service", "failed", agentstest.EndsByTerm), action: "stop",
			unit:  "a",
			calls: []string{"release", term}},
		{name: "a process that ignores SIGTERM", u: one("a.service", "active", agentstest.EndsByKill), action: "stop",
			unit:  "a",
			calls: []string{"release", stop, term, kill}},
		{name: "a process that cannot be killed", u: one("a.service", "active", agentstest.EndsNever), action: "stop",
			unit:  "a",
			want:  agents.Generic,
			calls: []string{"release", stop, term, kill}},
		{name: "a slow stop with a limit", u: one("slow.service", "active", agentstest.EndsByKill), action: "stop",
			unit: "slow", timeout: "5",
			calls: []string{"release", "stop slow.service", kill, "stop slow.service"}},
		{name: "a part outlives its umbrella", u: umbrella("inactive", unit{Active: "active"}),
			action: "stop", unit: "a",
			calls: []string{"release", "stop a@1.service"}},
		{name: "the socket stops first", u: socket("active", "enabled"), action: "stop", unit: "a",
			calls: []string{"release", "stop a.socket", stop}},
		{name: "a socket's service stops with it", u: socket("active", "disabled"), action: "stop", unit: "a.socket",
			calls: []string{"release", "stop a.socket", stop}},
		{name: "a target stops what only it wants", u: target, action: "stop", unit: "a.target",
			calls: []string{"release", "stop a.target", "stop own.service"}},

		{name: "status inactive", u: one("a.service", "inactive"), action: "status", unit: "a",
			want: agents.NotRunning},
		{name: "status failed", u: one("a.service", "failed"), action: "monitor", unit: "a", dialect: agents.OCF,
			want: agents.NotRunning},
		{name: "failed with a process needs a stop", u: one("a.service", "failed", agentstest.EndsNever),
			action: "monitor",
			unit:   "a", dialect: agents.OCF,
			want: agents.Generic},
		{name: "systemd restarts it again and again", u: one("a.service", "activating"), action: "status", unit: "a",
			want: agents.Generic},
		{name: "an umbrella with its part", u: umbrella("active", unit{Active: "active"}),
			action: "status", unit: "a"},
		{name: "an umbrella without it", u: umbrella("active", unit{Active: "inactive"}), action: "status", unit: "a",
			want: agents.Generic},
		{name: "a part that has done its work", u: umbrella("active", unit{Active: "inactive", OneShot: true}),
			action: "status", unit: "a"},
		{name: "a shutdown is no failure",
			u:      agentstest.Systemd{Stopping: true, Units: one("a.service", "inactive").Units},
			action: "status", unit: "a",
			dialect: agents.InProcess, want: agents.Unknown},

		{name: "reload", u: one("a.service", "active"), action: "reload", unit: "a",
			calls: []string{"reload a.service"}},
		{name: "a name with a path", action: "start", unit: "../x", want: agents.BadArguments},
		{name: "an option for a name", action: "start", unit: "--now", dialect: agents.OCF,
			want: agents.NotConfigured},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				env := platformtest.NewEnv(t)
				env.Env.Clock = platform.SystemClock{}
				got := agentstest.Do(t, env, initsys.Systemd(&tc.u, tc.u.Kill), tc.dialect, tc.action, 0,
					"unit="+tc.unit, tc.action+"_timeout="+tc.timeout)
				if got != tc.want {
					t.Errorf("%d, want %d\n%s%s", got, tc.want, env.Stdout, env.Stderr)
				}
				if diff := cmp.Diff(tc.calls, tc.u.Calls); diff != "" {
					t.Errorf("calls (-want +got):\n%s", diff)
				}
			})
		})
	}
}
