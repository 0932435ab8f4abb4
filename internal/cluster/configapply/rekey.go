//go:build linux

// This file has what a change of corosync's key needs of this package; see package admin/security/rekey.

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
// node's history at once: after a power failure, only that tells a node with the old key which one is newer.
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
		op.updateLineage(running, func(r *lineage.Record) {
			noteQuorum(r, running, KeysOf(n.Env, running).recorded(), keyIsVerified(n.Env, running))
		})
	}
	local, _ := status.Node(status.Local)
	return op.rewriteCorosync(ctx, running, local.Name)
}
