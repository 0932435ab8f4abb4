//go:build linux

// This file has what a change of corosync's key needs of this package; see package admin/rekey.

package rollout

import (
	"context"

	"github.com/haobox/haobox/internal/cluster/localnode"
)

// TakeTurn waits until no change of the configuration is under way, and keeps new ones waiting until
// release is called.
func (n *Node) TakeTurn(ctx context.Context) (release func(), err error) {
	return n.begin(Options{}).takeTurn(ctx, true)
}

// RewriteCorosync writes a corosync.conf that matches the running configuration and the key file.
func (n *Node) RewriteCorosync(ctx context.Context) error {
	status, err := localnode.Status(ctx, n.Env)
	if err != nil {
		return err
	}
	running, err := n.loadRunning()
	if err != nil {
		return err
	}
	local, _ := status.Node(status.Local)
	return n.begin(Options{}).rewriteCorosync(ctx, running, local.Name)
}
