// During a change of corosync's key, the cluster is in maintenance mode (the "pause"), so that a node which the switch
// cuts off is not fenced. But a node that has really failed must be fenced. This file tells the two apart: a node that
// is only cut off is missing from corosync's membership (the ring), and still answers over the node API.

package rekey

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/admin/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// pauseReason marks the maintenance mode of a change.
const pauseReason = "the key changes"

// mayReturn reports whether one of some nodes is missing from a ring, and still answers over the node API.
func mayReturn(ctx context.Context, env platform.Env, ring []string, nodes ...string) bool {
	missing := slices.DeleteFunc(slices.Clone(nodes), func(name string) bool { return slices.Contains(ring, name) })
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return true
	}
	answers := peer.CallAll(ctx, peer.Client{Env: env, Conf: conf}, missing, peer.Ping, rpc.None{})
	return ctx.Err() != nil || slices.ContainsFunc(answers, func(r peer.Result[rpc.None]) bool { return r.Err == nil })
}

// endLostPause ends the maintenance mode of a leader whose node has failed. It leaves that of a person alone.
func endLostPause(ctx context.Context, node clusterops.Local, leader string) {
	if mayReturn(ctx, node.Env, nil, leader) {
		return
	}
	daemons := api.NewClient(node.Env.FS)
	domain, err := daemons.FenceDomain(ctx)
	if err != nil {
		return
	}
	pausedForKey := !domain.MaintenanceUntil.IsZero() && domain.MaintenanceBy == "haobox: "+pauseReason
	if pausedForKey {
		_, _ = daemons.SetMaintenance(ctx, api.Maintenance{By: domain.MaintenanceBy}) // It also expires by itself.
	}
}
