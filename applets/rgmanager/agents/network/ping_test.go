package network

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestPing(t *testing.T) {
	t.Parallel()
	silent := func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
	for _, tc := range []struct {
		name string
		// second is what the second host does with a request. The first one never answers.
		second func(ctx context.Context, request int32) error
		want   int
	}{
		{"one answer is enough", func(context.Context, int32) error { return nil }, agents.OK},
		{"nobody answers", func(ctx context.Context, _ int32) error { return silent(ctx) }, agents.Generic},
		{"no route", func(context.Context, int32) error { return syscall.ENETUNREACH }, agents.Generic},
		{"no descriptor", func(context.Context, int32) error { return syscall.EMFILE }, agents.Unknown},
		{"two requests are lost", func(ctx context.Context, request int32) error {
			if request < pingTries {
				return silent(ctx)
			}
			return nil
		}, agents.OK},
		{"the answer is late", func(ctx context.Context, _ int32) error {
			return platform.SystemClock{}.Sleep(ctx, time.Second)
		}, agents.OK},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			env.Env.Clock = platform.SystemClock{}
			synctest.Test(t, func(t *testing.T) {
				var requests atomic.Int32
				a := Ping(agents.Machine{Ping: func(ctx context.Context, host string) error {
					if host == "a" {
						return silent(ctx)
					}
					return tc.second(ctx, requests.Add(1))
				}})
				if got := agentstest.Do(t, env, a, agents.InProcess, "start", 0, "hosts=a b"); got != tc.want {
					t.Errorf("start: %d, want %d\n%s", got, tc.want, env.Log)
				}
				want := map[bool]int{true: agents.OK, false: agents.NotRunning}[tc.want == agents.OK]
				if got := agentstest.Do(t, env, a, agents.InProcess, "status", 0, "hosts=a b"); got != want {
					t.Errorf("status: %d, want %d\n%s", got, want, env.Log)
				}
			})
		})
	}
}
