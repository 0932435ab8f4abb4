package haobox

import (
	"context"

	"github.com/haobox/haobox/applets/internal/daemon"
	"github.com/haobox/haobox/internal/overview"
)

func (t tool) facts(ctx context.Context) (overview.Facts, error) {
	return daemon.Facts(ctx, t.env, daemonLimit)
}
