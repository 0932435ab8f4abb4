// This file lets one command at a time edit a cluster.conf, so that nobody overwrites another's change.

package configapply

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

const (
	// editLimit bounds the wait for one other command. Our choice: an edit takes milliseconds,
	// on a busy machine a second.
	editLimit = 10 * time.Second
	// queueLimit bounds the wait for many commands that edit one after the other. Our choice.
	queueLimit = 5 * time.Minute
	// lockEvery is the pause between two attempts to get the lock.
	lockEvery = 50 * time.Millisecond
)

// Lock waits for exclusive access to the file and keeps it until release is called.
// The lock is a flock(2) on the file itself, so for a missing file it succeeds without locking anything.
//
// A new modification time shows that another command has finished its edit, and that the queue is moving. Lock gives
// up after editLimit without such progress, and after queueLimit in any case.
func Lock(ctx context.Context, env platform.Env, name string) (release func(), err error) {
	name = config.Target(env.FS, name) // An edit replaces the target of a symlink.
	path := env.FS.Path(name)
	began := env.Clock.Now()
	progressAt := began
	var modTime time.Time
	for {
		release, err = proc.Hold(path)
		if errors.Is(err, fs.ErrNotExist) {
			return func() {}, nil
		}
		if !errors.Is(err, proc.ErrLocked) {
			return release, err
		}
		now := env.Clock.Now()
		if info, err := env.FS.Stat(name); err == nil && !info.ModTime().Equal(modTime) {
			modTime, progressAt = info.ModTime(), now
		}
		if now.Sub(progressAt) > editLimit {
			return nil, fmt.Errorf("another command has been editing %s for %v: try again when it has finished",
				path, phrase.Duration(editLimit))
		}
		if now.Sub(began) > queueLimit {
			return nil, fmt.Errorf("other commands have been editing %s for %v: try again when they have finished",
				path, phrase.Duration(queueLimit))
		}
		if err := env.Clock.Sleep(ctx, lockEvery); err != nil {
			return nil, err
		}
	}
}
