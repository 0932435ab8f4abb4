// This file refuses requests for another cluster. A node name in one cluster's cluster.conf may lead to a machine of
// another, and a client that both trust would then change the wrong one.

package server

import (
	"context"

	"github.com/haobox/haobox/applets/ricci"
)

// checkCluster refuses a request that is meant for another cluster. greeted is the cluster in this node's greeting.
// A request may name its cluster (r.Cluster), and the node from whose cluster.conf the client has learned of this node
// (r.Origin). Each must fit this node's own cluster. A node without a cluster accepts all requests.
func (w *Worker) checkCluster(ctx context.Context, greeted string, r *ricci.Request) ricci.Code {
	if r.Function == ricci.Authenticate {
		return ricci.OK // A refusal would let a stranger find the cluster's name by trying.
	}
	// The greeting settles most requests without a read of cluster.conf. It may be outdated, because it is as old as
	// the connection, so a refusal is always based on the present configuration.
	fitsGreeting := r.Cluster == "" || r.Cluster == greeted
	if r.Origin == "" && fitsGreeting {
		return ricci.OK
	}
	own := w.ConfigApply.OwnCluster(ctx)
	if own == nil {
		return ricci.OK
	}
	switch {
	case r.Cluster != "" && r.Cluster != own.Name:
		w.Log.Warnf("refusing a request for cluster %.40q: this node belongs to %q", r.Cluster, own.Name)
		return ricci.OtherCluster
	case r.Origin != "" && own.Node(r.Origin) == nil:
		w.Log.Warnf("refusing a request based on the cluster.conf of %.80q, which is not a node of this cluster",
			r.Origin)
		return ricci.OtherOrigin
	}
	return ricci.OK
}
