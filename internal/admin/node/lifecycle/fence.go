//go:build linux

// This file fences a node because a person asks for it.

package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/admin/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/admin/nodeapi/longop"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/internal/hypervisor"
	"github.com/haobox/haobox/platform"
)

// FenceNode fences another node, and waits until its services run elsewhere.
func (h Handlers) FenceNode(ctx context.Context, in NodeRequest) (r Result, err error) {
	j, err := h.newJob(ctx, in.Waiting)
	if err != nil {
		return r, err
	}
	m, err := j.fence(ctx, in, &r)
	if err != nil {
		return r, err
	}
	r.Changed, r.Text = true, in.Node+" is fenced."
	return r, j.awaitMoves(ctx, m)
}

// fence checks, asks and fences while it holds the cluster's lock. It returns the moves that follow.
func (j job) fence(ctx context.Context, in NodeRequest, r *Result) (m moves, err error) {
	if !in.Force {
		_, release, err := longop.Lock(ctx, j.Env, "the fencing of "+in.Node)
		if err != nil {
			return m, fmt.Errorf("%w, or use --force", err)
		}
		defer release()
	}
	d, err := j.examineVictim(ctx, in.Node)
	if err != nil {
		return m, err
	}
	m = j.planFence(ctx, d)
	err = r.confirm(ctx,
		append(m.lines, in.Node+" is cut off immediately, and loses any unwritten data.")...)
	if err != nil {
		return m, err
	}
	sayf(ctx, "Fencing %s.", in.Node)
	err = runFence(context.WithoutCancel(ctx), j.Env, in.Node) // A node must not be left half fenced.
	if err != nil {
		return m, fmt.Errorf(`%w; "haobox fence check %s" tests its devices`, err, in.Node)
	}
	return m, nil
}

// examineVictim fails if this node must not fence another one now.
func (j job) examineVictim(ctx context.Context, name string) (d departure, err error) {
	node, err := clusterops.FindNode(j.conf, name)
	if err != nil {
		return d, err
	}
	engine, member := membership(ctx, j.Env)
	switch {
	case !member:
		return d, errors.New("the cluster is not running on this node: run this on a member")
	case engine.Local == cluster.NodeID(node.ID):
		return d, fmt.Errorf("%s is this machine: run the command on another node", name)
	case !engine.Quorate:
		return d, errors.New("this node has no quorum, so the services may be running on the missing nodes: " +
			`"haobox status" shows whether it can continue without them`)
	}
	d.conf, d.engine = j.conf, engine
	d.node.ID, d.node.Name = cluster.NodeID(node.ID), name
	return d, nil
}

// planFence says what follows from a fencing. Nothing stands in its way: the node may hang.
func (j job) planFence(ctx context.Context, d departure) (m moves) {
	loss := d.quorumLoss(ctx, j.Env)
	if loss != "" && slices.Contains(d.engine.Members(), d.node.ID) {
		return moves{lines: []string{"Warning: " + loss + "."}}
	}
	st, err := j.Status(ctx)
	switch {
	case err != nil:
		return m
	case !st.MaintenanceUntil.IsZero():
		return moves{lines: []string{"Warning: the cluster is in maintenance mode, so no service starts elsewhere."}}
	}
	m, err = j.predict(ctx, st, "kill", d.node.Name)
	if err != nil {
		m.lines = []string{fmt.Sprintf("Warning: %v.", err)}
	}
	return m
}

// runFence runs the fence methods of a node, and tells fenced. It returns nil only if a device has confirmed it.
func runFence(ctx context.Context, env platform.Env, node string) error {
	r, err := ondemand.RunNode(ctx, env, ondemand.NodeRequest{Node: node, Drivers: hypervisor.Drivers()})
	switch {
	case err != nil:
		return fmt.Errorf("fence %s: %w", node, err)
	case r.Result.OK:
		return nil // If fenced has not heard of it, it fences the node again.
	case r.Undefined || len(r.Result.Entries) == 0:
		return fmt.Errorf("%s has no fence method", node)
	}
	last := r.Result.Entries[len(r.Result.Entries)-1]
	return fmt.Errorf("%s could not be fenced: %s", node, cmp.Or(last.Detail, last.Code.String()))
}
