//go:build linux

package rgmanagerhost

import (
	"time"

	"github.com/haobox/haobox/internal/api"
)

// fenceRetry is the pause before fenced is asked again. Our choice: a failed node's
// services wait for it.
const fenceRetry = 500 * time.Millisecond

// followFenced hands on what fenced says of nodes, until the daemon ends.
func (h *daemonHost) followFenced() {
	client := api.NewClient(h.d.Env.FS)
	logged := false
	for h.ctx.Err() == nil {
		err := client.WatchFenceNodes(h.ctx, func(n api.FenceNode) error {
			logged = false
			h.d.Loop.Post(func() {
				if off := n.State == api.NodeOff; off || n.State == api.NodeLeft {
					h.metrics.observeNodeDown(h.Now(), n.ID, !off)
				}
				h.observer.noteFenced(n)
				h.UpdateFenceNode(n)
				h.health.invalidate()
			})
			return nil
		})
		if err != nil && !logged {
			logged = true // until fenced answers again
			h.d.Debugf("fenced: %v", err)
		}
		_ = h.d.Env.Clock.Sleep(h.ctx, fenceRetry)
	}
}
