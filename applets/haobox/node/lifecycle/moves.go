//go:build linux

// This file predicts what happens to the services when a node goes, and waits until it has happened.
//
// The prediction is a whatif.Answer. Its effects say where each service would go, and its gaps are the reasons why the
// cluster would not survive the loss of the node. To drain a node is to put it in standby, which moves its services.

package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/node/maintenance"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/rgmanager/drain"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/rpc"
)

// moves are the services that must run again after a node has gone.
type moves struct {
	// From is the name of that node.
	From     string
	Services []string
	// drains says that they move before the node goes. The caller of predict sets it.
	drains bool
	// before is the status from which they were predicted.
	before *api.Status
	// lines describe all that happens to services, for a person.
	lines []string
}

// predict says what follows from an event of "haobox plan" on a node. Nothing moves if that node runs no rgmanager, or
// if the cluster has no quorum.
func (j job) predict(ctx context.Context, st *api.Status, event, node string) (m moves, err error) {
	m.From = node
	n := st.Node(node)
	runsRGManager := n != nil && n.RGManager
	if !runsRGManager || !st.Quorate {
		return m, nil
	}
	a, _, err := status.WhatIf(ctx, j.Env, event+" "+node)
	if err != nil {
		return m, err
	}
	return movesOf(st, a, node), nil
}

// movesOf returns the moves of the answer about a node. A service that is down after a failure is not among those
// that must run, although the answer may start it.
func movesOf(st *api.Status, a whatif.Answer, node string) moves {
	m := moves{From: node, before: st}
	var moving, stranded []string
	for _, e := range a.Effects {
		before, name := st.Service(e.Service), status.Short(e.Service)
		for _, gap := range a.Gaps {
			if gap.Service == e.Service && e.To == "" {
				// The suspect is a node where the service has failed before, or "". The prediction does not rely on
				// that node, but rgmanager will try it.
				e.To = gap.Suspect
			}
		}
		wasDown := before != nil && before.DownAfterFailure()
		if e.To != "" && !wasDown {
			m.Services = append(m.Services, e.Service)
		}
		switch {
		case e.Indirect || e.IsInstance:
			continue // An instance stops with its node, and a.Warning names the affected services of other nodes.
		case e.To != "":
			moving = append(moving, name+" to "+e.To)
		default:
			stranded = append(stranded, name)
		}
	}
	// The answer has no effects if the node is the last member. All its services stop then.
	isLastMember := a.Gap(whatif.OfSpread) != nil
	for _, g := range st.Services {
		runsThere := g.Owner != 0 && g.OwnerName == node && g.InstanceOf == ""
		if runsThere && isLastMember {
			stranded = append(stranded, status.Short(g.Name))
		}
	}
	if moving != nil {
		m.lines = append(m.lines, "These services stop and move: "+strings.Join(moving, ", ")+".")
	}
	if stranded != nil {
		m.lines = append(m.lines, "Warning: these services stop, and no other node can run them: "+
			strings.Join(stranded, ", ")+".")
	}
	// The stranded services have their warning, so the remaining warnings leave them out.
	a.Gaps = slices.DeleteFunc(slices.Clone(a.Gaps), func(g whatif.Gap) bool {
		return slices.Contains(stranded, status.Short(g.Service))
	})
	gap := a.Gap(whatif.OfState) // That is a state of the whole cluster, such as maintenance mode.
	if gap != nil {
		m.lines = append(m.lines, "Warning: the services may not start elsewhere: "+gap.Text+".")
	}
	if warning := a.Warning(); warning != "" {
		m.lines = append(m.lines, "Warning: "+warning+".")
	}
	return m
}

// statusOf returns the status from the first of nodes that answers. If nodes is nil, it asks this node.
func (j job) statusOf(ctx context.Context, nodes []string) (st *api.Status, err error) {
	if nodes == nil {
		return j.Status(ctx)
	}
	for _, name := range nodes {
		st, err = clusterops.GetStatus.Call(ctx, j.peers().Node(name), rpc.None{})
		if err == nil {
			break
		}
	}
	return st, err
}

// awaitMoves waits until each service works on another node. If this node has stopped itself, ask names the members to
// get the status from. The caller must not hold the cluster's lock, because the administrator may need that to start
// the node again.
func (j job) awaitMoves(ctx context.Context, m moves, ask ...string) error {
	if len(m.Services) == 0 {
		return nil
	}
	look := func(ctx context.Context) (*api.Status, error) { return j.statusOf(ctx, ask) }
	err := maintenance.Drainer(ctx, j.Env, j.limit).Await(ctx, drain.After(m.From, m.before, m.Services), look)
	if err != nil {
		return fmt.Errorf("%s has left the cluster, but %w", m.From, err)
	}
	return nil
}

// moveAway drains a node that is about to leave, so that a service can still come back to it. A service that no other
// node can run stays; the person has been warned of that. If the node does not leave after all, call undo.
func (j job) moveAway(ctx context.Context, m moves) (undo func(), err error) {
	undo = func() {}
	if !m.drains {
		return undo, nil
	}
	n, err := maintenance.FindNode(ctx, j.Env, m.From)
	if err != nil {
		return undo, err
	}
	lasting := context.WithoutCancel(ctx) // A move that has begun must be checked, and rolled back if it fails.
	d := maintenance.Drainer(lasting, j.Env, max(j.limit, service.DefaultWait))
	const temporary = true // The standby ends when the node's rgmanager stops.
	_, err = d.Drain(lasting, n, temporary)
	if err != nil {
		return undo, fmt.Errorf(
			"%s stays in the cluster, because %w; fix that, stop the service first, or use --force", m.From, err)
	}
	if !n.Standby {
		// The node was not in standby before. If the call fails because rgmanager is gone, the standby has ended too.
		undo = func() { _, _ = d.SetStandby(lasting, n, api.Standby{}) }
	}
	return undo, j.mayStillLeave(ctx, m.From)
}

// mayStillLeave checks again what may have changed while the services were moving.
func (j job) mayStillLeave(ctx context.Context, node string) (err error) {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	d := departure{conf: j.conf, node: api.Node{ID: j.idOf(node), Name: node}}
	if d.engine, err = localnode.Status(ctx, j.Env); err != nil {
		return err
	}
	if loss := d.quorumLoss(ctx, j.Env); loss != "" {
		return fmt.Errorf("%s stays in the cluster, because %s: start another node first, or use --force", node, loss)
	}
	return nil
}
