package vmsim

import (
	"time"

	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/internal/services/rgmanager"
)

// Weigh is fenced's question to rgmanager of the same machine: what are the
// services there worth? An answer that would say nothing new is left out. after is
// that of the fence daemon's World.
func Weigh(
	g *rgmanager.Daemon, q fenced.Weight, after func(time.Duration, func()), answer func(uint32, error),
) (cancel func()) {
	known := int(q.Known)
	if q.Wait == 0 {
		known = -1
	}
	canceled := false
	end := g.AwaitWeight(known, func(n int, err error) {
		after(time.Millisecond, func() {
			if canceled {
				return
			}
			if err != nil {
				answer(0, fenced.ErrNotRunning)
				return
			}
			answer(uint32(n), nil)
		})
	})
	return func() { canceled = true; end() }
}
