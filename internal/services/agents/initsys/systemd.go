// This file has the agent systemd. It controls a unit together with its parts, which stop with it, and its triggers:
// the sockets, timers and paths that can start it. An umbrella is a unit that only starts its parts.
//
// A start holds the unit, which means that a shutdown of the node leaves it running until the cluster stops it in the
// order of the service. A stop releases the hold, and succeeds only when no process and no job of these units is left.

package initsys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// unitNoKillWait replaces ExitWait for the processes that a unit with SendSIGKILL=no has left: systemd's own
	// DefaultTimeoutStopSec, systemd-system.conf(5).
	unitNoKillWait = 90 * time.Second
	// unitKillWait is how long killed processes get to disappear, and the unit to run its
	// ExecStopPost. Our choice: a database needs seconds to give back its memory.
	unitKillWait = 30 * time.Second
	// unitInterval is the longest pause between two checks of units that are changing. Our choice.
	unitInterval = 500 * time.Millisecond
)

// Systemd returns the agent that runs any systemd unit, together with the units that belong to it (UnitGroup).
func Systemd(u agents.Units, kill agents.Kill) *agents.Agent {
	a := systemdAgent{u, kill}
	return &agents.Agent{
		Type:  "systemd",
		Start: a.start, Stop: a.stop, Status: a.status, Reload: a.reload, Validate: a.validate,
		// It talks to systemd only, with a limit.
		InProcess: agents.Always,
	}
}

type systemdAgent struct {
	units agents.Units
	kill  agents.Kill
}

// unitSuffixes are the types of units that can be started, systemd.unit(5).
var unitSuffixes = [...]string{
	".service", ".socket", ".target", ".mount", ".automount", ".timer", ".path", ".slice", ".scope",
	".swap", ".device",
}

// UnitName adds ".service" to a name without a type.
func UnitName(name string) string {
	for _, suffix := range unitSuffixes {
		if strings.HasSuffix(name, suffix) {
			return name
		}
	}
	return name + ".service"
}

// isUnitName follows systemd.unit(5): letters, digits and ":-_.\@", and at most 255 characters with the suffix.
func isUnitName(name string) bool {
	if name == "" || len(name) > 240 {
		return false
	}
	return !strings.HasPrefix(name, "-") && agents.Alphanumeric(name, `:-_.\@`)
}

func (s systemdAgent) unit(c *agents.Call) (string, error) {
	name := c.Param("unit")
	if !isUnitName(name) {
		return "", c.Misconfigured("parameter unit of %s is %q; it must be the name of a systemd unit",
			c.Instance(), name)
	}
	return UnitName(name), nil
}

func (s systemdAgent) validate(_ context.Context, c *agents.Call) error {
	if _, err := s.unit(c); err != nil {
		return err
	}
	for _, p := range [...]string{"start_timeout", "stop_timeout", "restart_delay"} {
		if _, err := c.Seconds(p, 0); err != nil {
			return err
		}
	}
	return nil
}

// unitLimit returns the time that a parameter gives a job, and whether it is set. If not,
// systemd applies the unit's own limits, and ours is the longest that a parameter may ask for.
func unitLimit(c *agents.Call, param string) (limit time.Duration, set bool) {
	limit, err := c.Seconds(param, 0)
	if err != nil {
		c.Warnf("%v; using the unit's own timeouts", err)
	}
	if limit == 0 {
		return agents.MaxSeconds * time.Second, false
	}
	return limit, true
}

// group describes the resource's unit and those that belong to it.
func (s systemdAgent) group(ctx context.Context, c *agents.Call) (*UnitGroup, error) {
	unit, err := s.unit(c)
	if err != nil {
		return nil, err
	}
	if !s.units.Running() {
		return nil, agents.Fail(agents.NotInstalled,
			"%s: this machine does not run systemd (there is no /run/systemd/system); use a script resource instead",
			c.Instance())
	}
	ctx, cancel := platform.WithLimit(ctx, agents.UnitQueryLimit)
	defer cancel()
	return UnitGroupOf(ctx, s.describeFor(c), unit)
}

