// This file extends the resource agent "script" for init scripts that pass their work on to systemd. As in the agent
// "systemd", a stop or restart that somebody requests from systemd is not a failure. To tell a request from a crash,
// the agent keeps a record of each unit that it has seen working (see requests.go).

package initsys

import (
	"context"
	"path"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/platform"
)

// ScriptUnit returns the unit that systemd makes of an init script, or "" for any other file.
func ScriptUnit(file string) string {
	dir, name := path.Split(file)
	isInitDir := dir == "/etc/init.d/" || dir == "/etc/rc.d/init.d/"
	if name == "" || !isInitDir {
		return ""
	}
	return strings.TrimSuffix(name, ".sh") + ".service"
}

// ScriptWithUnit is Script for a machine that may run systemd. If an init script hands its work to its unit, as most
// do, a requested stop of that unit is no failure.
func ScriptWithUnit(units agents.Units, kill agents.Kill) *agents.Agent {
	// s keeps an unchanged agent, whose actions it calls. A second one is returned, with three actions replaced.
	s := scriptAgent{script: Script(kill), systemd: systemdAgent{units, kill}}
	agent := Script(kill)
	agent.Start, agent.Stop, agent.Status = s.start, s.stop, s.status
	return agent
}

// scriptAgent wraps the actions of the agent "script", and uses the agent "systemd" to observe the unit.
type scriptAgent struct {
	script  *agents.Agent
	systemd systemdAgent
}

// group asks systemd about the script's unit and the units that belong to it. It returns nil if there is no such unit,
// or if systemd fails to answer. The script alone decides then, so the error is dropped.
func (s scriptAgent) group(ctx context.Context, c *agents.Call) *UnitGroup {
	unit := ScriptUnit(c.Param("file"))
	if unit == "" || !c.Exists("/run/systemd/system") {
		return nil
	}
	ctx, cancel := platform.WithLimit(ctx, agents.UnitQueryLimit)
	defer cancel()
	units, _ := UnitGroupOf(ctx, s.systemd.describeFor(c), unit)
	units.addSessions(c)
	return units
}

// StartedUnit returns the unit that an init script has started for rgmanager. It returns "" for any other file, and
// for a script that has started its server itself.
func StartedUnit(files platform.FS, script string) string {
	// Only such a unit has a record with a marker: noteWorking writes one if the unit works after the start.
	unit := ScriptUnit(script)
	if unit == "" || readRecord(files, unit).Marker == "" {
		return ""
	}
	return unit
}

func (s scriptAgent) start(ctx context.Context, c *agents.Call) error {
	if unit := ScriptUnit(c.Param("file")); IsUnitName(unit) {
		c.Warn(unitguard.Grant(c.Env.FS, unit))
	}
	if units := s.group(ctx, c); units != nil {
		labelSessions(ctx, c, units)
	}
	if err := s.script.Start(ctx, c); err != nil {
		return err
	}
	// The record of an earlier start is out of date, and this time the script may not have used its unit.
	forgetScriptUnit(c)
	if units := s.group(ctx, c); units != nil {
		s.systemd.noteWorking(ctx, c, units)
	}
	return nil
}

func (s scriptAgent) stop(ctx context.Context, c *agents.Call) error {
	if unit := ScriptUnit(c.Param("file")); IsUnitName(unit) {
		c.Warn(unitguard.Revoke(c.Env.FS, unit))
	}
	forgetScriptUnit(c)
	return s.script.Stop(ctx, c)
}

func forgetScriptUnit(c *agents.Call) {
	if unit := StartedUnit(c.Env.FS, c.Param("file")); unit != "" {
		removeRecord(c, unit)
	}
}

// status asks the script, unless its unit is down on request. A failure of the script does not count if a stop or a
// restart was requested while the script ran.
func (s scriptAgent) status(ctx context.Context, c *agents.Call) error {
	if _, err := s.checkUnit(ctx, c); err != nil {
		return err
	}
	failure := s.script.Status(ctx, c)
	if failure == nil {
		return nil
	}
	restarted, err := s.checkUnit(ctx, c)
	switch {
	case err != nil:
		return err
	case restarted:
		return nil
	}
	return failure
}

// checkUnit looks at the unit that the script has started, for what the script cannot tell.
//   - If the unit is down on request, the error says so, with a fault class that keeps the service on this node.
//   - If the unit works, restarted says whether it has been restarted on request since the last call. That also goes
//     into c.Report for rgmanager.
//   - If the unit is active although its server has ended, the error says so. The script would only repeat "active".
//   - If the unit has crashed, or there is no such unit, the result is false and nil. The script then decides.
func (s scriptAgent) checkUnit(ctx context.Context, c *agents.Call) (restarted bool, err error) {
	if StartedUnit(c.Env.FS, c.Param("file")) == "" {
		return false, nil
	}
	units := s.group(ctx, c)
	if units == nil {
		return false, nil
	}
	if units.firstFaulty() != nil {
		c.Report.Down = true
		return false, requestedStop(c, units)
	}
	restarted = s.systemd.noteWorking(ctx, c, units)
	if !knowsStatus(c, &units.Unit) { // Nothing could tell the end of its server from that of a short job.
		return restarted, nil
	}
	return restarted, checkServers(ctx, c, units)
}
