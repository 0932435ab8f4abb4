package network

import (
	"context"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/agents/agentstest"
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
				net := onNetwork(&agentstest.Network{})
				a := Ping(agents.Machine{Net: net, Ping: func(ctx context.Context, host string) error {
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

// TestPing_LostLink: silent hosts are a transient fault only if this node has lost a link of its own.
func TestPing_LostLink(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		link platform.Link
		want resource.FaultClass
	}{
		{"it has a link", platform.Link{Up: true, Carrier: true}, resource.Lasting},
		{"it has none", platform.Link{Up: true}, resource.Transient},
		{"it is switched off", platform.Link{}, resource.Lasting},
		{"a bridge without ports", platform.Link{Up: true, Kind: "bridge"}, resource.Lasting},
	} {
		env, w := platformtest.NewEnv(t), &agentstest.Network{}
		tc.link.Index, tc.link.Name = 2, "e0"
		w.Current.Links = []platform.Link{tc.link}
		w.Set("e0=10.0.0.1/24")
		silent := func(context.Context, string) error { return syscall.EINVAL }
		a := Ping(agents.Machine{Net: onNetwork(w), Ping: silent})
		if code, fault := faultOf(t, env, a, "start", "hosts=a"); code != agents.Generic || fault != tc.want {
			t.Errorf("%s: status %d and fault %d, want %d", tc.name, code, fault, tc.want)
		}
	}
}
