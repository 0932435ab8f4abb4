//go:build !linux

package peer

import (
	"context"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

func engineStatus(context.Context, platform.Env) (cluster.Status, error) {
	return cluster.Status{}, cluster.ErrNotRunning
}
