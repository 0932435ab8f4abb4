package haobox

import (
	"context"

	"github.com/haobox/haobox/internal/daemon"
)

func (hc hostCommands) runAgents(ctx context.Context) error {
	return daemon.ServeUnconfined(ctx, hc.env)
}
