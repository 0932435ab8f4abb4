package agents

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// units is a systemd whose jobs touch only the unit that they are for. The name of a unit
// and the number of a process say how it misbehaves.
type units struct {
	absent, shuttingDown bool
	all                  []platform.Unit
	calls                []string
}

// Processes that survive the stop of their unit, and the signal that ends each.
const (
	endsByTerm = 100 + SIGTERM
	endsByKill = 100 + SIGKILL
	endsNever  = 100
)

func (u *units) Running() bool { return !u.absent }

func (u *units) find(name string) *platform.Unit {
	if i := slices.IndexFunc(u.all, func(x platform.Unit) bool { return x.Name == name }); i >= 0 {
		return &u.all[i]
	}
	return &platform.Unit{Name: name, Load: "not-found", Active: "inactive"}
}

func (u *units) Describe(_ context.Context, names ...string) (out []platform.Unit, _ error) {
	for _, name := range names {
		out = append(out, *u.find(name))
	}
	return out, nil
}

func (u *units) Start(ctx context.Context, name string) error {
	u.calls = append(u.calls, "start "+name)
	switch name {
	case "refuses.service":
		return errors.New("the job ended as failed")
	case "dies.service":
		return nil
	case "slow.service":
		if err := (platform.SystemClock{}).Sleep(ctx, 10*unitNoKillWait); err != nil {
			return err
		}
	}
	u.find(name).Active = "active"
	return nil
}

func (u *units) Stop(ctx context.Context, name string) error {
	u.calls = append(u.calls, "stop "+name)
	if name == "slow.service" && len(u.find(name).Processes) > 0 {
		<-ctx.Done()
		return ctx.Err()
	}
	u.find(name).Active = "inactive"
	return nil
}

func (u *units) Reload(_ context.Context, name string) error {
	u.calls = append(u.calls, "reload "+name)
	return nil
}

func (u *units) Hold(_ context.Context, name string, parts []string) ([]string, error) {
	u.calls = append(u.calls, fmt.Sprint("hold ", name, parts))
	return nil, nil
}

func (u *units) Release(context.Context, string) error {
	u.calls = append(u.calls, "release")
	return nil
}

func (u *units) ShuttingDown(context.Context) (bool, error) { return u.shuttingDown, nil }

func (u *units) kill(pid, signal int) error {
	u.calls = slices.Compact(append(u.calls, fmt.Sprint("signal ", signal)))
	for i := range u.all {
		if pid == endsNever+signal {
			u.all[i].Processes = nil
		}
	}
	return nil
}

