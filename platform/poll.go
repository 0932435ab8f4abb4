package platform

import (
	"context"
	"iter"
	"math"
	"time"
)

// NoLimit is the limit of a Poll that only its context ends.
const NoLimit time.Duration = math.MaxInt64

// Poll is the loop of everything that waits for a condition. Its body runs at once, and then again after each pause,
// until limit has passed or ctx has ended. The loop variable is the time since the first round. A Stopwatch measures
// both, so a pause of this process does not count.
//
//	for range platform.Poll(ctx, clock, pause, limit) {
//		if ready() {
//			return nil
//		}
//	}
//	return cmp.Or(ctx.Err(), errTooLate)
//
// The body always runs at least once, even with a limit of 0 or a context that has ended. The limit does not interrupt
// a round, so a body that can block needs a limit of its own.
func Poll(ctx context.Context, clock Clock, pause, limit time.Duration) iter.Seq[time.Duration] {
	return PollPaced(ctx, clock, func(time.Duration) time.Duration { return pause }, limit)
}

// PollPaced is Poll with a pause that depends on the time since the first round.
func PollPaced(
	ctx context.Context, clock Clock, pause func(waited time.Duration) time.Duration, limit time.Duration,
) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		watch := StartStopwatch(clock, limit)
		defer watch.Stop()
		for waited := time.Duration(0); yield(waited); waited = watch.Elapsed() {
			// A round that began before the limit is never the last: a slow answer may show an old state.
			if waited >= limit {
				return
			}
			spent := watch.Elapsed()
			if clock.Sleep(ctx, max(0, min(pause(spent), limit-spent))) != nil {
				return
			}
		}
	}
}
