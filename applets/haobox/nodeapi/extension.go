package nodeapi

import (
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Extension is what an optional feature adds to the table. It is empty if Table is nil.
type Extension struct {
	// Table returns its operations with their handlers on a node.
	Table func(clusterops.Local) rpc.Table
	// Replaces names the operations of the core for which Table has a handler that does more.
	Replaces []string
	// Kinds are its long operations.
	Kinds []longop.AnyKind
}

var extensions []Extension

// Add adds the operations of a feature. It must come before any use of the table.
func Add(e Extension) {
	if e.Table != nil {
		extensions = append(extensions, e)
	}
}
