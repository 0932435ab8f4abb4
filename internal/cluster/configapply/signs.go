//go:build linux

// This file finds out whether there is a sign that a missing node is running.

package configapply

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// signPatience bounds the wait for a missing node. Our choice: it is asked three times, and "haobox status" waits.
const signPatience = 500 * time.Millisecond

// SignsOfLife looks for nodes that are running although they are missing from this node's membership. It asks them
// over the network, and looks for their heartbeats on the quorum disk. It needs neither corosync nor the
// cluster's present key. An empty result proves nothing.
func (n *Node) SignsOfLife(ctx context.Context, conf *config.Config) (signs []Sign) {
	status, _ := n.status(ctx) // Without an engine, there are no members.
	local := localnode.DisplayName(ctx, n.Env, conf)
	missing := func(node *config.Node) bool {
		if node == nil { // A node that cluster.conf does not know may still write to the quorum disk.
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

// signsOnNetwork sends a question over UDP to each missing node, and returns a sign for each that answers in time.
func (op *operation) signsOnNetwork(
	ctx context.Context, conf *config.Config, missing func(*config.Node) bool,
) (signs []Sign) {
	const skipNone = "" // The loop drops this node together with the other members.
	nodes := op.peerAddresses(ctx, conf, skipNone)
	for name := range nodes {
		if !missing(conf.Node(name)) {
			delete(nodes, name)
		}
	}
	state := PeerState{Keys: KeysOf(op.Env, conf), conf: conf}
	// This process only asks, so it needs neither the well-known port nor a handler for questions.
	peers, err := OpenPeers(anyPort, func() PeerState { return state }, nil)
	if err != nil {
		return nil // That is as if no node answered.
	}
	defer peers.Close()
	s := peers.survey(op.Env.Clock, nodes)
	s.run(ctx, signPatience, nil, s.complete) // It asks no further addresses, and ends early if all have answered.
	for _, r := range s.all() {
		sign := Sign{Node: r.name, Text: r.name + " answers on the network", Quorate: r.State == Quorate}
		// foreign means that the answer was made with a different key. That says nothing unless this process has the
		// cluster's private key: to a user who cannot read it, every node seems foreign.
		if r.foreign && state.Keys.private {
			sign.Text += ", with a different key"
		}
		signs = append(signs, sign)
	}
	return signs
}

// diskWriters returns the ids of the nodes whose heartbeat on the quorum disk goes on. It asks qdiskd. If that does
// not answer, it watches the disk itself if it can, and otherwise returns none.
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
