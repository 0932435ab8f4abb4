//go:build linux

// This file finds out whether there is a sign that a missing node is running.

package configapply

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
)

// signPatience bounds the wait for a missing node. Our choice: it is asked three times, and "haobox status" waits.
const signPatience = 500 * time.Millisecond

// SignsOfLife returns the signs that nodes are running which are no members here. It needs neither corosync nor the
// cluster's present key. An empty result proves nothing.
func (n *Node) SignsOfLife(ctx context.Context, conf *config.Config) (signs []Sign) {
	status, _ := n.status(ctx) // Without an engine, there are no members.
	local := localnode.DisplayName(ctx, n.Env, conf)
	missing := func(node *config.Node) bool {
		if node == nil {
			return true
		}
		return node.Name != local && !slices.Contains(status.Members(), cluster.NodeID(node.ID))
	}
	if localnode.StackOf(n.Env).HasNetwork() {
		signs = n.begin(Options{}).signsOnNetwork(ctx, conf, missing)
	}
	for _, id := range n.diskWriters(ctx, conf) {
		node, name := conf.NodeByID(id), fmt.Sprint("node ", id)
		if node != nil {
			name = node.Name
		}
		if missing(node) {
			signs = append(signs, Sign{Node: name, Text: name + " is writing to the quorum disk"})
		}
	}
	return signs
}

func (op *operation) signsOnNetwork(
	ctx context.Context, conf *config.Config, missing func(*config.Node) bool,
) (signs []Sign) {
	nodes := op.peerAddresses(ctx, conf, "")
	for name := range nodes {
		if !missing(conf.Node(name)) {
			delete(nodes, name)
		}
	}
	state := PeerState{Keys: KeysOf(op.Env, conf), conf: conf}
	peers, err := OpenPeers(anyPort, func() PeerState { return state }, nil)
	if err != nil {
		return nil // That is as if no node answered.
	}
	defer peers.Close()
	s := peers.survey(op.Env.Clock, nodes)
	s.run(ctx, signPatience, nil, s.complete)
	for _, r := range s.all() {
		sign := Sign{Node: r.name, Text: r.name + " answers on the network", Quorate: r.State == Quorate}
		// For a user who cannot read the key, every node seems to have a different one.
		if r.foreign && state.Keys.private {
			sign.Text += ", with a different key"
		}
		signs = append(signs, sign)
	}
	return signs
}

// diskWriters returns the ids of the nodes whose heartbeat on the quorum disk goes on.
func (n *Node) diskWriters(ctx context.Context, conf *config.Config) []int {
	if conf.Quorumd == nil {
		return nil
	}
	disk, err := n.Daemons.Disk(ctx)
	if err != nil && n.QuorumDisk != nil {
		return n.QuorumDisk.Writers(ctx, n.Env.Clock, conf.Quorumd)
	}
	return disk.Visible
}
