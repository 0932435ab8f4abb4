// Package maintenance takes a node or the whole cluster out of service and back: standby, maintenance mode, and the
// word of an administrator that a node runs no services.
package maintenance

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/rgmanager/drain"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// DefaultMoveLimit is how long the services of a node may take to move if nobody says. Our choice: a large database
// stops and starts in that time.
const DefaultMoveLimit = 2 * time.Minute

// FindNode asks rgmanager for the node of a name. A quorum disk is not a node.
func FindNode(ctx context.Context, env platform.Env, name string) (*api.Node, error) {
	st, err := askStatus(ctx, env)
	if err != nil {
		return nil, err
	}
	n := st.Node(name)
	if n == nil || n.QDisk {
		return nil, fmt.Errorf(`'%s' is not a node of the cluster; "haobox node list" shows them`, name)
	}
	return n, nil
}

func askStatus(ctx context.Context, env platform.Env) (*api.Status, error) {
	st, err := api.GetStatus.Call(ctx, api.NewClient(env.FS))
	if err != nil {
		return nil, fmt.Errorf("ask rgmanager: %w", err)
	}
	return st, nil
}

// Drainer returns a drain.Drainer, which moves the services off a node by asking the local rgmanager. It reports its
// progress to the RPC call that ctx belongs to, one line at a time.
func Drainer(ctx context.Context, env platform.Env, limit time.Duration) drain.Drainer {
	var mu sync.Mutex
	return drain.Drainer{Daemons: api.NewClient(env.FS), Clock: env.Clock, Limit: limit, Progress: func(line string) {
		mu.Lock()
		defer mu.Unlock()
		rpc.Progress(ctx, line)
	}}
}

// SetStandby drains a node, and waits up to limit for that. It also fails if a service is left on the node, which is
// then on standby all the same. If rgmanager could not save the decision, unsaved says so, with or without an error.
// With on false, SetStandby only lets the node run services again.
func SetStandby(
	ctx context.Context, env platform.Env, name string, on bool, limit time.Duration,
) (unsaved string, err error) {
	n, err := FindNode(ctx, env, name)
	if err != nil {
		return "", err
	}
	d := Drainer(ctx, env, limit)
	if !on {
		return d.SetStandby(ctx, n, api.Standby{On: false})
	}
	const temporary = false // The standby lasts until somebody ends it.
	r, err := d.Drain(ctx, n, temporary)
	return r.Unsaved, standbyError(n, r, err)
}

// EndStandby lets a node run services again. It ignores that rgmanager may have failed to save the decision.
func EndStandby(ctx context.Context, env platform.Env, name string) error {
	const on, limit = false, 0 // Nothing is drained, so there is nothing to wait for.
	_, err := SetStandby(ctx, env, name, on, limit)
	return err
}

// standbyError adds to the error of a drain in what state the node was left. It returns nil if the drain has
// succeeded, and no service remains on the node.
func standbyError(n *api.Node, r drain.Result, err error) error {
	if r.Canceled {
		return fmt.Errorf("the standby of %s is canceled, because %w; fix that, or stop the service first",
			n.Name, err)
	}
	var staying []string
	for _, s := range r.Left {
		staying = append(staying, status.Short(s.Name))
		if s.FailedOn(n.ID) {
			return fmt.Errorf(`%s is on standby, but %s has failed there, and part of it may still be running: `+
				`clean up, then run "haobox service stop %s"`,
				n.Name, status.Short(s.Name), shell.Word(status.Short(s.Name)))
		}
	}
	switch {
	case err != nil && r.Standby:
		return fmt.Errorf("%s is on standby, but %w", n.Name, err)
	case staying != nil && r.Maintenance:
		return fmt.Errorf("%s is on standby, but the cluster is in maintenance mode: %s may move when that ends, "+
			`unless you run "haobox node standby --off %s"`, n.Name, strings.Join(staying, ", "), shell.Word(n.Name))
	case staying != nil:
		return fmt.Errorf("%s is on standby, but no other node can run %s: it stays there until one can; "+
			`"haobox why %s" has details`, n.Name, strings.Join(staying, ", "), shell.Word(staying[0]))
	}
	return err
}
