//go:build linux

// This file predicts what happens to the services when a node goes, and waits until it has happened.

package retire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// moves are the services that must run again after a node has gone.
type moves struct {
	From     string   `json:"from"`
	Services []string `json:"services"`
	// lines describe all that happens to services, for a person.
	lines []string
}

// predict asks rgmanager what follows from an event of "haobox plan" on a node.
func (c Cluster) predict(ctx context.Context, st *api.Status, event, node string) (m moves, err error) {
	m.From = node
	if n := st.Node(node); n == nil || !n.RGManager || !st.Quorate {
		return m, nil
	}
	plan, err := c.Predict(ctx, event+" "+node)
	if err != nil {
		return m, fmt.Errorf("ask rgmanager what would move: %w", err)
	}
	return movesOf(st, plan, node), nil
}

// movesOf returns the moves of a plan for the loss of a node. A service that is down after a failure is not among
// those that must run, although the plan may start it.
func movesOf(st *api.Status, plan api.Plan, node string) moves {
	m := moves{From: node}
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

// pending returns those of the services that are not running on another node yet.
func (m moves) pending(ctx context.Context, daemons api.Client) ([]string, error) {
	st, err := daemons.Status(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(m.Services), func(name string) bool {
		s := st.Service(name)
		return s != nil && s.State == api.ServiceStarted && s.Awaited() == "" && s.OwnerName != m.From
	}), nil
}

// askPending is pending for a node whose own rgmanager has ended. It asks the other members.
func (w *memberGroup) askPending(ctx context.Context, others []string, m moves) (pending []string, err error) {
	replies, err := w.send(ctx, order{Check: true, Moves: &m}, others)
	if err != nil {
		return nil, err
	}
	for _, reply := range replies {
		if reply.Err == nil && json.Unmarshal(reply.Data, &pending) == nil {
			return pending, nil
		}
	}
	return nil, errors.New("no other member answers")
}

// awaitMoves waits until each service has been seen running on another node.
func (c Cluster) awaitMoves(ctx context.Context, m moves, pending func(moves) ([]string, error)) error {
	if len(m.Services) == 0 {
		return nil
	}
	err := c.await(ctx, c.MoveLimit, func() string {
		left, err := pending(m)
		switch {
		case err != nil:
			return fmt.Sprintf("it is unknown whether its services run elsewhere: %v", err)
		case len(left) == 0:
			return ""
		}
		m.Services = left
		return fmt.Sprintf(`%s is not running: "haobox why %[1]s" on a member tells more`, status.Short(left[0]))
	})
	if err != nil {
		return fmt.Errorf("%s is out of the cluster, but %w", m.From, err)
	}
	return nil
}

// answerPending is the other side of askPending.
func answerPending(ctx context.Context, env platform.Env, m moves) ([]byte, error) {
	pending, err := m.pending(ctx, api.NewClient(env.FS))
	if err != nil {
		return nil, err
	}
	return json.Marshal(pending)
}