// describeFor returns how an action asks about units. All but a routine check need their present dependencies: a stop
// must not overlook a part, and a probe holds the parts.
func (s systemdAgent) describeFor(c *agents.Call) Describe {
	if c.Action == "status" && !c.Bool(resource.MetaPrefix+"probe") {
		return s.units.Check
	}
	return s.units.Describe
}

// existingGroup is like group, but fails if the unit does not exist.
func (s systemdAgent) existingGroup(ctx context.Context, c *agents.Call) (*UnitGroup, error) {
	f, err := s.group(ctx, c)
	if err != nil {
		return nil, err
	}
	return f, checkExists(c, f)
}

func checkExists(c *agents.Call, f *UnitGroup) error {
	switch {
	case f.Unit.Up():
		return nil
	case f.Unit.Load == "not-found":
		return agents.Fail(agents.NotInstalled, "%s: systemd unit %s not found; install it, "+
			"or use the unit's own name if this is an alias", c.Instance(), f.Unit.Name)
	case f.Unit.Load != "loaded" && c.Action == "start":
		return agents.Fail(agents.NotConfigured, "%s: unit %s is %s; see systemctl status %[2]s",
			c.Instance(), f.Unit.Name, f.Unit.Load)
	}
	return nil
}

// await polls the units until done returns true or the limit expires. It returns their last state.
func (s systemdAgent) await(
	ctx context.Context, c *agents.Call, limit time.Duration, done func(*UnitGroup) bool,
) (f *UnitGroup, err error) {
	c.Poll(ctx, unitInterval, limit, func() bool {
		f, err = s.group(ctx, c)
		return err != nil || done(f)
	})
	return f, err
}

func (s systemdAgent) start(ctx context.Context, c *agents.Call) error {
	f, err := s.existingGroup(ctx, c)
	if err != nil {
		return err
	}
	agents.HoldUnit(ctx, c, s.units, f.Unit.Name, unitNames(f.Parts))
	unit := f.Unit.Name
	if f.firstFaulty() == nil {
		c.Debugf("%s is already active", unit)
		s.noteWorking(ctx, c, f)
		return nil
	}
	triggers, err := s.triggersToStart(ctx, c, f)
	if err != nil {
		return err
	}
	c.Infof("Starting %s", unit)
	limit, _ := unitLimit(c, "start_timeout")
	watch := platform.StartStopwatch(c.Env.Clock, limit)
	defer watch.Stop()
	err = s.runJobs(ctx, limit, s.units.Start, append(triggers, unit))
	if errors.Is(err, errUnitLate) {
		return agents.Fail(agents.Generic, "%s: %s did not start within %v; raise start_timeout, or leave it out",
			c.Instance(), unit, phrase.Duration(limit))
	}
	if err != nil {
		return s.withFailure(ctx, c, err)
	}
	// The job of an umbrella does not always wait for its parts.
	f, err = s.await(ctx, c, limit-watch.Elapsed(), func(f *UnitGroup) bool {
		return !slices.ContainsFunc(f.needed(), func(u *platform.Unit) bool { return u.Job })
	})
	if err != nil {
		return err
	}
	if u := f.firstFaulty(); u != nil {
		return agents.Fail(agents.Generic, "%s: %s was started, but %s; see systemctl status %s",
			c.Instance(), unit, unitState(u), u.Name)
	}
	s.noteWorking(ctx, c, f)
	return nil
}

// withFailure replaces the error of a start by how a unit has failed, if systemd says so.
func (s systemdAgent) withFailure(ctx context.Context, c *agents.Call, cause error) error {
	if platform.Unknown(cause) {
		return cause
	}
	if f, err := s.group(ctx, c); err == nil {
		for _, u := range f.needed() {
			if u.Failure != "" {
				return fmt.Errorf("%s failed to start: %s", u.Name, u.Failure)
			}
		}
	}
	return cause
}

// errUnitLate means that the jobs of runJobs did not end within its limit.
var errUnitLate = errors.New("the job did not finish in time")

