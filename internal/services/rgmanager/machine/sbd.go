//go:build linux

package machine

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/daemon"
)

// sbdPause is between two looks at sbd. It is how long the other nodes may trust one that has ended. Our choice.
const sbdPause = 2 * time.Second

// awaitSBD returns when this node may begin to run services, or the daemon ends. The other nodes take it for off after
// a poison pill, so sbd must be there first. Services that run already are better off with rgmanager than without.
// From then on, it keeps the node's report up to date.
func (m *machine) awaitSBD(ctx context.Context, node string) error {
	var watch daemon.SBDWatch
	told := ""
	look := func() (good bool) {
		fault := watch.Look(ctx, m.d.Env, m.d.Conf(), node)
		if fault == nil {
			told = ""
		} else if ctx.Err() == nil && fault.Error() != told {
			told = fault.Error()
			m.d.Errorf("fence_sbd cannot fence this node: %s; rgmanager will not join the cluster without sbd", told)
		}
		return fault == nil
	}
	for !look() && !daemon.AnyServiceSaved(m.d.Env.FS) {
		m.d.Loop.Post(m.d.Refresh) // The fix may be a new configuration.
		err := m.d.Env.Clock.Sleep(ctx, sbdPause)
		if err != nil {
			return err
		}
	}
	go func() {
		for m.d.Env.Clock.Sleep(ctx, sbdPause) == nil {
			look()
		}
	}()
	return nil
}
