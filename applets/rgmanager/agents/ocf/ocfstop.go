// This file proves the stop of an OCF resource. Its agent may be unable to stop it, or report a success that is not
// true. Ending its processes stops a server, but not a mount, an address or a volume group.

package ocf

import (
	"context"
	"errors"
	"log/slog"
	"net/url"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// One of these folders has an empty file for each resource that was seen running here, and not stopped since.
const (
	ocfWithProcesses    = agents.RunRoot + "/ocf/with-processes/"
	ocfWithoutProcesses = agents.RunRoot + "/ocf/without-processes/"
)

// ocfSeenStopped has a file for each resource whose monitor has reported "not running" on this node. The file names
// the agent. Some home-made monitors always report success, and so say nothing about a stop.
const ocfSeenStopped = agents.RunRoot + "/ocf/seen-stopped/"

// recheckPause is the longest pause between two monitors after a stop. Our choice.
const recheckPause = 2 * time.Second

func ocfRecord(c *agents.Call, folder string) string { return folder + url.PathEscape(c.Name) }

// recordRunning records whether a running resource has processes in its control group. The first record stays until
// the resource has stopped.
func recordRunning(c *agents.Call) {
	if c.Exists(ocfRecord(c, ocfWithProcesses)) || c.Exists(ocfRecord(c, ocfWithoutProcesses)) {
		return
	}
	folder := ocfWithProcesses
	if len(c.ResourceProcesses()) == 0 {
		folder = ocfWithoutProcesses
	}
	if err := c.WriteText(ocfRecord(c, folder), "", 0o644); err != nil {
		c.Debugf("%v", err) // the next check tries again
	}
}

func forgetRunning(c *agents.Call) {
	for _, folder := range []string{ocfWithProcesses, ocfWithoutProcesses} {
		_ = c.Env.FS.Remove(ocfRecord(c, folder)) // it is in one of them at most
	}
}

func (o *ocf) start(ctx context.Context, c *agents.Call) error {
	err := awaitFencing(ctx, c)
	if err != nil {
		return err
	}
	err = o.run(ctx, c, "start")
	if err == nil {
		recordRunning(c)
	}
	return err
}

func (o *ocf) monitor(ctx context.Context, c *agents.Call) error {
	err := o.run(ctx, c, "monitor")
	switch agents.Code(err) {
	case agents.NotRunning:
		forgetRunning(c)
		if err := c.WriteText(ocfRecord(c, ocfSeenStopped), c.Param("agent"), 0o644); err != nil {
			c.Debugf("%v", err)
		}
	case agents.OK, resource.ExitPromoted:
		recordRunning(c)
		if suspended := c.CheckNotSuspended(ctx, c.CgroupMembers()...); suspended != nil {
			return suspended
		}
	}
	return err
}

// stop runs the stop of the OCF agent, and ends the processes that are left. It still fails in two cases:
//
//   - The agent cannot run, and the resource was seen running without processes, as a mount or an address does.
//     Nothing has stopped it then.
//   - The agent has reported success, but its monitor keeps saying that the resource is running.
func (o *ocf) stop(ctx context.Context, c *agents.Call, kill agents.Kill) error {
	began := c.Env.Clock.Now()
	// cannotRun is why the agent cannot run, or nil. The stop itself may find that out too, and sets it then.
	cannotRun := o.validate(ctx, c)
	err := c.StopProgram(ctx, kill, cannotRun, func(ctx context.Context, c *agents.Call, action string) error {
		err := o.run(ctx, c, action)
		switch agents.Code(err) {
		case agents.NotRunning: // The OCF API does not allow that status for a stop, so the monitor decides.
			return o.confirmStopped(ctx, c, err)
		case agents.NotInstalled:
			cannotRun = err
		}
		return err
	})
	if err != nil {
		return err
	}
	if cannotRun != nil && c.Exists(ocfRecord(c, ocfWithoutProcesses)) {
		return agents.Fail(agents.Generic,
			"%v; it was active here, and nothing shows that it has stopped: fix the agent", cannotRun)
	}
	if cannotRun == nil && o.isStillRunning(ctx, c, began) {
		return agents.Fail(agents.Generic, "%s: the stop of %s reported success, but its monitor says that it is "+
			"still running; stop it by hand, and fix the agent or its parameters", c.Instance(), c.Param("agent"))
	}
	forgetRunning(c)
	return nil
}

// isStillRunning reports whether the monitor contradicts a stop for longer than processes may take to exit. It asks
// as a probe does, which must cope with a stopped resource. A monitor that fails or is slow contradicts nothing: it
// may need what the stop has removed. began is when the stop began.
func (o *ocf) isStillRunning(ctx context.Context, c *agents.Call, began time.Time) bool {
	// A monitor that has never said "not running" on this node may be one that always reports success.
	if c.ReadText(ocfRecord(c, ocfSeenStopped)) != c.Param("agent") {
		return false
	}
	limit := 2 * agents.ExitWait // Half of it is for the last monitor.
	// Enforced is the time after which rgmanager kills the stop. The check must not make a good stop time out, so it
	// takes at most half of what is left.
	if c.Enforced > 0 {
		limit = min(limit, (c.Enforced-c.Env.Clock.Now().Sub(began))/2)
	}
	ctx, cancel := platform.WithLimit(ctx, limit)
	defer cancel()
	probe := *c
	// The output is dropped, because monitors log an error when they find a resource stopped.
	probe.Action, probe.Log = "status", func(slog.Level, string) {}
	probe.Params = slices.DeleteFunc(slices.Clone(c.Params), func(p agents.Param) bool { return p.Name == metaProbe })
	probe.Params = append(probe.Params, agents.Param{Name: metaProbe, Value: "true"})
	running := false
	c.Poll(ctx, recheckPause, limit/2, func() bool {
		code := agents.Code(o.run(ctx, &probe, "monitor"))
		if ctx.Err() == nil { // Otherwise the last answer stands.
			running = code == agents.OK || code == resource.ExitPromoted
		}
		return !running
	})
	return running
}

// confirmStopped succeeds if monitor says that the resource is not running. stopErr is the result of its stop.
func (o *ocf) confirmStopped(ctx context.Context, c *agents.Call, stopErr error) error {
	if agents.Code(o.run(ctx, c, "monitor")) == agents.NotRunning {
		return nil
	}
	return agents.Fail(agents.Generic, "%w, but its monitor does not confirm that it is stopped",
		errors.Unwrap(stopErr))
}
