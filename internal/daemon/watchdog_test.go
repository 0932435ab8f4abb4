//go:build linux

package daemon

import (
	"context"
	"fmt"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestLoopWatch: a daemon whose loop hangs still has its socket. The report must not go by that.
func TestLoopWatch(t *testing.T) {
	t.Parallel()
	env, release := newEnv(t, 1, ""), make(chan struct{})
	launch(t, env, Config{}, func(_ context.Context, d *Daemon) error {
		d.Loop.Post(func() { <-release })
		return nil
	})
	var w loopWatch
	await := func(want bool) {
		t.Helper()
		platformtest.Eventually(t, "the result", func() error {
			if w.hangs(t.Context(), func(ctx context.Context) error {
				return api.NewClient(env.Env.FS).WithLimit(2*answerLimit).Ping(ctx, api.Fenced)
			}) != want {
				return fmt.Errorf("hangs is not %v", want)
			}
			return nil
		})
	}
	await(true)
	close(release)
	await(false)
}