// runJobs does a job for one unit after the other.
func (s systemdAgent) runJobs(
	ctx context.Context, limit time.Duration, job func(context.Context, string) error, units []string,
) error {
	limited, cancel := platform.WithLimit(ctx, limit)
	defer cancel()
	for _, unit := range units {
		err := job(limited, unit)
		if err == nil {
			continue
		}
		if limited.Err() != nil && ctx.Err() == nil {
			return fmt.Errorf("%s: %w", unit, errUnitLate)
		}
		return err
	}
	return nil
}

func (s systemdAgent) stop(ctx context.Context, c *agents.Call) error {
	if _, err := s.unit(c); err != nil {
		return agents.NeverStarted(c, err)
	}
	f, err := s.group(ctx, c)
	if agents.Code(err) == agents.NotInstalled {
		c.Infof("%v", err)
		return nil // what is not there does not run
	}
	if err != nil {
		return err
	}
	unit := f.Unit.Name
	for _, u := range f.Members() {
		removeRecord(c, u.Name)
	}
	// The triggers were not recorded on a node that joined after the cluster took the unit over.
	c.Warn(f.RememberTriggers(c.Env.FS))
	if err := s.runJobs(ctx, agents.UnitQueryLimit, s.units.Release, []string{unit}); err != nil {
		c.Warnf("%v", err) // the stop gets past a hold too, only later
	}
	if f.stopped() {
		c.Debugf("%s is already %s", unit, f.Unit.Active)
		return nil
	}
	c.Infof("Stopping %s", unit)
	s.resume(ctx, c, f)
	limit, set := unitLimit(c, "stop_timeout")
	watch := platform.StartStopwatch(c.Env.Clock, limit)
	defer watch.Stop()
	if err := s.stopJobs(ctx, c, f, limit); err != nil && !errors.Is(err, errUnitLate) {
		return err
	}
	f, err = s.group(ctx, c)
	if err != nil || f.stopped() {
		return err
	}
	wait := limit - watch.Elapsed()
	if !set {
		wait = agents.ExitWait
		if slices.ContainsFunc(f.All(), func(u *platform.Unit) bool { return u.NoKill && len(u.Processes) > 0 }) {
			wait = unitNoKillWait
		}
	}
	return s.endLeftovers(ctx, c, f, wait)
}

// stopJobs has systemd stop what runs. The triggers come first, because they would start the unit again.
func (s systemdAgent) stopJobs(ctx context.Context, c *agents.Call, f *UnitGroup, limit time.Duration) error {
	return s.runJobs(ctx, limit, func(ctx context.Context, name string) error {
		// Most parts have stopped with their unit by now, and some refuse a stop of their own.
		question, cancel := platform.WithLimit(ctx, agents.UnitQueryLimit)
		defer cancel()
		u, err := s.units.Describe(question, name)
		if err != nil {
			return err
		}
		if u[0].Down() && !u[0].Job {
			return nil
		}
		if name != f.Unit.Name {
			c.Infof("Waiting for %s, which belongs to %s, to stop", name, f.Unit.Name)
		}
		err = s.units.Stop(ctx, name)
		refused := err != nil && !platform.Unknown(err) && ctx.Err() == nil
		if !refused || name == f.Unit.Name {
			return err
		}
		c.Warnf("%v", err)
		_, err = s.await(ctx, c, limit, func(f *UnitGroup) bool {
			return !slices.ContainsFunc(f.All(), func(u *platform.Unit) bool { return u.Name == name && u.Job })
		})
		return err
	}, unitNames(f.All()))
}

