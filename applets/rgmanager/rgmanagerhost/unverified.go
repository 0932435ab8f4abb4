//go:build linux

// A new cluster.conf is "pending" until the services have been verified with it, and is rolled back if that fails.
// This file makes such a failure quick: it confirms the start of a changed script with a status check, and after a
// failed start it delays the recovery until the rollback. See docs/design.md.

package rgmanagerhost

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// These times are our choice.
const (
	// rollbackLimit is how long the recovery of a service waits for the rollback of the change that has broken it. A
	// rollback takes less than a second, and about four more if another member has to step in.
	rollbackLimit = 10 * time.Second
	// statusLimit is how long one check that confirms the start of a script may take.
	statusLimit = 3 * time.Second
	// rollbackPause and statusPause are the times between two polls during these waits.
	rollbackPause = 50 * time.Millisecond
	statusPause   = 250 * time.Millisecond
)

// unverifiedChange remembers the starts that have failed under a pending change. It is safe for concurrent use.
type unverifiedChange struct {
	// failed maps the name of such a service to the version of that change, an int.
	failed sync.Map
}

// runAgent runs a job. status is the check that confirms the start of a script, and is nil for all other jobs.
//
// If the start of a service that a pending change alters has failed, the next stop of that service waits for the
// rollback. Otherwise the service would try the same broken configuration on each node in turn, while its clients
// wait.
func (h *daemonHost) runAgent(
	ctx context.Context, service string, j resourceexec.Job, status *resourceexec.Job,
) resourceexec.Result {
	version, failed := h.change.failed.Load(service)
	if failed && j.Action == "stop" {
		h.change.failed.Delete(service)
		h.awaitRollback(ctx, service, version.(int))
	}
	res := h.runs.runner.Run(ctx, j)
	switch {
	case j.Action != "start", res.Unknown, res.Canceled:
		return res
	case res.Exit == 0 && status == nil: // The agent has proved its start.
		return res
	}
	p, found := configapply.ReadPending(h.d.Env)
	if !found || p.Origin.Forced { // A forced change is never rolled back.
		return res
	}
	// A Partial service already lacked some of its resources, so its failure is not blamed on the change.
	alters := func(e configapply.Expectation) bool { return e.Service == service && e.Changed && !e.Partial }
	if p.Version != h.d.Conf().Version || !slices.ContainsFunc(p.Services, alters) {
		return res
	}
	if res.Exit == 0 {
		res = h.confirmStart(ctx, res, *status)
	}
	if res.Exit != 0 {
		h.change.failed.Store(service, p.Version)
	}
	return res
}

// confirmStart checks the status of a script whose start has succeeded, until its grace period is over. It returns the
// start as failed if the check then fails, and otherwise unchanged. Our own agents and those of OCF prove their starts
// themselves.
func (h *daemonHost) confirmStart(
	ctx context.Context, start resourceexec.Result, status resourceexec.Job,
) resourceexec.Result {
	status.ExpectFailure = true // The failure is reported as that of the start.
	for range platform.Poll(ctx, h.d.Env.Clock, statusPause, platform.NoLimit) {
		res := h.runs.runner.Run(ctx, status)
		if res.Report.Starting {
			continue
		}
		inconclusive := res.Unknown || res.Canceled || res.TimedOut
		if res.Exit != 0 && !inconclusive {
			start.Exit, start.Reason = res.Exit, "it has started, but its status check fails: "+res.Reason
		}
		break
	}
	return start
}

// awaitRollback returns when this node uses a later version, when the change has ended, or after rollbackLimit.
func (h *daemonHost) awaitRollback(ctx context.Context, service string, version int) {
	h.d.Infof("Service %s has failed with version %d: waiting up to %v for the rollback",
		service, version, phrase.Duration(rollbackLimit))
	ctx, cancel := context.WithTimeout(ctx, rollbackLimit)
	defer cancel()
	for range platform.Poll(ctx, h.d.Env.Clock, rollbackPause, platform.NoLimit) {
		var inUse int
		err := h.d.Loop.Do(ctx, func() { inUse, _ = h.Core().ConfigProgress() })
		_, pending := configapply.ReadPending(h.d.Env)
		if err != nil {
			return
		}
		if inUse != version || !pending {
			return
		}
	}
}
