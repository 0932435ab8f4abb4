package logs

import (
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Get is the operation behind "haobox logs". It reads the lines of this node, and then asks the other nodes. Its time
// limit allows the default limit for each of these two steps, and a third one as a margin.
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