// endLeftovers ends the processes that systemd has left, and proves the stop.
func (s systemdAgent) endLeftovers(ctx context.Context, c *agents.Call, f *UnitGroup, wait time.Duration) (err error) {
	if wait > 0 {
		c.Warnf("%s; sending SIGTERM and waiting up to %v", f.stillRunning(), phrase.Duration(wait.Round(time.Second)))
		s.signal(f, agents.SIGTERM)
		f, err = s.await(ctx, c, wait, (*UnitGroup).stopped)
		if err != nil || f.stopped() {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	c.Warnf("%s; sending SIGKILL", f.stillRunning())
	s.signal(f, agents.SIGKILL)
	// stop_timeout may have ended before each unit had its job, and systemd may restart those.
	if err := s.stopJobs(ctx, c, f, unitKillWait); err != nil {
		c.Warnf("%v", err)
	}
	f, err = s.await(ctx, c, unitKillWait, func(f *UnitGroup) bool {
		s.signal(f, agents.SIGKILL)
		return f.stopped()
	})
	if err != nil || f.stopped() {
		return err
	}
	return agents.Fail(agents.Generic, "%s: %s did not stop: %s; see systemctl status %[2]s",
		c.Instance(), f.Unit.Name, f.stillRunning())
}

func (s systemdAgent) signal(f *UnitGroup, signal int) {
	for _, u := range f.All() {
		for _, pid := range u.Processes {
			if pid > 1 {
				_ = s.kill(pid, signal) // the next look shows whether it is gone
			}
		}
	}
}

func (s systemdAgent) status(ctx context.Context, c *agents.Call) error {
	f, err := s.group(ctx, c)
	if err != nil {
		return err
	}
	u := f.firstFaulty()
	if u == nil {
		c.Debugf("%s", unitState(&f.Unit))
		if c.Bool(resource.MetaPrefix + "probe") { // Somebody else has started it, so no start has held it.
			agents.HoldUnit(ctx, c, s.units, f.Unit.Name, unitNames(f.Parts))
		}
		s.noteWorking(ctx, c, f)
		if err := checkServers(ctx, c, f); err != nil {
			return err
		}
		return checkUnitsNotSuspended(ctx, c, f)
	}
	ctx, cancel := platform.WithLimit(ctx, agents.UnitQueryLimit)
	defer cancel()
	// A unit that could not be held has not failed when a shutdown stops it.
	if down, _ := s.units.ShuttingDown(ctx); down && c.Dialect != agents.OCF {
		return platform.NoAnswer(fmt.Errorf("%s: %s, and this machine is shutting down", c.Instance(), unitState(u)))
	}
	if err := requestedStop(c, f); err != nil { // During an update, even the unit's file may be missing.
		return err
	}
	if err := checkExists(c, f); err != nil {
		return err
	}
	if f.Unit.Down() && !slices.ContainsFunc(f.Members(), (*platform.Unit).Alive) {
		return agents.Fail(agents.NotRunning, "%s", unitState(u))
	}
	// It is starting again, stopping or half stopped: it does not work now, and needs a stop.
	return agents.Fail(agents.Generic, "%s", unitState(u))
}

// checkUnitsNotSuspended fails for a needed unit whose processes cannot run. systemd calls it active.
func checkUnitsNotSuspended(ctx context.Context, c *agents.Call, f *UnitGroup) error {
	for _, u := range f.needed() {
		if err := c.CheckNotSuspended(ctx, u.Processes...); err != nil {
			return err
		}
	}
	return nil
}

// resume lets the suspended processes of the units run again. systemd refuses to stop a unit that it has frozen. With
// KillMode=mixed it continues only the main process, which then waits for its stopped workers.
func (s systemdAgent) resume(ctx context.Context, c *agents.Call, f *UnitGroup) {
	for _, u := range f.Members() {
		if c.SuspensionReason(u.Processes) != "" && c.FrozenCgroup(u.Processes[0]) != "" {
			c.Warn(c.ExecChecked(ctx, agents.UnitQueryLimit, systemd.Program, "thaw", "--", u.Name))
		}
		c.Resume(s.kill, u.Processes...)
	}
}

func (s systemdAgent) reload(ctx context.Context, c *agents.Call) error {
	f, err := s.existingGroup(ctx, c)
	if err != nil {
		return err
	}
	limit, _ := unitLimit(c, "start_timeout")
	return s.runJobs(ctx, limit, s.units.Reload, []string{f.Unit.Name})
}

// UnitProcesses returns the processes of the active units of a systemd resource.
func UnitProcesses(ctx context.Context, c *agents.Call, units agents.Units) (pids []int, err error) {
	f, err := systemdAgent{units: units}.group(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, u := range f.Members() {
		if u.Up() {
			pids = append(pids, u.Processes...)
		}
	}
	return pids, nil
}
