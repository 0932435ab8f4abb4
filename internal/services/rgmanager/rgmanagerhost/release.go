//go:build linux

// This file ends the guards of PostgreSQL data that have left cluster.conf. A guard keeps anybody but the cluster from
// starting the server, so without this the data would stay unusable.

package rgmanagerhost

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/postgres"
	"github.com/haobox/haobox/internal/util/severity"
	"github.com/haobox/haobox/platform"
)

// These limits are our choice.
const (
	// releaseLimit is how long a release waits for the new configuration, and for the stop of the instance. It is
	// below the limit of a preflight's question.
	releaseLimit = 10 * time.Second
	// releasePause is the time between two attempts within that limit.
	releasePause = 100 * time.Millisecond
)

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

// watchGuards releases data after each change of the configuration, whoever has made it, and also one that this node
// has missed.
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

// releaseGuards releases the data that no service uses, outside the loop. It returns why some are still guarded.
func (h *daemonHost) releaseGuards(ctx context.Context) (found []api.Finding) {
	for _, x := range postgres.ListGuarded(h.d.Env.FS) {
		var err error
		for range platform.Poll(ctx, h.d.Env.Clock, releasePause, releaseLimit) {
			err = h.releaseGuard(ctx, x)
			if !errors.Is(err, errUnsettled) && !errors.Is(err, postgres.ErrInUse) {
				break
			}
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			found = append(found, api.Finding{Verdict: severity.Problem, Text: err.Error()})
		}
	}
	return found
}

// releaseGuard removes the guard from one data directory, unless the configuration still uses it. The server is left
// as a standby if it may lack commits, or if its service continues with other data, as after an upgrade.
func (h *daemonHost) releaseGuard(ctx context.Context, x postgres.Guarded) error {
	conf := h.d.Conf()
	used, continues := x.Configured(conf.Doc)
	if used {
		return nil
	}
	var primary string
	err := h.whenManaging(ctx, func() error {
		if version, _ := h.Core().ConfigProgress(); version != conf.Version {
			return errUnsettled
		}
		primary = h.Core().LastPrimary("service:" + x.Service)
		return nil
	})
	if err != nil {
		return fmt.Errorf("release the server in %s on %s: %w", x.Data, x.Node, errUnsettled)
	}
	line, err := x.Release(h.d.Env, h.runs.machine, !continues && x.HasAllCommits(primary))
	if line != "" {
		h.d.Line(platform.LevelNotice, "No service uses its data, so "+line)
	}
	return err
}
