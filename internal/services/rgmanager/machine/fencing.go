//go:build linux

package machine

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
)

// fenceRetry is the pause before fenced is asked again. Our choice: a failed node's
// services wait for it.
const fenceRetry = 500 * time.Millisecond

// listen hands on what fenced says of nodes, until the daemon ends.
func (m *machine) listen() {
	client := daemon.Client(m.d.Env, "fenced")
	silent := false
	for m.ctx.Err() == nil {
		err := client.Lines(m.ctx, "/v1/events", func(line []byte) error {
			var n api.FenceNode
			if err := json.Unmarshal(line, &n); err != nil {
				return fmt.Errorf("read what fenced says: %w", err)
			}
			silent = false
			m.d.Loop.Post(func() {
				if off := n.State == api.NodeOff; off || n.State == api.NodeLeft {
					m.metrics.safe(m.Now(), n.ID, !off)
				}
				m.Fenced(n)
				m.health.poke()
			})
			return nil
		})
		if err != nil && !silent {
			silent = true // said once, until it answers again
			m.d.Debugf("fenced: %v", err)
		}
		_ = m.d.Env.Clock.Sleep(m.ctx, fenceRetry)
	}
}
