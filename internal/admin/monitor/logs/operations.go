package logs

import (
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Get is the operation behind "haobox logs". Its limit has room for this node, and then for the others.
var Get = rpc.Operation[Request, Report]{
	Name: "logs.get", Summary: "Get the log lines of the nodes.",
	Permission: access.View, ReadOnly: true, Limit: 3 * rpc.DefaultLimit,
}

// Request is a Query for several nodes.
type Request struct {
	Query
	// Nodes are the nodes whose lines are wanted. None means all.
	Nodes []string `json:"nodes,omitempty"`
}
