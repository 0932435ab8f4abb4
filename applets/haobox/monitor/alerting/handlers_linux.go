package alerting

import (
	"context"
	"errors"
	"slices"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Handlers carries out the operations of this package on a node.
type Handlers struct{ Node clusterops.Local }

// peers returns a client that calls the operations of this package on the nodes. Calls for this node go straight to h.
func (h Handlers) peers(conf *config.Config) peer.Client {
	local := rpc.Table{TryAlert.Handle(h.TryAlert), InspectMetrics.Handle(h.InspectMetrics)}
	return peer.Client{Env: h.Node.Env, Conf: conf, Local: local}
}

func isOffline[Out any](r peer.Result[Out]) bool { return errors.Is(r.Err, cluster.ErrNotMember) }

// withoutOffline drops the results of the nodes that are not members, and tells the user about each.
func withoutOffline[Out any](ctx context.Context, all []peer.Result[Out]) []peer.Result[Out] {
	for _, r := range all {
		if isOffline(r) {
			rpc.Progress(ctx, "warning: "+r.Node+" is offline, and was not tested")
		}
	}
	return slices.DeleteFunc(all, isOffline)
}
