//go:build !linux

package nodeapi

import (
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Table returns no operations, because a node runs only on Linux.
func Table(operate.Local) rpc.Table { return nil }