func TestSystemd_Actions(t *testing.T) {
	t.Parallel()
	type unit = platform.Unit
	one := func(name, active string, processes ...int) units {
		return units{all: []unit{{Name: name, Load: "loaded", Active: active, Processes: processes}}}
	}
	// umbrella is a.service with a part, as Debian's postgresql.service is.
	umbrella := func(active string, part unit) units {
		part.Name, part.Load = "a@1.service", "loaded"
		return units{all: []unit{part,
			{Name: "a.service", Load: "loaded", Active: active, OneShot: true, Programs: []string{"/bin/true"},
				Parts: []string{part.Name}, Wants: []string{part.Name}}}}
	}
	socket := func(active, file string) units {
		return units{all: []unit{{Name: "a.service", Load: "loaded", Active: active,
			TriggeredBy: []string{"a.socket"}},
			{Name: "a.socket", Load: "loaded", Active: active, File: file, Parts: []string{"a.service"}}}}
	}
	target := units{all: []unit{{Name: "a.target", Load: "loaded", Active: "active",
		Wants: []string{"own.service", "shared.service"}},
		{Name: "own.service", Load: "loaded", Active: "active", WantedBy: []string{"a.target"}},
		{Name: "shared.service", Load: "loaded", Active: "active",
			WantedBy: []string{"a.target", "multi-user.target"}}}}
	const hold, start, stop, term, kill = "hold a.service[]", "start a.service", "stop a.service",
		"signal 15", "signal 9"
	for _, tc := range []struct {
		name         string
		u            units
		action, unit string
		timeout      string
		dialect      Dialect
		want         int
		calls        []string
	}{
		{name: "start", u: one("a.service", "inactive"), action: "start", unit: "a", calls: []string{hold, start}},
		{name: "a dot is not a type", u: one("a8.2.service", "active"), action: "status", unit: "a8.2"},
		{name: "start of what is active", u: one("a.service", "active"), action: "start", unit: "a",
			calls: []string{hold}},
		{name: "a job that fails", u: one("refuses.service", "inactive"), action: "start", unit: "refuses",
			want:  Generic,
			calls: []string{"hold refuses.service[]", "start refuses.service"}},
		{name: "a unit that does not stay", u: one("dies.service", "inactive"), action: "start", unit: "dies",
			want:  Generic,
			calls: []string{"hold dies.service[]", "start dies.service"}},
		{name: "a slow start", u: one("slow.service", "inactive"), action: "start", unit: "slow",
			calls: []string{"hold slow.service[]", "start slow.service"}},
		{name: "a slow start with a limit", u: one("slow.service", "inactive"), action: "start", unit: "slow",
			timeout: "90", want: Generic,
			calls: []string{"hold slow.service[]", "start slow.service"}},
		{name: "an umbrella whose part does not start", u: umbrella("inactive", unit{Active: "failed"}),
			action: "start", unit: "a",
			want: Generic, calls: []string{"hold a.service[a@1.service]", start}},
		{name: "an enabled socket comes back", u: socket("inactive", "enabled"), action: "start", unit: "a",
			calls: []string{hold, "start a.socket", start}},
		{name: "a disabled socket does not", u: socket("inactive", "disabled"), action: "start", unit: "a",
			calls: []string{hold, start}},
		{name: "no such unit", action: "start", unit: "a", want: NotInstalled},
		{name: "a masked unit", u: units{all: []unit{{Name: "a.service", Load: "masked", Active: "inactive"}}},
			action: "start", unit: "a",
			want: NotConfigured},
		{name: "no systemd", u: units{absent: true}, action: "start", unit: "a", want: NotInstalled},

		{name: "stop", u: one("a.service", "active"), action: "stop", unit: "a", calls: []string{"release", stop}},
		{name: "stop of what has failed", u: one("a.service", "failed"), action: "stop", unit: "a",
			calls: []string{"release"}},
		{name: "stop without the unit", action: "stop", unit: "a", dialect: OCF, calls: []string{"release"}},
		{name: "a failed unit with a process", u: one("a.service", "failed", endsByTerm), action: "stop", unit: "a",
			calls: []string{"release", term}},
		{name: "a process that ignores SIGTERM", u: one("a.service", "active", endsByKill), action: "stop", unit: "a",
			calls: []string{"release", stop, term, kill}},
		{name: "a process that cannot be killed", u: one("a.service", "active", endsNever), action: "stop", unit: "a",
			want:  Generic,
			calls: []string{"release", stop, term, kill}},
		{name: "a slow stop with a limit", u: one("slow.service", "active", endsByKill), action: "stop",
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

		{name: "status inactive", u: one("a.service", "inactive"), action: "status", unit: "a", want: NotRunning},
		{name: "status failed", u: one("a.service", "failed"), action: "monitor", unit: "a", dialect: OCF,
			want: NotRunning},
		{name: "failed with a process needs a stop", u: one("a.service", "failed", endsNever), action: "monitor",
			unit: "a", dialect: OCF,
			want: Generic},
		{name: "systemd restarts it again and again", u: one("a.service", "activating"), action: "status", unit: "a",
			want: Generic},
		{name: "an umbrella with its part", u: umbrella("active", unit{Active: "active"}),
			action: "status", unit: "a"},
		{name: "an umbrella without it", u: umbrella("active", unit{Active: "inactive"}), action: "status", unit: "a",
			want: Generic},
		{name: "a part that has done its work", u: umbrella("active", unit{Active: "inactive", OneShot: true}),
			action: "status", unit: "a"},
		{name: "a shutdown is no failure", u: units{shuttingDown: true, all: one("a.service", "inactive").all},
			action: "status", unit: "a",
			dialect: InProcess, want: Unknown},

		{name: "reload", u: one("a.service", "active"), action: "reload", unit: "a",
			calls: []string{"reload a.service"}},
		{name: "a name with a path", action: "start", unit: "../x", want: BadArguments},
		{name: "an option for a name", action: "start", unit: "--now", dialect: OCF, want: NotConfigured},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				env := platformtest.NewEnv(t)
				env.Env.Clock = platform.SystemClock{}
				got := do(t, env, Systemd(&tc.u, tc.u.kill), tc.dialect, tc.action, 0, "unit="+tc.unit,
					tc.action+"_timeout="+tc.timeout)
				if got != tc.want {
					t.Errorf("%d, want %d\n%s%s", got, tc.want, env.Stdout, env.Stderr)
				}
				if diff := cmp.Diff(tc.calls, tc.u.calls); diff != "" {
					t.Errorf("calls (-want +got):\n%s", diff)
				}
			})
		})
	}
}
