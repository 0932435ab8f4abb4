package remote

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/webapi"
	"github.com/haobox/haobox/platform"
)

// confirmed answers luci's question. A command asks its user before it calls a method.
var confirmed = webapi.Confirmation{Confirm: true}

// act posts a request whose answer says only that it is done.
func (c *Cluster) act(ctx context.Context, path string, in any) error {
	_, err := post[webapi.Outcome](ctx, c, path, in)
	return err
}

// PrepareDrill returns what RunDrill would do now. It changes nothing.
func (c *Cluster) PrepareDrill(ctx context.Context, r api.DrillRequest) (api.Drill, error) {
	return post[api.Drill](ctx, c, "/drill/plan", r)
}

// ForgetDrills drops the results of the drills of a service.
func (c *Cluster) ForgetDrills(ctx context.Context, service string) error {
	return c.act(ctx, "/drill/forget", webapi.ServiceName{Service: service, Confirmation: confirmed})
}

// These times of RunDrill are ours.
const (
	drillPause = 500 * time.Millisecond
	// silenceLimit is how long luci may fail to answer during a drill.
	silenceLimit = 5 * time.Minute
)

// RunDrill starts a drill, and follows it until its task has ended. luci limits that time. If ctx ends, RunDrill
// asks the drill to stop, and waits until it has put the service back.
func (c *Cluster) RunDrill(
	ctx context.Context, clock platform.Clock, r api.DrillRequest, progress func(api.Drill),
) (d api.Drill, err error) {
	interrupt, ctx := ctx, context.WithoutCancel(ctx)
	begun, err := post[webapi.Outcome](ctx, c, "/drill", webapi.DrillStart{DrillRequest: r, Confirmation: confirmed})
	if err != nil {
		return d, err
	}
	for heard, stopped := clock.Now(), false; ; _ = clock.Sleep(ctx, drillPause) {
		if interrupt.Err() != nil && !stopped {
			stopped = c.act(ctx, "/drill/stop", nil) == nil
		}
		// In this order: the drill that follows the end of the task is the final one.
		tasks, err := get[[]webapi.Task](ctx, c, "/tasks")
		var state webapi.DrillState
		if err == nil {
			state, err = get[webapi.DrillState](ctx, c, "/drill")
		}
		if err != nil && (clock.Now().Sub(heard) > silenceLimit || interrupt.Err() != nil) {
			return d, fmt.Errorf(`the drill may still run, and "haobox status" will show its result: %w`, err)
		} else if err != nil {
			continue
		}
		heard = clock.Now()
		i := slices.IndexFunc(tasks, func(t webapi.Task) bool { return slices.Contains(begun.Running, t.ID) })
		ended := i < 0 || tasks[i].Error != ""
		// Until the node begins, it still shows the drill before this one.
		if state.Drill != nil && (!state.Drill.Done || d.Service != "" || i < 0) {
			d = *state.Drill
			progress(d)
		}
		switch {
		case !ended:
			continue
		case d.Error != "":
			return d, errors.New(d.Error)
		case i >= 0:
			return d, errors.New(tasks[i].Error)
		case !d.Done:
			return d, errors.New(`the drill has ended, but its node does not say how; see "haobox status"`)
		}
		return d, nil
	}
}
