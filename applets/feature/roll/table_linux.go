package roll

import (
	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Operations are the rows of the rolling update in the node API.
var Operations = nodeapi.Extension{
	Kinds: []longop.AnyKind{Kind},
	Table: func(node clusterops.Local) rpc.Table {
		h := Handlers{Node: node}
		return rpc.Table{
			Preview.Handle(h.Preview),
			Start.Handle(h.Start),
			Abort.Handle(h.Abort),
			Instruct.Handle(h.Instruct),
		}
	},
}
