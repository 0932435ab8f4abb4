//go:build !linux

package localnode

import "context"

// corosyncName returns "", because corosync runs only on Linux.
func corosyncName(context.Context) string { return "" }
