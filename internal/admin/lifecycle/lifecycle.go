//go:build linux

// Package lifecycle starts and stops nodes and the whole cluster, for the command line and for ricci. Starting is
// implemented here. Stopping and fencing take a node out of the cluster, so this package passes them on to package
// retire. See docs/adr/0127.
package lifecycle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/retire"
	"github.com/haobox/haobox/internal/admin/service"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// These times are ours.
const (
	// joinLimit is how long nodes that are running get to find each other. They need a second or two.
	joinLimit = 15 * time.Second
	// lookPause is the time between two looks at the cluster, and tellPause between two lines about a wait.
	lookPause, tellPause = 200 * time.Millisecond, 3 * time.Second
)

// Cluster is the cluster of this node, for one order.
type Cluster struct {
	operate.Local
	// Confirm gets the sentences that say what will happen, after all checks. If it fails, nothing is changed.
	Confirm func(plan []string) error
	// ConfirmOff returns nil if a person says that a node is off which could not be fenced.
	ConfirmOff func(node string) error
	// Progress gets a line for each step that begins, and for what is being waited for.
	Progress func(line string)
}

// errChecked ends an order that only wants the plan.
var errChecked = errors.New("only checked")

// Do carries out an order. Without an error, its result has been seen.
func (c Cluster) Do(ctx context.Context, o operate.LifecycleOrder) (r operate.LifecycleResult, err error) {
	var plan []string
	ask := c.Confirm
	c.Confirm = func(lines []string) error {
		plan = lines
		if o.Check {
			return errChecked
		}
		return ask(lines)
	}
	r, err = c.dispatch(ctx, o)
	if o.Check && (err == nil || errors.Is(err, errChecked)) {
		return operate.LifecycleResult{Plan: plan}, nil
	}
	r.Plan = plan
	return r, err
}

func (c Cluster) dispatch(ctx context.Context, o operate.LifecycleOrder) (r operate.LifecycleResult, err error) {
	conf, err := c.config(ctx)
	if err != nil {
		return r, err
	}
	limit := cmp.Or(o.Wait, service.DefaultWait+conf.Outline().GraceAllowance())
	out := retire.Cluster{Local: c.Local, Confirm: c.Confirm, Progress: c.Progress, MoveLimit: limit, Check: o.Check}
	s := &starter{Cluster: c, conf: conf, order: o, limit: limit}
	switch o.Action {
	case operate.StopNode:
		return out.StopNode(ctx, o.Node, o.Force)
	case operate.StopAll:
		return out.Stop(ctx)
	case operate.FenceNode:
		return out.Fence(ctx, o.Node, o.Force)
	case operate.StartNode:
		return s.startNode(ctx)
	case operate.StartAll:
		return s.startAll(ctx)
	case operate.StartAlone:
		return s.startAlone(ctx)
	}
	return r, fmt.Errorf("this release does not know the action %.40q", o.Action)
}

func (c Cluster) daemons() api.Client { return api.NewClient(c.Env.FS) }

// errLate means that a wait has reached its limit.
var errLate = errors.New("gave up")

// await waits up to limit until look returns "", or fails. The text of look says what is being waited for.
func (c Cluster) await(ctx context.Context, limit time.Duration, look func() (string, error)) error {
	told, toldAt := "", time.Duration(0)
	for waited := range platform.Poll(ctx, c.Env.Clock, lookPause, limit) {
		what, err := look()
		switch {
		case err != nil || what == "":
			return err
		case waited >= limit:
			return fmt.Errorf("%w after %v: %s", errLate, limit, what)
		case what != told && waited-toldAt >= tellPause:
			told, toldAt = what, waited
			c.Progress("Waiting: " + what + ".")
		}
	}
	return errors.New(`interrupted; what has been started goes on: see "haobox status"`)
}
