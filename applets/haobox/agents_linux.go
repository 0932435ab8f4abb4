package haobox

import (
	"context"

	"github.com/haobox/haobox/applets/internal/daemon"
)

func (t tool) runAgents(ctx context.Context) error { return daemon.ServeUnconfined(ctx, t.env) }
