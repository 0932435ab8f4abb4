//go:build linux

package fencedhost

import (
	"context"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

// StopUnfinished reports whether this node still has to leave the fence domain, because fenced's unit was stopped in
// the middle of a restart. The old daemon has then ended without leaving, and no new one has started that could
// leave. If systemd does not answer, the result is false, and the node stays in the domain.
//
// A restart can become a stop right after any answer of systemd. So haobox-fence-domain.service asks once more when
// the unit is at rest.
func StopUnfinished(ctx context.Context) bool {
	ask, cancel := context.WithTimeout(ctx, daemon.JobLimit)
	defer cancel()
	// A job for fenced's unit also counts as a stop if corosync has a job too, because fenced depends on corosync.
	stopping, _ := systemd.Stopping(ask, daemon.FencedUnit, "corosync.service")
	if !stopping && !stopped(ask) {
		return false
	}
	// corosync has the list of the domain's members. If that cannot be read, the result is false here, too.
	member, _ := engine.InDomain(ctx, corosync.Config{Limit: fenced.AskLimit})
	return member
}

// stopped reports whether fenced's unit is inactive, and not about to start. A unit that has failed was not stopped.
func stopped(ctx context.Context) bool {
	units, err := systemd.Manager{}.Describe(ctx, daemon.FencedUnit) // It returns one entry for each name.
	return err == nil && units[0].Active == "inactive" && !units[0].Job
}
