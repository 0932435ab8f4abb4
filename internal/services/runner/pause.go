// This file lets resources outlast a pause of the storage (docs/adr/0130).

package runner

import (
	"context"
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
)

// These are our choice.
const (
	// slowFailure is how long a failed check must have taken for a paused disk to be a possible cause. It is the
	// shortest limit that our agents put on a file.
	slowFailure = time.Second
	// catchUpTime is how long a server gets to answer again after a pause.
	catchUpTime = 15 * time.Second
)

// dispatchPatiently repeats a check that has run into some timeout, until the longest pause of the storage would be
// over. Nobody can tell a server that hangs from one that waits for its disk, and each agent has its own timeouts. A
// check that fails at once, as for a process that has ended, counts at once.
func (r *Runner) dispatchPatiently(ctx context.Context, j Job) Result {
	patience := j.MaxPause + catchUpTime
	end := r.Env.Clock.Now().Add(patience)
	for first := true; ; first = false {
		began := r.Env.Clock.Now()
		res := r.dispatch(ctx, j)
		now := r.Env.Clock.Now()
		if !j.mayAwaitDisk() || !j.hasFailed(res) || now.Sub(began) < slowFailure || !now.Before(end) {
			return res
		}
		if first {
			r.log(j, slog.LevelWarn, "%s on %s:%s failed slowly, so the storage may be paused; checking again for %v",
				j.Action, j.Type, j.Name, end.Sub(now).Round(time.Second))
		}
		j.failure.clear()
	}
}

// mayAwaitDisk reports whether the job checks a started resource while the storage may pause. The check of ping is
// slow whenever it fails, and uses no disk.
func (j Job) mayAwaitDisk() bool {
	return j.MaxPause > 0 && j.Action == "status" && !j.ExpectFailure && j.Type != "ping"
}

// hasFailed reports whether the result of a check speaks against the resource.
func (j Job) hasFailed(res Result) bool {
	promoted := j.OfCopy && res.Exit == resource.ExitPromoted
	return res.Exit != agents.OK && !promoted && !res.Unknown && !res.Canceled
}

// enforcedLimit is the timeout of the job. What changes a resource cannot be repeated, so it gets the pause on top.
func (j Job) enforcedLimit() time.Duration {
	if j.Timeout <= 0 || j.isReadOnly() {
		return j.Timeout
	}
	return j.Timeout + j.MaxPause
}
