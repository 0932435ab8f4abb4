//go:build !linux

package nodeapi

import (
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Table returns no operations, because a node runs only on Linux.
func Table(clusterops.Local) rpc.Table { return nil }
