//go:build linux

// This file has the two steps that package admin/security/rekey needs from this one to replace corosync's key.

package configapply

import (
	"context"

	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// TakeTurn waits until no change of the configuration is under way, and keeps new ones waiting until
// release is called.
func (n *Node) TakeTurn(ctx context.Context) (release func(), err error) {
	return n.begin(Options{}).takeTurn(ctx, waitForTurn)
}

// UseKey writes a corosync.conf that matches the running configuration and the key file. It also adds the key to the
// node's lineage, which is its saved history of the files and keys with which it has had quorum. That must happen at
// once: after a power failure, only the lineage tells a node with the old key which one is newer.
func (n *Node) UseKey(ctx context.Context) error {
	status, err := localnode.Status(ctx, n.Env)
	if err != nil {
		return err
	}
	running, err := n.loadRunning()
	if err != nil {
		return err
	}
	op := n.begin(Options{})
	if status.Quorate {
		// A write that fails only gives a warning. noteQuorum leaves out a key that may be damaged, because a new key
		// locks out the nodes that have the previous one.
		op.updateLineage(running, func(r *lineage.Record) {
			noteQuorum(r, running, KeysOf(n.Env, running).recorded(), keyIsVerified(n.Env, running))
		})
	}
	local, _ := status.Node(status.Local) // A running engine lists its own node.
	return op.rewriteCorosync(ctx, running, local.Name)
}
