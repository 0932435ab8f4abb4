//go:build linux

// This file fences a node because a person asks for it.

package retire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/internal/hypervisor"
	"github.com/haobox/haobox/platform"
)

// Fence fences another node, and waits until its services run elsewhere. force does not wait for a drill or a
// rolling update to end.
func (c Cluster) Fence(ctx context.Context, name string, force bool) (r operate.LifecycleResult, err error) {
	conf, err := OwnConfig(c.Env)
	if err != nil {
		return r, err
	}
	d, err := c.examineVictim(ctx, conf, name)
	if err != nil {
		return r, err
	}
	if !force {
		release, err := channel.Exclusive(ctx, c.Env, conf, "the fencing of "+name)
		if err != nil {
			return r, fmt.Errorf("%w, or give --force", err)
		}
		defer release()
	}
	m := c.planFence(ctx, d)
	err = c.Confirm(append(m.lines, name+" is cut off at once, and loses the data that it has not written."))
	if err == nil {
		_, err = c.examineVictim(ctx, conf, name) // The question may have been open for long.
	}
	if err != nil {
		return r, err
	}
	c.progressf("Fencing %s.", name)
	err = RunFence(ctx, c.Env, name)
	if err != nil {
		return r, fmt.Errorf(`%w; "haobox fence check %s" tests its devices`, err, name)
	}
	r.Changed, r.Text = true, name+" is fenced."
	return r, c.awaitMoves(ctx, m, func(m moves) ([]string, error) { return m.pending(ctx, c.daemons()) })
}

// examineVictim fails if this node must not fence another one now.
func (c Cluster) examineVictim(ctx context.Context, conf *config.Config, name string) (d departure, err error) {
	node, err := operate.FindNode(conf, name)
	if err != nil {
		return d, err
	}
	engine, member := Membership(ctx, c.Env)
	switch {
	case !member:
		return d, errors.New("the cluster is not running on this node: run this on a member")
	case engine.Local == cluster.NodeID(node.ID):
		return d, fmt.Errorf("%s is this machine: run the command on another node", name)
	case !engine.Quorate:
		return d, errors.New(`this node has no quorum, so the services may be running on the missing nodes: ` +
			`"haobox start --alone" fences those and goes on without them`)
	}
	d.conf, d.engine, d.node.ID, d.node.Name = conf, engine, cluster.NodeID(node.ID), name
	return d, nil
}

// planFence says what follows from a fencing. Nothing stands in its way: the node may hang.
func (c Cluster) planFence(ctx context.Context, d departure) (m moves) {
	loss := d.quorumLoss()
	if loss != "" && slices.Contains(d.engine.Members(), d.node.ID) {
		return moves{lines: []string{"Warning: " + loss + "."}}
	}
	st, err := c.Status(ctx)
	switch {
	case err != nil:
		return m
	case !st.DisarmedUntil.IsZero():
		return moves{lines: []string{"Warning: the cluster is disarmed, so no service starts elsewhere."}}
	}
	m, err = c.predict(ctx, st, "kill", d.node.Name)
	if err != nil {
		m.lines = []string{fmt.Sprintf("Warning: %v.", err)}
	}
	return m
}

// RunFence runs the fence methods of a node, and tells fenced. It returns nil only if a device has confirmed it.
func RunFence(ctx context.Context, env platform.Env, node string) error {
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
