//go:build linux

// This file ends the guards of databases that have left cluster.conf. A guard keeps anybody but the cluster from
// starting the server, so without this the data would stay unusable.

package rgmanagerhost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/catalog"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
)

// These limits are our choice.
const (
	// releaseLimit is how long a release waits for the new configuration, and for the stop of the instance. It is
	// below the time for which another node waits for the answer to a preflight, which may release data too.
	releaseLimit = 10 * time.Second
	// releasePause is the time between two attempts within that limit.
	releasePause = 100 * time.Millisecond
)

// errUnsettled says that a release has to wait, because this node cannot rely on its configuration yet.
var errUnsettled = errors.New("the cluster has not agreed on the configuration yet")

// startGuardWatch starts watchGuards, and returns the function that tells it of a change.
func (h *daemonHost) startGuardWatch() (notify func()) {
	changed := make(chan struct{}, 1)
	go h.watchGuards(changed)
	return func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	}
}

// watchGuards releases unused data after each change of the configuration. It also does so at its start and
// periodically, which covers a change that this node has missed. It retries a failure every second, and logs it once.
// It runs until the daemon ends.
func (h *daemonHost) watchGuards(changed <-chan struct{}) {
	logged := map[string]bool{}
	for h.ctx.Err() == nil {
		pause := inspectEvery
		for _, f := range h.releaseGuards(h.ctx) {
			if !logged[f.Text] {
				h.d.Warnf("Cannot yet %s", f.Text)
			}
			logged[f.Text] = true
			pause = time.Second
		}
		due, stop := h.d.Env.Clock.After(pause)
		select {
		case <-changed:
		case <-due:
		case <-h.ctx.Done():
		}
		stop()
	}
}

// releaseGuards releases the data that no service uses, and returns why some are still guarded. It blocks, so it must
// not be called in the daemon's event loop.
func (h *daemonHost) releaseGuards(ctx context.Context) (found []finding.Finding) {
	for _, guarded := range catalog.Guarded(h.d.Env.FS) {
		var err error
		for range platform.Poll(ctx, h.d.Env.Clock, releasePause, releaseLimit) {
			err = h.releaseGuard(ctx, guarded)
			if !errors.Is(err, errUnsettled) && !errors.Is(err, agents.ErrInUse) {
				break
			}
		}
		// Missing data are no problem. Their disk may be mounted later, and a later round releases them then.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			found = append(found, finding.Finding{Level: finding.Bad, Text: err.Error()})
		}
	}
	return found
}

// releaseGuard removes the guard from one data directory, unless the configuration still uses it. The server is left
// as a standby if it may lack commits, or if its service continues with other data, as after an upgrade.
func (h *daemonHost) releaseGuard(ctx context.Context, guarded agents.Guarded) error {
	conf := h.d.Conf()
	used, continues := guarded.Configured(conf.Doc)
	if used {
		return nil
	}
	var primary string
	err := h.whenManaging(ctx, func() error {
		version, _ := h.Core().ConfigProgress()
		if version != conf.Version {
			return errUnsettled
		}
		primary = h.Core().LastPrimary("service:" + guarded.Service)
		return nil
	})
	if err != nil { // Any error counts as errUnsettled, including that rgmanager is still starting.
		return fmt.Errorf("release the server in %s on %s: %w", guarded.Data, guarded.Node, errUnsettled)
	}
	writable := !continues && guarded.HasAllCommits(primary)
	line, err := guarded.Release(h.d.Env, h.runs.machine, writable)
	if line != "" {
		h.d.Line(platform.LevelNotice, "No service uses its data, so "+line)
	}
	return err
}
