package resourceexec

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestRun_Pause: only a check of a started resource that fails slowly is repeated, and only for the pause.
func TestRun_Pause(t *testing.T) {
	t.Parallel()
	const s, never = time.Second, time.Hour
	conf := &config.Config{Totem: config.Totem{Token: 10 * s}, Storage: config.Storage{MaxPause: time.Minute}}
	withoutMaxPause := func(j *Job) { j.ToleratePauses(&config.Config{Totem: conf.Totem}) }
	for _, tc := range []struct {
		name string
		edit func(*Job)
		// Until back, a run takes so long and fails with code.
		takes, back time.Duration
		code        int
		exit        int
		elapsed     time.Duration
	}{
		{"the disk comes back", func(*Job) {}, 5 * s, 60 * s, 1, 0, 60 * s},
		{"the disk stays away", func(*Job) {}, 5 * s, never, 1, 1, 75 * s},
		{"a process has ended", func(*Job) {}, 0, never, 7, 7, 0},
		{"a server pauses for less than a node may", withoutMaxPause, 2 * s, 7 * s, 1, 0, 8 * s},
		{"a slow agent says that it has ended", withoutMaxPause, 2 * s, never, 7, 7, 2 * s},
		{"a server hangs", withoutMaxPause, 2 * s, never, 1, 1, 10 * s},
		{"a link is lost", func(j *Job) { j.Name = "transient" }, 2 * s, never, 1, 1, 2 * s},
		{"a router is away", func(j *Job) { j.Type = "ping"; j.ToleratePauses(conf) }, 2 * s, never, 1, 1, 10 * s},
		{"an enforced check without max_pause", func(j *Job) { withoutMaxPause(j); j.Enforced, j.Timeout = true, 2*s },
			never, never, 1, 1, 2 * s},
		{"not started", func(j *Job) { j.ExpectFailure = true }, 5 * s, 60 * s, 1, 1, 5 * s},
		{"adopted", func(j *Job) { j.ExpectFailure, j.Adopting = true, true }, 5 * s, 60 * s, 1, 0, 60 * s},
		{"a start", func(j *Job) { j.Action = "start" }, 5 * s, 60 * s, 1, 1, 5 * s},
		{"promoted", func(j *Job) { j.OfInstance = true }, 5 * s, never, resource.ExitPromoted, resource.ExitPromoted,
			5 * s},
		{"an instance pauses", func(j *Job) { j.OfInstance = true }, 5 * s, 60 * s, 1, 0, 60 * s},
		{"no instance", func(*Job) {}, 5 * s, 60 * s, resource.ExitPromoted, 0, 60 * s},
		{"a slow check passes", func(*Job) {}, 5 * s, never, 0, 0, 5 * s},
		{"a slow check finds nothing out", func(*Job) {}, 5 * s, never, agents.Unknown, agents.Unknown, 5 * s},
		{"a stop without a timeout", func(j *Job) { j.Action = "stop" }, 90 * s, never, 1, 1, 90 * s},
		{"an enforced check", func(j *Job) { j.Enforced, j.Timeout = true, 20*s }, never, 60 * s, 1, 0, 60 * s},
		{"an enforced stop", func(j *Job) { j.Action, j.Enforced, j.Timeout = "stop", true, 20*s }, never, never, 1, 1,
			80 * s},
	} {
		env := platformtest.NewEnv(t).Env
		synctest.Test(t, func(t *testing.T) {
			env.Clock = platform.SystemClock{}
			back := time.Now().Add(tc.back)
			act := func(ctx context.Context, c *agents.Call) error {
				if !time.Now().Before(back) {
					return nil
				}
				_ = c.Sleep(ctx, tc.takes)
				if tc.code == agents.OK {
					return nil
				}
				if c.Name == "transient" {
					return agents.Transient(tc.code, "no link")
				}
				return agents.Quiet(tc.code)
			}
			agent := &agents.Agent{Type: "script", Start: act, Stop: act, Status: act,
				InProcess: func(*agents.Call) bool { return true }}
			r := Runner{Env: env, Native: map[string]*agents.Agent{"script": agent, "ping": agent},
				Log: func(Job, slog.Level, string) {}}
			j := Job{Type: "script", Name: "x", Program: "script.sh", Action: "status",
				Params: []agents.Param{{Name: "name", Value: "x"}, {Name: "file", Value: "/x"}}}
			j.ToleratePauses(conf)
			tc.edit(&j)
			if got := r.Run(t.Context(), j); got.Exit != tc.exit || got.Elapsed != tc.elapsed {
				t.Errorf("%s: %+v, want status %d after %v", tc.name, got, tc.exit, tc.elapsed)
			}
		})
	}
}
