//go:build linux

package machine

import (
	"context"

	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

// StopUnfinished reports whether systemd is stopping the unit although no daemon has
// left the fence domain: the stop came between two daemons. Without an answer it is
// not a stop, so the node stays in the domain.
func StopUnfinished(ctx context.Context) bool {
	ask, cancel := context.WithTimeout(ctx, daemon.JobLimit)
	defer cancel()
	if stop, _ := systemd.Stopping(ask, daemon.FencedUnit, "corosync.service"); !stop {
		return false
	}
	member, _ := engine.InDomain(ctx, corosync.Config{Limit: fenced.AskLimit})
	return member
}
