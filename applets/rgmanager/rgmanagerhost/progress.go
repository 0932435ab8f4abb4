//go:build linux

// This file tells the core that a slow stop is still making progress. Otherwise a node that has lost quorum would
// reboot after executor.StopLimit, in the middle of a database's orderly shutdown.

package rgmanagerhost

import (
	"context"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck/prober"
)

// progressEvery is the time between two looks at the processes of a resource that is being stopped. Our choice: most
// stops have ended before the first look.
const progressEvery = executor.StopLimit / 8

// reportProgress sends an executor.StopProgressed whenever the processes of a resource have worked, until ctx ends.
func (h *daemonHost) reportProgress(ctx context.Context, r prober.Resource) {
	if h.d.Env.Clock.Sleep(ctx, progressEvery) != nil {
		return
	}
	p := prober.New(h.d.Env, h.runs.machine)
	before := p.Work(ctx, r)
	for h.d.Env.Clock.Sleep(ctx, progressEvery) == nil {
		now := p.Work(ctx, r)
		if now.BusySince(before, progressEvery) {
			h.d.Loop.Post(func() { h.Step(executor.StopProgressed{}) })
		}
		before = now
	}
}
