//go:build !linux

package localnode

import "context"

// engineAccess is empty, because both engines run only on Linux.
type engineAccess any

// corosyncName returns "", because corosync runs only on Linux.
func corosyncName(context.Context) string { return "" }
