//go:build linux

package lifecycle

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
)

// QuorumLoss says why the other members would lose quorum if this node left, in the words of StopNode. It returns ""
// if they would not. It also does so if it cannot tell, because this node is not a member or is not in a readable
// cluster.conf. It still works after the daemons of this node have stopped.
func QuorumLoss(ctx context.Context, env platform.Env) string {
	engine, member := membership(ctx, env)
	if !member {
		return ""
	}
	conf, err := localnode.RunningConfig(env)
	if err != nil || conf.NodeByID(int(engine.Local)) == nil {
		return ""
	}
	// engine.DeviceVotes is only this node's view of the quorum disk or device. This node's qdiskd may have stopped
	// while the disk still votes on the others, so count the configured votes if any node has them.
	if slices.ContainsFunc(engine.Nodes, func(n cluster.NodeStatus) bool { return n.DeviceVote }) {
		engine.DeviceVotes = conf.DeviceVotes()
	} else {
		// A disk that votes nowhere cannot be relied on, so predict without it. RunningConfig has read conf just for
		// this call, so nobody else sees the change.
		conf.Quorumd = nil
	}
	node := api.Node{ID: engine.Local, Name: conf.NodeByID(int(engine.Local)).Name}
	return departure{conf: conf, engine: engine, node: node}.quorumLoss(ctx, env)
}
