// This file lets one command at a time edit a cluster.conf, so that two
// people lose nothing.

package confload

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/haobox/haobox/internal/clusterconf"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

const (
	// limit bounds the wait for another command, ours: an edit takes milliseconds,
	// on a busy machine a second.
	limit = 10 * time.Second
	pause = 20 * time.Millisecond
)

// Lock waits for exclusive access to the file and keeps it until release is called.
// A missing file needs no lock.
func Lock(ctx context.Context, env platform.Env, name string) (release func(), err error) {
	name = env.FS.Path(clusterconf.Target(env.FS, name))
	end := env.Clock.Now().Add(limit)
	for {
		release, err = proc.Hold(name)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return func() {}, nil
		case !errors.Is(err, proc.ErrLocked):
			return release, err
		case env.Clock.Now().After(end):
			return nil, fmt.Errorf("another command has been editing %s for %v: try again when it has ended", name, limit)
		}
		if err := env.Clock.Sleep(ctx, pause); err != nil {
			return nil, err
		}
	}
}
