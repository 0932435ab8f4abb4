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
func (m *machine) followFenced() {
	client := api.NewClient(m.d.Env.FS)
	logged := false
	for m.ctx.Err() == nil {
		err := client.WatchFenceNodes(m.ctx, func(n api.FenceNode) error {
			logged = false
			m.d.Loop.Post(func() {
				if off := n.State == api.NodeOff; off || n.State == api.NodeLeft {
					m.metrics.observeNodeDown(m.Now(), n.ID, !off)
				}
				m.observer.noteFenced(n)
				m.UpdateFenceNode(n)
				m.health.invalidate()
			})
			return nil
		})
		if err != nil && !logged {
			logged = true // until fenced answers again
			m.d.Debugf("fenced: %v", err)
		}
		_ = m.d.Env.Clock.Sleep(m.ctx, fenceRetry)
	}
}
