//go:build linux

package rgmanagerhost

import (
	"context"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// With fence_sbd, a node is fenced by a message on a shared disk, the poison pill. The daemon sbd on the victim reads
// the pill and resets its node. The other nodes assume that this has happened, so a node without a working sbd could
// keep running services that they take over.

// sbdPause is the time between two checks of sbd, and so how long its end can go unnoticed. Our choice.
const sbdPause = 2 * time.Second

// awaitSBD waits until sbd can fence this node, and returns an error if the daemon ends first. It does not wait if an
// earlier process has left services running, because these are safer with rgmanager than without it. Afterwards it
// keeps checking sbd in the background.
func (h *daemonHost) awaitSBD(ctx context.Context, node string) error {
	reloaded := make(chan struct{}, 1)
	h.d.OnReload(func(*config.Config) {
		select {
		case reloaded <- struct{}{}:
		default:
		}
	})
	var watch daemon.SBDWatch
	loggedFault := "" // A fault that lasts is logged only once.
	checkSBD := func() (good bool) {
		fault := watch.Look(ctx, h.d.Env, h.d.Conf(), node)
		if fault == nil {
			loggedFault = ""
		} else if ctx.Err() == nil && fault.Error() != loggedFault {
			loggedFault = fault.Error()
			h.d.Errorf("fence_sbd cannot fence this node: %s; rgmanager will not join the cluster without sbd",
				loggedFault)
		}
		return fault == nil
	}
	for !checkSBD() && !daemon.AnyServiceSaved(h.d.Env.FS) {
		h.d.Loop.Post(h.d.Refresh) // The fix may be a new configuration.
		err := h.d.Env.Clock.Sleep(ctx, sbdPause)
		if err != nil {
			return err
		}
	}
	configured := func() bool {
		conf := h.d.Conf()
		return conf.SBDSlots(conf.Node(node)) != nil
	}
	go func() {
		for awaitSBDCheck(ctx, h.d.Env.Clock, configured(), reloaded) == nil {
			checkSBD() // Look puts the result into this node's report, from which the other nodes learn of a fault.
		}
	}()
	return nil
}

// awaitSBDCheck returns when the next look at sbd is due. Unless sbd is configured, that is after the next reload.
func awaitSBDCheck(ctx context.Context, clock platform.Clock, configured bool, reloaded <-chan struct{}) error {
	if configured {
		return clock.Sleep(ctx, sbdPause)
	}
	select {
	case <-reloaded:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
