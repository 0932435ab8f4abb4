// This file ends a stop that hangs, in a service with stop_timeout. Slow is not dead: a database that writes its
// buffers or an unmount that writes the page cache may take longer, so the time begins anew while data is moving.

package resourceexec

import (
	"context"
	"errors"
	"fmt"
	"path"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// stopLooks is into how many intervals the timeout is divided. Our choice.
	stopLooks = 10
	// busyBytes is how much a stop must read or write in one interval to count as moving. Our choice: a server that
	// ignores its stop writes less to its log, and the slowest checkpoint writes more.
	busyBytes = 1 << 20
)

// errStopHangs is the cause with which watchStop ends a run.
var errStopHangs = errors.New("the stop hangs")

// limitStop gives a stop the stop_timeout of its service, unless its resource has an enforced timeout.
func (j *Job) limitStop(service *resource.Node) {
	seconds := service.Service().StopTimeout
	if seconds == 0 || j.Enforced && j.Timeout > 0 {
		return
	}
	j.StopTimeout = time.Duration(seconds) * time.Second
	service.All(func(n *resource.Node) {
		if resource.TraitsOf(n.Elem.Name).FileSystem {
			j.MountPoints = append(j.MountPoints, path.Clean(n.Get("mountpoint")))
		}
	})
}

// hangLimit is how long a stop may move no data. An agent gets at least the time that its metadata asks for.
func (j Job) hangLimit() time.Duration { return max(j.StopTimeout, j.Timeout) + j.MaxPause }

// hangText is the log line for a stop that watchStop has ended.
func (j Job) hangText() string {
	return fmt.Sprintf("stop on %s:%s has made no progress for %v; if it needs longer, raise the service's %s",
		j.Type, j.Name, phrase.Duration(j.hangLimit()), resource.AttrStopTimeout)
}

// watchStop returns the context for the run of a job, which ends with errStopHangs if that is a stop and hangs. Call
// end after the run.
func (r *Runner) watchStop(ctx context.Context, j Job) (watched context.Context, end func()) {
	ours := r.Native[j.Type]
	if j.StopTimeout == 0 || ours != nil && !ours.StopMayHang {
		return ctx, func() {}
	}
	// The devices are looked up now, because an unmount leaves the mount table before it has written everything.
	traffic := agents.NewTraffic(r.Env, j.Type, j.Name, j.MountPoints)
	watched, cancel := context.WithCancelCause(ctx)
	go func() {
		for idle := 0; idle < stopLooks; idle++ {
			over, stop := platform.AfterLimit(r.Env.Clock, j.hangLimit()/stopLooks)
			select {
			case <-watched.Done():
				stop()
				return
			case <-over:
			}
			if traffic.Moved() >= busyBytes {
				idle = -1
			}
		}
		cancel(errStopHangs)
	}()
	return watched, func() { cancel(nil) }
}
