package vmsim

import (
	"time"

	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/internal/services/rgmanager"
)

// Weigh simulates fenced's question to the local rgmanager about the weight of its services, which can decide a fence
// race. If q.Wait is set, the answer comes only when the weight differs from q.Known. after is the timer of the fenced
// that asks.
func Weigh(
	g *rgmanager.Daemon, q fenced.Weight, after func(time.Duration, func()), answer func(uint32, error),
) (cancel func()) {
	known := int(q.Known)
	if q.Wait == 0 {
		known = -1 // No weight is -1, so rgmanager answers at once.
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
