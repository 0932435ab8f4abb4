//go:build linux

package machine

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

// jobLimit bounds the question to systemd. Our choice: in a restart, it takes from the time
// that the other nodes wait for the next daemon.
const jobLimit = time.Second

// StopUnfinished reports whether systemd is stopping the unit although no daemon has
// left the fence domain: the stop came between two daemons. Without an answer it is
// not a stop, because the next daemon must not be held up.
func StopUnfinished(ctx context.Context) bool {
	ask, cancel := context.WithTimeout(ctx, jobLimit)
	defer cancel()
	if stop, _ := systemd.Stopping(ask, unit, "corosync.service"); !stop {
		return false
	}
	member, _ := engine.InDomain(ctx, corosync.Config{Limit: fenced.AskLimit})
	return member
}
