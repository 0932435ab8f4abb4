// This file has the agent systemd. It controls a unit together with its parts, which stop with it, and its triggers:
// the sockets, timers and paths that can start it. An umbrella is a unit that only starts its parts.
//
// A start grants the unit's permit (package unitguard). It also holds the unit, which means that a shutdown of the
// node leaves it running until the cluster stops it in the order of the service. A stop ends both, and succeeds only
// when no process and no job of these units is left.
//
// A UnitGroup lists its units in three ways. Members are the unit and its parts, and All adds the triggers. needed are
// those that must work: the unit, and the parts that an umbrella starts. A job is a start or stop that systemd has
// queued. noteWorking keeps a record of each working unit, by which a later check tells a restart that somebody has
// requested from a crash.

package initsys

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/resource"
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

// IsUnitName follows systemd.unit(5): letters, digits and ":-_.\@", and at most 255 characters with the suffix.
func IsUnitName(name string) bool {
	if name == "" || len(name) > 240 { // This leaves room for a suffix.
		return false
	}
	return !strings.HasPrefix(name, "-") && agents.Alphanumeric(name, `:-_.\@`)
}

func (s systemdAgent) unit(c *agents.Call) (string, error) {
	name := c.Param("unit")
	if !IsUnitName(name) {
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
	g, err := UnitGroupOf(ctx, s.describeFor(c), unit)
	g.addSessions(c)
	return g, err
}

// describeFor returns how an action asks about units. All but a routine check need their present dependencies: a stop
// must not overlook a part, and a probe holds the parts. A probe asks whether the unit runs here without a
// start by the cluster.
func (s systemdAgent) describeFor(c *agents.Call) Describe {
	if c.Action == "status" && !c.Bool(resource.MetaPrefix+"probe") {
		return s.units.Check
	}
	return s.units.Describe
}

// existingGroup is like group, but fails if the unit does not exist.
func (s systemdAgent) existingGroup(ctx context.Context, c *agents.Call) (*UnitGroup, error) {
	g, err := s.group(ctx, c)
	if err != nil {
		return nil, err
	}
	return g, checkExists(c, g)
}

func checkExists(c *agents.Call, g *UnitGroup) error {
	switch {
	case g.Unit.Up():
		return nil
	case g.Unit.Load == "not-found":
		return agents.Fail(agents.NotInstalled, "%s: systemd unit %s not found; install it, "+
			"or use the unit's own name if this is an alias", c.Instance(), g.Unit.Name)
	case g.Unit.Load != "loaded" && c.Action == "start":
		return agents.Fail(agents.NotConfigured, "%s: unit %s is %s; see systemctl status %[2]s",
			c.Instance(), g.Unit.Name, g.Unit.Load)
	}
	return nil
}

// await polls the units until done returns true or the limit expires. It returns their last state.
func (s systemdAgent) await(
	ctx context.Context, c *agents.Call, limit time.Duration, done func(*UnitGroup) bool,
) (g *UnitGroup, err error) {
	c.Poll(ctx, unitInterval, limit, func() bool {
		g, err = s.group(ctx, c)
		return err != nil || done(g)
	})
	return g, err
}

func (s systemdAgent) start(ctx context.Context, c *agents.Call) error {
	g, err := s.existingGroup(ctx, c)
	if err != nil {
		return err
	}
	c.Warn(unitguard.Grant(c.Env.FS, UnitName(c.Param("unit")))) // If the unit needs it, the start fails below.
	agents.HoldUnit(ctx, c, s.units, g.Unit.Name, unitNames(g.Parts))
	unit := g.Unit.Name
	if g.firstFaulty() == nil {
		c.Debugf("%s is already active", unit)
		s.noteWorking(ctx, c, g)
		return nil
	}
	triggers, err := s.triggersToStart(ctx, c, g)
	if err != nil {
		return err
	}
	labelSessions(ctx, c, g)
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
	g, err = s.await(ctx, c, limit-watch.Elapsed(), func(g *UnitGroup) bool {
		return !slices.ContainsFunc(g.needed(), func(u *platform.Unit) bool { return u.Job })
	})
	if err != nil {
		return err
	}
	if u := g.firstFaulty(); u != nil {
		return agents.Fail(agents.Generic, "%s: %s was started, but %s; see systemctl status %s",
			c.Instance(), unit, unitState(u), u.Name)
	}
	s.noteWorking(ctx, c, g)
	return nil
}

// withFailure replaces the error of a start by how a unit has failed, if systemd says so.
func (s systemdAgent) withFailure(ctx context.Context, c *agents.Call, cause error) error {
	if platform.Unknown(cause) { // systemd has not answered, so nothing is known about the unit.
		return cause
	}
	if g, err := s.group(ctx, c); err == nil {
		for _, u := range g.needed() {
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
	name, err := s.unit(c)
	if err != nil {
		return agents.NeverStarted(c, err)
	}
	// This comes first, so that nobody can start the unit again between its stop and that of its disk.
	c.Warn(unitguard.Revoke(c.Env.FS, name))
	g, err := s.group(ctx, c)
	if agents.Code(err) == agents.NotInstalled {
		c.Infof("%v", err)
		return nil // what is not there does not run
	}
	if err != nil {
		return err
	}
	unit := g.Unit.Name
	for _, u := range g.Members() {
		removeRecord(c, u.Name)
	}
	if err := s.runJobs(ctx, agents.UnitQueryLimit, s.units.Release, []string{unit}); err != nil {
		c.Warnf("%v", err) // A hold that remains only delays the stop.
	}
	if g.stopped() {
		c.Debugf("%s is already %s", unit, g.Unit.Active)
		return nil
	}
	c.Infof("Stopping %s", unit)
	s.resume(ctx, c, g)
	limit, set := unitLimit(c, "stop_timeout")
	watch := platform.StartStopwatch(c.Env.Clock, limit)
	defer watch.Stop()
	if err := s.stopJobs(ctx, c, g, limit); err != nil && !errors.Is(err, errUnitLate) {
		return err
	}
	g, err = s.group(ctx, c)
	if err != nil || g.stopped() {
		return err
	}
	// Something is left. It gets the rest of stop_timeout to end after SIGTERM, or a default time without one.
	wait := limit - watch.Elapsed()
	if !set {
		wait = agents.ExitWait
		if slices.ContainsFunc(g.All(), func(u *platform.Unit) bool { return u.NoKill && len(u.Processes) > 0 }) {
			wait = unitNoKillWait
		}
	}
	return s.endLeftovers(ctx, c, g, wait)
}

// stopJobs has systemd stop what runs. The triggers come first, because they would start the unit again.
func (s systemdAgent) stopJobs(ctx context.Context, c *agents.Call, g *UnitGroup, limit time.Duration) error {
	stopOne := func(ctx context.Context, name string) error { return s.stopUnit(ctx, c, g, name, limit) }
	return s.runJobs(ctx, limit, stopOne, unitNames(g.All()))
}

// stopUnit stops one unit of a group, unless it is down. Most parts have stopped with their unit by now, and some
// refuse a stop of their own. So only the main unit's refusal is an error; for another, it waits for a pending job.
func (s systemdAgent) stopUnit(
	ctx context.Context, c *agents.Call, g *UnitGroup, name string, limit time.Duration,
) error {
	question, cancel := platform.WithLimit(ctx, agents.UnitQueryLimit)
	defer cancel()
	described, err := s.units.Describe(question, name) // It returns one unit for each name.
	if err != nil {
		return err
	}
	if described[0].Down() && !described[0].Job {
		return nil
	}
	if name != g.Unit.Name {
		c.Infof("Waiting for %s, which belongs to %s, to stop", name, g.Unit.Name)
	}
	err = s.units.Stop(ctx, name)
	refused := err != nil && !platform.Unknown(err) && ctx.Err() == nil
	if !refused || name == g.Unit.Name {
		return err
	}
	c.Warnf("%v", err)
	hasJob := func(u *platform.Unit) bool { return u.Name == name && u.Job }
	_, err = s.await(ctx, c, limit, func(now *UnitGroup) bool { return !slices.ContainsFunc(now.All(), hasJob) })
	return err
}

// endLeftovers ends the processes that systemd has left, and proves the stop.
func (s systemdAgent) endLeftovers(ctx context.Context, c *agents.Call, g *UnitGroup, wait time.Duration) (err error) {
	if wait > 0 {
		c.Warnf("%s; sending SIGTERM and waiting up to %v", g.stillRunning(), phrase.Duration(wait.Round(time.Second)))
		s.signal(g, agents.SIGTERM)
		g, err = s.await(ctx, c, wait, (*UnitGroup).stopped)
		if err != nil || g.stopped() {
			return err
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	c.Warnf("%s; sending SIGKILL", g.stillRunning())
	s.signal(g, agents.SIGKILL)
	// stop_timeout may have ended before each unit had its job, and systemd may restart those.
	if err := s.stopJobs(ctx, c, g, unitKillWait); err != nil {
		c.Warnf("%v", err)
	}
	g, err = s.await(ctx, c, unitKillWait, func(g *UnitGroup) bool {
		s.signal(g, agents.SIGKILL)
		return g.stopped()
	})
	if err != nil || g.stopped() {
		return err
	}
	return agents.Fail(agents.Generic, "%s: %s did not stop: %s; see systemctl status %[2]s",
		c.Instance(), g.Unit.Name, g.stillRunning())
}

func (s systemdAgent) signal(g *UnitGroup, signal int) {
	for _, u := range g.All() {
		for _, pid := range u.Processes {
			if pid > 1 { // 1 is systemd itself, and kill(2) takes lower numbers for groups of processes.
				_ = s.kill(pid, signal) // the next look shows whether it is gone
			}
		}
	}
}

func (s systemdAgent) status(ctx context.Context, c *agents.Call) error {
	g, err := s.group(ctx, c)
	if err != nil {
		return err
	}
	u := g.firstFaulty()
	if u == nil {
		c.Debugf("%s", unitState(&g.Unit))
		if c.Bool(resource.MetaPrefix + "probe") { // Somebody else has started it, so no start has held it.
			agents.HoldUnit(ctx, c, s.units, g.Unit.Name, unitNames(g.Parts))
		}
		s.noteWorking(ctx, c, g)
		if err := checkServers(ctx, c, g); err != nil {
			return err
		}
		return checkUnitsNotSuspended(ctx, c, g)
	}
	c.Report.Down = true
	ctx, cancel := platform.WithLimit(ctx, agents.UnitQueryLimit)
	defer cancel()
	// A unit that could not be held has not failed when a shutdown stops it, so the check has no result. That does not
	// apply if the caller is Pacemaker (OCF). If systemd does not answer, no shutdown is assumed.
	if down, _ := s.units.ShuttingDown(ctx); down && c.Dialect != agents.OCF {
		return platform.NoAnswer(fmt.Errorf("%s: %s, and this machine is shutting down", c.Instance(), unitState(u)))
	}
	if err := requestedStop(c, g); err != nil { // During an update, even the unit's file may be missing.
		return err
	}
	if err := checkExists(c, g); err != nil {
		return err
	}
	if g.Unit.Down() && !slices.ContainsFunc(g.Members(), (*platform.Unit).Alive) {
		return agents.Fail(agents.NotRunning, "%s", unitState(u))
	}
	// It is starting again, stopping or half stopped: it does not work now, and needs a stop.
	return agents.Fail(agents.Generic, "%s", unitState(u))
}

// checkUnitsNotSuspended fails for a needed unit whose processes cannot run. systemd calls it active.
func checkUnitsNotSuspended(ctx context.Context, c *agents.Call, g *UnitGroup) error {
	for _, u := range g.needed() {
		if err := c.CheckNotSuspended(ctx, u.Processes...); err != nil {
			return err
		}
	}
	return nil
}

// resume lets the suspended processes of the units run again. systemd refuses to stop a unit that it has frozen. With
// KillMode=mixed it continues only the main process, which then waits for its stopped workers.
func (s systemdAgent) resume(ctx context.Context, c *agents.Call, g *UnitGroup) {
	for _, u := range g.Members() {
		// A unit without processes has no reason, so the index is safe.
		if c.SuspensionReason(u.Processes) != "" && c.FrozenCgroup(u.Processes[0]) != "" {
			c.Warn(c.ExecChecked(ctx, agents.UnitQueryLimit, systemd.Program, "thaw", "--", u.Name))
		}
		c.Resume(s.kill, u.Processes...)
	}
}

func (s systemdAgent) reload(ctx context.Context, c *agents.Call) error {
	g, err := s.existingGroup(ctx, c)
	if err != nil {
		return err
	}
	limit, _ := unitLimit(c, "start_timeout")
	return s.runJobs(ctx, limit, s.units.Reload, []string{g.Unit.Name})
}

// UnitProcesses returns the processes of the active units of a systemd resource.
func UnitProcesses(ctx context.Context, c *agents.Call, units agents.Units) (pids []int, err error) {
	g, err := systemdAgent{units: units}.group(ctx, c)
	if err != nil {
		return nil, err
	}
	for _, u := range g.Members() {
		if u.Up() {
			pids = append(pids, u.Processes...)
		}
	}
	return pids, nil
}
