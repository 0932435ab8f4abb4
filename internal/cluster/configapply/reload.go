//go:build linux

// This file has the only reload of corosync. A reload counts the votes again, so it first checks that the members
// would still have quorum.

package configapply

import (
	"context"
	"fmt"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// CheckReload returns the error with which ReloadCorosync would refuse now. Call it before a step that cannot be
// undone without a reload.
func (n *Node) CheckReload(ctx context.Context) error {
	running, err := localnode.RunningConfig(n.Env)
	if err != nil {
		return err
	}
	return n.checkReload(ctx, running, running, nil)
}

// ReloadCorosync makes corosync on all members read its files again, while cluster.conf stays the same. It refuses if
// the members would lose quorum.
func (n *Node) ReloadCorosync(ctx context.Context) error {
	running, err := localnode.RunningConfig(n.Env)
	if err != nil {
		return err
	}
	return n.reload(ctx, running, running, nil)
}

// reload reloads corosync as part of a change from old to next, whose plan has the given steps. Without a change, old
// and next are the same, and steps is nil. It counts the members again, because one may have left since the plan.
func (n *Node) reload(ctx context.Context, old, next *config.Config, steps []confchange.Step) error {
	err := n.checkReload(ctx, old, next, steps)
	if err != nil {
		return err
	}
	c, err := localnode.DialCorosync(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	err = c.Reload(ctx)
	if err != nil {
		return fmt.Errorf("reload corosync: %w; see its log", err)
	}
	return nil
}

func (n *Node) checkReload(ctx context.Context, old, next *config.Config, steps []confchange.Step) error {
	status, err := n.status(ctx)
	if err != nil {
		return err
	}
	return confchange.CheckReload(old, next, steps, votesOf(status, old))
}

// votesOf returns the members and the quorum of a cluster that is running with conf.
func votesOf(status cluster.Status, conf *config.Config) confchange.Cluster {
	live := confchange.Cluster{Quorate: status.Quorate, Needed: status.Needed, DiskAlive: status.DeviceVotes > 0}
	// DiskAlive also stands for corosync-qdevice. That daemon is alive even without its server, corosync-qnetd, so
	// what counts is whether it gives this node its vote. A node that is not listed has none.
	if conf.Qdevice != nil {
		local, _ := status.Node(status.Local)
		live.DiskAlive = local.DeviceVote
	}
	for _, id := range status.Members() {
		live.Members = append(live.Members, int(id))
	}
	return live
}
