// During a change of corosync's key, the cluster is in maintenance mode (the "pause"), so that a node which the switch
// cuts off is not fenced. But a node that has really failed must be fenced. This file tells the two apart: a node that
// is only cut off is missing from corosync's membership (the ring), and still answers over the node API.

package rekey

import (
	"context"
	"slices"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// pauseReason is the reason that a key change gives for maintenance mode. The request adds the prefix "haobox: ", so
// fenced reports it with that.
const pauseReason = "the key changes"

// mayReturn reports whether at least one of nodes is missing from ring, and still answers over the node API. With a
// nil ring, all of them are asked. If it cannot find out, it returns true: false declares the nodes failed, and so
// lets them be fenced.
func mayReturn(ctx context.Context, env platform.Env, ring []string, nodes ...string) bool {
	missing := slices.DeleteFunc(slices.Clone(nodes), func(name string) bool { return slices.Contains(ring, name) })
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return true
	}
	answers := peer.CallAll(ctx, peer.Client{Env: env, Conf: conf}, missing, peer.Ping, rpc.None{})
	return ctx.Err() != nil || slices.ContainsFunc(answers, func(r peer.Result[rpc.None]) bool { return r.Err == nil })
}

// endLostPause ends the maintenance mode of a key change whose leader, the node that runs the change, has failed. That
// lets the leader be fenced. It leaves maintenance mode alone if a person has turned it on. The caller repeats the
// call while it waits for that fencing, so errors are ignored.
func endLostPause(ctx context.Context, node clusterops.Local, leader string) {
	if mayReturn(ctx, node.Env, nil, leader) {
		return
	}
	daemons := api.NewClient(node.Env.FS)
	domain, err := api.GetFenceDomain.Call(ctx, daemons)
	if err != nil {
		return
	}
	pausedForKey := !domain.MaintenanceUntil.IsZero() && domain.MaintenanceBy == "haobox: "+pauseReason
	if pausedForKey {
		off := api.Maintenance{By: domain.MaintenanceBy} // A request without a duration turns the mode off.
		_, _ = daemons.SetMaintenance(ctx, off)
	}
}
