//go:build linux

package daemon

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestLoopWatch: a daemon whose loop hangs still has its socket. The report must not go by that, nor by progress that
// it has shown earlier.
func TestLoopWatch(t *testing.T) {
	t.Parallel()
	for name, showProgress := range map[string]func(*Daemon){
		"after progress": (*Daemon).ShowProgress,
		"after the clock was set back": func(d *Daemon) {
			err := os.Chtimes(d.Env.FS.Path(api.Fenced.Socket()), time.Time{}, time.Now().Add(time.Hour))
			if err != nil {
				t.Error(err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env, release := newEnv(t, 1, ""), make(chan struct{})
			launch(t, env, Config{}, func(_ context.Context, d *Daemon) error {
				d.Loop.Post(func() { showProgress(d); <-release })
				return nil
			})
			var w loopWatch
			await := func(want bool) {
				t.Helper()
				platformtest.Eventually(t, "the result", func() error {
					if w.daemonHangs(t.Context(), env.Env, api.Fenced) != want {
						return fmt.Errorf("hangs is not %v", want)
					}
					return nil
				})
			}
			await(true)
			close(release)
			await(false)
		})
	}
}
