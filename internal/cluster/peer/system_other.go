//go:build !linux

package peer

import (
	"context"
	"syscall"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

func engineStatus(context.Context, platform.Env) (cluster.Status, error) {
	return cluster.Status{}, cluster.ErrNotRunning
}

func sharePort(_, _ string, _ syscall.RawConn) error { return nil }
