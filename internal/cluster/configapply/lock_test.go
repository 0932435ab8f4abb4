//go:build linux

package configapply

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// busyClock lets the other commands work while Lock sleeps.
type busyClock struct {
	*platformtest.Clock
	others func(waited time.Duration)
}

func (c busyClock) Sleep(ctx context.Context, d time.Duration) error {
	err := c.Clock.Sleep(ctx, d)
	c.others(c.Slept)
	return err
}

func TestLock(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		// The others write the file until writing is over, and hold the lock until holding is.
		writing, holding time.Duration
		want             string
	}{
		{"a short edit", 0, editLimit / 2, ""},
		{"an editor that hangs", 0, 2 * editLimit, "another command has been editing"},
		{"a long queue", 3 * editLimit, 3 * editLimit, ""},
		{"the last of a queue hangs", 3 * editLimit, 5 * editLimit, "another command has been editing"},
		{"a queue without an end", 2 * queueLimit, 2 * queueLimit, "other commands have been editing"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			e := platformtest.NewEnv(t)
			path := e.FS.Path("/cluster.conf")
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			free, err := proc.Hold(path)
			if err != nil {
				t.Fatal(err)
			}
			defer free()
			env := e.Env
			env.Clock = busyClock{e.Clock, func(waited time.Duration) {
				if waited <= tc.writing {
					if err := os.Chtimes(path, time.Time{}, e.Clock.Now()); err != nil {
						t.Error(err)
					}
				}
				if waited >= tc.holding {
					free()
				}
			}}
			release, err := Lock(t.Context(), env, "/cluster.conf")
			if err == nil {
				release()
			}
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
}
