package vmsim

import (
	"time"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/rgmanager"
)

// Weigh simulates fenced's question to the local rgmanager about the weight of its services, which can decide a fence
// race. If q.Wait is set, the answer comes only when the weight differs from q.Known. after is the timer of the fenced
// that asks. The simulation runs one callback at a time, so nothing here needs a lock.
func Weigh(
	g *rgmanager.Daemon, q fenced.Weight, after func(time.Duration, func()), answer func(uint32, error),
) (cancel func()) {
	known := int(q.Known)
	if q.Wait == 0 {
		known = -1 // No weight is -1, so rgmanager answers at once.
	}
	canceled := false
	deliver := func(weight int, err error) {
		if canceled {
			return
		}
		if err != nil {
			answer(0, fenced.ErrNotRunning)
			return
		}
		answer(uint32(weight), nil)
	}
	const transitTime = time.Millisecond // The answer travels from one process to the other.
	stopWaiting := g.AwaitWeight(known, func(weight int, err error) {
		after(transitTime, func() { deliver(weight, err) })
	})
	return func() {
		canceled = true
		stopWaiting()
	}
}
