//go:build linux

// This file predicts what happens to the services when a node goes, and waits until it has happened.

package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/whatif"
	"github.com/haobox/haobox/internal/util/rpc"
)

// moves are the services that must run again after a node has gone.
type moves struct {
	From     string
	Services []string
	// before is the status from which they were predicted.
	before *api.Status
	// lines describe all that happens to services, for a person.
	lines []string
}

// predict says what follows from an event of "haobox plan" on a node.
func (j job) predict(ctx context.Context, st *api.Status, event, node string) (m moves, err error) {
	m.From = node
	if n := st.Node(node); n == nil || !n.RGManager || !st.Quorate {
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
		if e.To != "" && (before == nil || !before.DownAfterFailure()) {
			m.Services = append(m.Services, e.Service)
		}
		switch {
		case e.Indirect || e.Copy:
			continue // A copy stops with its node, and the warning has the services of other nodes.
		case e.To != "":
			moving = append(moving, name+" to "+e.To)
		default:
			stranded = append(stranded, name)
		}
	}
	for _, g := range st.Services {
		if a.Gap(whatif.OfSpread) != nil && g.Owner != 0 && g.OwnerName == node && g.CopyOf == "" {
			stranded = append(stranded, status.Short(g.Name)) // It is the last member, so the answer has no effects.
		}
	}
	if moving != nil {
		m.lines = append(m.lines, "These services stop and move: "+strings.Join(moving, ", ")+".")
	}
	if stranded != nil {
		m.lines = append(m.lines, "Warning: these services stop, and no other node can run them: "+
			strings.Join(stranded, ", ")+".")
	}
	a.Gaps = slices.DeleteFunc(slices.Clone(a.Gaps), func(g whatif.Gap) bool {
		return slices.Contains(stranded, status.Short(g.Service))
	})
	if gap := a.Gap(whatif.OfState); gap != nil {
		m.lines = append(m.lines, "Warning: the services may not start elsewhere: "+gap.Text+".")
	}
	if warning := a.Warning(); warning != "" {
		m.lines = append(m.lines, "Warning: "+warning+".")
	}
	return m
}

// runsAgain reports whether a service is running on another node, or was restarted because its node has come back.
// s may be nil.
func (m moves) runsAgain(s *api.Service) bool {
	if s == nil || s.State != api.ServiceStarted || s.Awaited() != "" {
		return false
	}
	was := m.before.Service(s.Name)
	restarted := was != nil && was.State == api.ServiceStarted && !was.Transition.Equal(s.Transition)
	return s.OwnerName != m.From || restarted
}

// statusOf returns what rgmanager knows on the first of some other nodes that answers, or without any on this one.
func (j job) statusOf(ctx context.Context, nodes []string) (st *api.Status, err error) {
	if nodes == nil {
		return j.Status(ctx)
	}
	for _, name := range nodes {
		st, err = operate.GetStatus.Call(ctx, j.peers().Node(name), rpc.None{})
		if err == nil {
			break
		}
	}
	return st, err
}

// awaitMoves waits until each service has been seen running again. A node that has stopped itself names the members to
// ask. The caller must not hold the cluster's lock, because the remedy may be to start the node again.
func (j job) awaitMoves(ctx context.Context, m moves, ask ...string) error {
	if len(m.Services) == 0 {
		return nil
	}
	err := j.await(ctx, j.limit, func() (string, error) {
		st, err := j.statusOf(ctx, ask)
		if err != nil {
			return fmt.Sprintf("it is unknown whether its services are running elsewhere: %v", err), nil
		}
		m.Services = slices.DeleteFunc(m.Services, func(name string) bool { return m.runsAgain(st.Service(name)) })
		if len(m.Services) == 0 {
			return "", nil
		}
		name := status.Short(m.Services[0])
		return fmt.Sprintf(`%s is not running: "haobox why %[1]s" on a member has details`, name), nil
	})
	if err != nil {
		return fmt.Errorf("%s has left the cluster, but %w", m.From, err)
	}
	return nil
}
