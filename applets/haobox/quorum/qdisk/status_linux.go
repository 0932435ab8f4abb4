// This file asks the nodes whether the quorum disk works for them. It does if it gives them its votes and, with
// fence_qdisk, if each has seen the "guarantee" of the others: their promise that a watchdog will reset them.

package qdisk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/haobox/node/maintenance"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

const (
	// workLimit bounds the wait for votes and guarantees. Two token timeouts are added to it, for the election of the
	// disk's master. Our choice.
	workLimit = 30 * time.Second
	// workPoll is how often the nodes are asked meanwhile.
	workPoll = 500 * time.Millisecond
)

var errNoDisk = errors.New(`the cluster has no quorum disk; "haobox quorum disk add DEVICE" adds one`)

// Handlers carries out the operations of this package on a node.
type Handlers struct{ Node clusterops.Local }

// activeConfig returns the active configuration.
func (h Handlers) activeConfig(ctx context.Context) (*config.Config, error) {
	const noRequiredNode = ""
	return h.Node.ConfigWith(ctx, noRequiredNode)
}

// peers returns a client for all nodes, which answers the calls to this node in this process.
func (h Handlers) peers(conf *config.Config) peer.Client {
	local := rpc.Table{Inspect.Handle(h.Inspect), GetNode.Handle(h.GetNode)}
	return peer.Client{Env: h.Node.Env, Conf: conf, Local: local}
}

// GetStatus asks all members for their view of the disk. A node that does not answer gets a Fault, and does not fail
// the call. It needs no quorum. It waits for a handover of the master's role, which takes less than the token timeout.
func (h Handlers) GetStatus(ctx context.Context, _ rpc.None) (s Status, err error) {
	conf, err := h.activeConfig(ctx)
	if err != nil {
		return Status{}, err
	}
	if conf.Quorumd == nil {
		return Status{}, errNoDisk
	}
	for range platform.Poll(ctx, h.Node.Env.Clock, workPoll, conf.Totem.Token) {
		s = h.askNodes(ctx, conf)
		if !s.awaitsHandover() {
			break
		}
	}
	return s, nil
}

func (h Handlers) askNodes(ctx context.Context, conf *config.Config) Status {
	q := conf.Quorumd
	s := Status{Label: q.Label, Site: q.Site, Votes: q.Votes, MasterWins: q.MasterWins, Fencing: q.Fencing}
	for _, r := range peer.CallMembers(ctx, h.peers(conf), configapply.NodeNames(conf), GetNode, rpc.None{}) {
		r.Out.Name = r.Node
		if r.Err != nil {
			r.Out.Fault = "qdiskd cannot be reached: " + r.Err.Error()
		}
		s.Nodes = append(s.Nodes, r.Out)
	}
	return s
}

// GetNode returns this node's view of the disk, from qdiskd and corosync. Outdated says that qdiskd has settings that
// take effect only when it restarts.
func (h Handlers) GetNode(ctx context.Context, _ rpc.None) (Node, error) {
	conf, err := h.activeConfig(ctx)
	if err != nil {
		return Node{}, err
	}
	disk, err := api.GetDiskStatus.Call(ctx, api.NewClient(h.Node.Env.FS))
	if err != nil {
		return Node{}, err
	}
	members, err := localnode.Status(ctx, h.Node.Env)
	if err != nil {
		return Node{}, err
	}
	local, _ := members.Node(members.Local) // If it is missing, it has no vote.
	return Node{
		Device: disk.Device, State: disk.State, Voting: local.DeviceVote, NextInLine: disk.NextInLine,
		WatchdogSeconds: disk.Watchdog, Handover: disk.Successor != 0, Outdated: len(disk.Pending) > 0,
		Fault: cmp.Or(h.Node.DiskMissing(ctx, conf, members), h.Node.GuaranteeMissing(ctx, conf, members)),
	}, nil
}

// awaitWorking waits until the disk votes, and each node could fence each other one if it has that method.
func (h Handlers) awaitWorking(ctx context.Context) (s Status, err error) {
	conf, err := h.activeConfig(ctx)
	if err != nil {
		return s, err
	}
	for range platform.Poll(ctx, h.Node.Env.Clock, workPoll, workLimit+2*conf.Totem.Token) {
		s, err = h.GetStatus(ctx, rpc.None{})
		if err == nil {
			err = s.Err()
		}
		if err == nil {
			break
		}
	}
	return s, cmp.Or(context.Cause(ctx), err)
}

// checkAllMembers refuses a cluster that lacks a node, which could neither be checked nor told of the new votes.
func (h Handlers) checkAllMembers(ctx context.Context, conf *config.Config) error {
	s, err := localnode.Status(ctx, h.Node.Env)
	if err != nil {
		return err
	}
	for _, n := range conf.Nodes {
		if !slices.Contains(s.Members(), cluster.NodeID(n.ID)) {
			return fmt.Errorf("%s is not a member, and the quorum disk can only be changed while all nodes are "+
				`online; start it, or run "haobox node remove %[1]s"`, n.Name)
		}
	}
	return nil
}

// RestartOutdated restarts each qdiskd that runs with old settings, one at a time. It is for the end of a join, when
// the nodes have quorum without the disk again.
func (h Handlers) RestartOutdated(ctx context.Context) error {
	conf, err := h.activeConfig(ctx)
	if err != nil {
		return err
	}
	hasWatchdog := conf.Quorumd != nil && conf.Quorumd.Watchdog != ""
	if !hasWatchdog { // The restart is only for the watchdog's timeout, which depends on the number of nodes.
		return nil
	}
	if conf.NodeVotes() < conf.Quorum(conf.ExpectedVotes()) { // A restart would cost the quorum.
		return nil
	}
	if err := h.checkAllMembers(ctx, conf); err != nil {
		return err
	}
	s, err := h.awaitWorking(ctx)
	if err != nil {
		return err
	}
	for _, n := range s.Nodes {
		if !n.Outdated {
			continue
		}
		rpc.Progress(ctx, "Restarting qdiskd on "+n.Name+", for the new timeout of its watchdog.")
		to := peer.Client{Env: h.Node.Env, Conf: conf}.Node(n.Name)
		_, err = maintenance.RestartQdiskd.Call(ctx, to, maintenance.Repair{Node: n.Name})
		if err != nil {
			return err
		}
		if _, err := h.awaitWorking(ctx); err != nil {
			return err
		}
	}
	return nil
}
