//go:build linux

// This file fences a node because a person asks for it.

package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// FenceNode fences another node, and waits until its services run elsewhere.
func (h Handlers) FenceNode(ctx context.Context, in NodeRequest) (r Result, err error) {
	j, err := h.newJob(ctx, in.Waiting)
	if err != nil {
		return r, err
	}
	planned, err := j.fence(ctx, in, &r)
	if err != nil {
		return r, err
	}
	r.Changed, r.Text = true, in.Node+" is fenced."
	return r, j.awaitMoves(ctx, planned)
}

// fence checks the request, has the user confirm its consequences, and fences the node. It holds the cluster's lock
// meanwhile, unless the request has Force. It puts what the user has confirmed into r, and returns the services that
// are expected to move.
func (j job) fence(ctx context.Context, in NodeRequest, r *Result) (planned moves, err error) {
	if !in.Force {
		_, release, err := longop.Lock(ctx, j.Env, "the fencing of "+in.Node)
		if err != nil {
			return planned, fmt.Errorf("%w, or use --force", err)
		}
		defer release()
	}
	victim, err := j.examineVictim(ctx, in.Node)
	if err != nil {
		return planned, err
	}
	planned = j.planFence(ctx, victim)
	err = r.confirm(ctx,
		append(planned.lines, in.Node+" is cut off immediately, and loses any unwritten data.")...)
	if err != nil {
		return planned, err
	}
	sayf(ctx, "Fencing %s.", in.Node)
	err = runFence(context.WithoutCancel(ctx), j.Env, in.Node) // A node must not be left half fenced.
	if err != nil {
		return planned, fmt.Errorf(`%w; "haobox fence check %s" tests its devices`, err, in.Node)
	}
	return planned, nil
}

// examineVictim describes the node that is to be fenced, and the cluster as it is now. It fails if this node must not
// fence that one.
func (j job) examineVictim(ctx context.Context, name string) (victim departure, err error) {
	node, err := clusterops.FindNode(j.conf, name)
	if err != nil {
		return victim, err
	}
	engine, member := membership(ctx, j.Env)
	switch {
	case !member:
		return victim, errors.New("the cluster is not running on this node: run this on a member")
	case engine.Local == cluster.NodeID(node.ID):
		return victim, fmt.Errorf("%s is this machine: run the command on another node", name)
	case !engine.Quorate:
		return victim, errors.New("this node has no quorum, so the services may be running on the missing nodes: " +
			`"haobox status" shows whether it can continue without them`)
	}
	victim.conf, victim.engine = j.conf, engine
	victim.node.ID, victim.node.Name = cluster.NodeID(node.ID), name
	return victim, nil
}

// planFence predicts the consequences of a fencing. It only warns and never fails, because fencing must remain
// possible when the node hangs or the daemons do not answer.
func (j job) planFence(ctx context.Context, victim departure) (planned moves) {
	loss := victim.quorumLoss(ctx, j.Env)
	if loss != "" && slices.Contains(victim.engine.Members(), victim.node.ID) {
		return moves{lines: []string{"Warning: " + loss + "."}}
	}
	st, err := j.Status(ctx)
	switch {
	case err != nil: // Without rgmanager's status, no moves can be predicted or waited for.
		return planned
	case !st.MaintenanceUntil.IsZero():
		return moves{lines: []string{"Warning: the cluster is in maintenance mode, so no service starts elsewhere."}}
	}
	// "kill" is the event of "haobox plan" for a node that fails.
	planned, err = j.predict(ctx, st, "kill", victim.node.Name)
	if err != nil {
		planned.lines = []string{fmt.Sprintf("Warning: %v.", err)}
	}
	return planned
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
