// This file lets resources outlast a pause of a server, its disk or its network. A recovery would take longer than
// most pauses, and would meet the same pause on the next node.

package resourceexec

import (
	"context"
	"log/slog"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// slowFailure is how long a failed check must have taken for a pause to be a possible cause. Our choice: it is the
// shortest limit that our agents put on an answer.
const slowFailure = time.Second

// ToleratePauses sets two limits of the job from cluster.conf. Tolerance is how long the resource may stop answering,
// and MaxPause how long its disk may.
func (j *Job) ToleratePauses(conf *config.Config) {
	j.Tolerance, j.MaxPause = conf.PauseTolerance(), conf.Storage.MaxPause
	if j.Type == "ping" { // It uses no disk, so it gets only corosync's token timeout.
		j.Tolerance = conf.Totem.Token
	}
}

// dispatchPatiently repeats a check that has run into some timeout, until the tolerance is used up. Nobody can tell a
// server that hangs from one that is paused, and each agent has its own timeouts. A check that fails at once, as for a
// process that has ended, counts at once.
func (r *Runner) dispatchPatiently(ctx context.Context, j Job) Result {
	if j.Action != "status" || !j.shouldSucceed() {
		return r.dispatch(ctx, j)
	}
	watch := platform.StartStopwatch(r.Env.Clock, j.Tolerance)
	defer watch.Stop()
	for first := true; ; first = false {
		began := r.Env.Clock.Now()
		res := r.dispatch(ctx, j)
		left := j.Tolerance - watch.Elapsed()
		if !j.mayBePaused(res) || left <= 0 {
			return res
		}
		if r.Env.Clock.Now().Sub(began) < slowFailure {
			return res
		}
		if first {
			r.log(j, slog.LevelWarn, "%s on %s:%s failed slowly, so it may only be paused; checking again for %v",
				j.Action, j.Type, j.Name, phrase.Duration(left.Round(time.Second)))
		}
		j.failure.clear() // The next attempt must not report the error line of this one.
	}
}

// mayBePaused reports whether a check has failed in a way that a pause could explain. That is not so if the agent has
// named a special kind of fault, which the core handles. The result "not running" and a timeout of the whole check are
// repeated only if max_pause is set, which says that the disk may pause.
func (j Job) mayBePaused(res Result) bool {
	promoted := j.OfInstance && res.Exit == resource.ExitPromoted
	switch {
	case res.Exit == agents.OK, promoted: // The check has passed.
		return false
	case res.Unknown, res.Canceled: // It says nothing about the resource.
		return false
	case res.Report.Fault != resource.Lasting: // Lasting is the default, for an agent that names no kind of fault.
		return false
	}
	definite := res.Exit == agents.NotRunning || res.TimedOut
	return !definite || j.MaxPause > 0
}

// enforcedLimit returns the timeout of the job. An action that changes the resource cannot simply be repeated after a
// pause, as a check is. So its timeout is extended by MaxPause.
func (j Job) enforcedLimit() time.Duration {
	if j.Timeout <= 0 || j.isReadOnly() {
		return j.Timeout
	}
	return j.Timeout + j.MaxPause
}
