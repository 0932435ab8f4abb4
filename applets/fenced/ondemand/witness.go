package ondemand

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// Silence names a node that has stopped the ring Ring.
type Silence struct {
	Node cluster.NodeID `json:"node"`
	Ring uint64         `json:"ring"`
}

// ConfirmSilence is how fenced finds witnesses while corosync delivers nothing. Without them, it waits for corosync.
var ConfirmSilence = rpc.Operation[Silence, bool]{
	Name: "member.silence", Summary: "Say whether this node misses another one too.", Permission: access.Root,
	ReadOnly: true,
}

// Witness is the node that answers.
type Witness struct{ Env platform.Env }

// ConfirmSilence is the handler of [ConfirmSilence].
func (w Witness) ConfirmSilence(ctx context.Context, in Silence) (bool, error) {
	nodes, err := api.GetFenceNodes.Call(ctx, api.NewClient(w.Env.FS))
	return slices.ContainsFunc(nodes, func(n api.FenceNode) bool {
		return n.ID == in.Node && n.Ring == in.Ring && n.Silent
	}), err
}
