package peer

import (
	"context"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
)

func engineStatus(ctx context.Context, env platform.Env) (cluster.Status, error) {
	return localnode.Status(ctx, env)
}
