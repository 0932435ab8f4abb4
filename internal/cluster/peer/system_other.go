//go:build !linux

// This file has stubs for systems other than Linux, on which no cluster runs.

package peer

import (
	"context"
	"syscall"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// engineStatus always reports that corosync is not running.
func engineStatus(context.Context, platform.Env) (cluster.Status, error) {
	return cluster.Status{}, cluster.ErrNotRunning
}

// sharePort is a Control function for a socket. It sets SO_REUSEADDR on Linux, and does nothing here.
func sharePort(_, _ string, _ syscall.RawConn) error { return nil }
