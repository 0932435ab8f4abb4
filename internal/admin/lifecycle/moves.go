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

// predict asks rgmanager what follows from an event of "haobox plan" on a node.
func (j job) predict(ctx context.Context, st *api.Status, event, node string) (m moves, err error) {
	m.From = node
	if n := st.Node(node); n == nil || !n.RGManager || !st.Quorate {
		return m, nil
	}
	plan, err := j.daemons().Plan(ctx, event+" "+node)
	if err != nil {
		return m, fmt.Errorf("ask rgmanager what would move: %w", err)
	}
	return movesOf(st, plan, node), nil
}

// movesOf returns the moves of a plan for the loss of a node. A service that is down after a failure is not among
// those that must run, although the plan may start it.
func movesOf(st *api.Status, plan api.Plan, node string) moves {
	m := moves{From: node, before: st}
	var moving, stranded []string
	for _, after := range plan.After {
		before, name := st.Service(after.Name), status.Short(after.Name)
		runs := after.State == api.ServiceStarted && after.Owner != st.Node(node).ID
		if runs && (before == nil || !before.DownAfterFailure()) {
			m.Services = append(m.Services, after.Name)
		}
		switch {
		case before == nil || before.Owner == 0 || before.OwnerName != node || before.CopyOf != "":
			continue // A copy stops with its node, and plan.Others has the services of other nodes.
		case runs:
			moving = append(moving, name+" to "+st.NodeName(after.Owner))
		default:
			stranded = append(stranded, name)
		}
	}
	if moving != nil {
		m.lines = append(m.lines, "These services stop and move: "+strings.Join(moving, ", ")+".")
	}
	if stranded != nil {
		m.lines = append(m.lines, "Warning: these services stop, and no other node can run them: "+
			strings.Join(stranded, ", ")+".")
	}
	if warning := api.WarningOf(plan, nil); warning != "" {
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
			return fmt.Sprintf("it is unknown whether its services run elsewhere: %v", err), nil
		}
		m.Services = slices.DeleteFunc(m.Services, func(name string) bool { return m.runsAgain(st.Service(name)) })
		if len(m.Services) == 0 {
			return "", nil
		}
		name := status.Short(m.Services[0])
		return fmt.Sprintf(`%s is not running: "haobox why %[1]s" on a member tells more`, name), nil
	})
	if err != nil {
		return fmt.Errorf("%s is out of the cluster, but %w", m.From, err)
	}
	return nil
}
