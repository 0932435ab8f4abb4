package haobox

import (
	"context"

	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/internal/daemon"
)

func (t tool) runAgents(ctx context.Context) error {
	return daemon.ServeUnconfined(ctx, t.env, assemble.Rollout)
}
