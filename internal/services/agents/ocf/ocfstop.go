// This file proves the stop of an OCF resource whose agent cannot do it. Ending its processes stops a server, but not
// a mount, an address or a volume group.

package ocf

import (
	"context"
	"errors"
	"net/url"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
)

// One of these folders has an empty file for each resource that was seen running here, and not stopped since.
const (
	ocfWithProcesses    = agents.RunRoot + "/ocf/with-processes/"
	ocfWithoutProcesses = agents.RunRoot + "/ocf/without-processes/"
)

func ocfRecord(c *agents.Call, folder string) string { return folder + url.PathEscape(c.Name) }

// recordRunning records whether a running resource has processes of ours, unless that is on record.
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
	case agents.OK, resource.ExitPromoted:
		recordRunning(c)
		if suspended := c.CheckNotSuspended(ctx, c.CgroupMembers()...); suspended != nil {
			return suspended
		}
	}
	return err
}

func (o *ocf) stop(ctx context.Context, c *agents.Call, kill agents.Kill) error {
	cannotRun := o.validate(ctx, c)
	err := c.StopProgram(ctx, kill, cannotRun, func(ctx context.Context, c *agents.Call, word string) error {
		err := o.run(ctx, c, word)
		switch agents.Code(err) {
		case agents.NotRunning: // the API does not allow that status for a stop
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
	forgetRunning(c)
	return nil
}

// confirmStopped succeeds if monitor says that the resource is not running. stopErr is the result of its stop.
func (o *ocf) confirmStopped(ctx context.Context, c *agents.Call, stopErr error) error {
	if agents.Code(o.run(ctx, c, "monitor")) == agents.NotRunning {
		return nil
	}
	return agents.Fail(agents.Generic, "%w, but its monitor does not confirm that it is stopped",
		errors.Unwrap(stopErr))
}
