//go:build linux

package rgmanagerhost

import (
	"time"

	"github.com/haobox/haobox/internal/api"
)

// fenceRetry is the pause before fenced is asked again. Our choice: it is short, because the services of a failed node
// wait for fenced's word.
const fenceRetry = 500 * time.Millisecond

// followFenced subscribes to fenced's reports about the nodes, and applies each of them in the daemon's event loop. It
// subscribes again whenever the stream ends, until the daemon ends.
func (h *daemonHost) followFenced() {
	client := api.NewClient(h.d.Env.FS)
	logged := false // An outage of fenced is logged only once. The callback runs in this goroutine.
	for h.ctx.Err() == nil {
		err := api.WatchFenceNodes.Watch(h.ctx, client, func(n api.FenceNode) error {
			logged = false
			h.d.Loop.Post(func() {
				leftInOrder := n.State == api.NodeLeft
				if leftInOrder || n.State == api.NodeOff {
					h.metrics.observeNodeDown(h.Now(), n.ID, leftInOrder)
				}
				h.observer.noteFenced(n)
				h.UpdateFenceNode(n)
				h.health.invalidate()
			})
			return nil
		})
		if err != nil && !logged {
			logged = true
			h.d.Debugf("fenced: %v", err)
		}
		_ = h.d.Env.Clock.Sleep(h.ctx, fenceRetry) // It fails only when the daemon ends.
	}
}
