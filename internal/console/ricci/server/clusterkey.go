// This file refuses requests for another cluster. See docs/adr/0069.

package server

import (
	"context"

	"github.com/haobox/haobox/internal/console/ricci"
)

// admit refuses a request that is meant for another cluster. greeted is the cluster in this node's greeting.
func (w *Worker) admit(ctx context.Context, greeted string, r *ricci.Request) ricci.Code {
	switch {
	case r.Function == ricci.Authenticate:
		return ricci.OK // a stranger does not learn the cluster's name by trying
	case r.Origin == "" && (r.Cluster == "" || r.Cluster == greeted):
		return ricci.OK
	}
	own := w.Rollout.OwnCluster(ctx)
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
