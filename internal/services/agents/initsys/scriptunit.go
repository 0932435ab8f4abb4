// This file extends the agent script for init scripts that pass their work on to systemd. As for the agent systemd, a
// stop or restart that somebody requests from systemd is not a failure; requests.go tells the two apart.

package initsys

import (
	"context"
	"path"
	"strings"

	"github.com/haobox/haobox/internal/services/agents"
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
	s, a := scriptAgent{Script(kill), systemdAgent{units, kill}}, Script(kill)
	a.Start, a.Stop, a.Status = s.start, s.stop, s.status
	return a
}

type scriptAgent struct {
	script  *agents.Agent
	systemd systemdAgent
}

// group describes the script's unit. It returns nil if there is none, or no answer: the script alone decides then.
func (s scriptAgent) group(ctx context.Context, c *agents.Call) *UnitGroup {
	unit := ScriptUnit(c.Param("file"))
	if unit == "" || !c.Exists("/run/systemd/system") {
		return nil
	}
	ctx, cancel := platform.WithLimit(ctx, agents.UnitQueryLimit)
	defer cancel()
	f, _ := UnitGroupOf(ctx, s.systemd.describeFor(c), unit)
	return f
}

// recordedUnit returns the unit that the script has started, or "".
func recordedUnit(c *agents.Call) string {
	unit := ScriptUnit(c.Param("file"))
	if unit == "" || readRecord(c, unit).Marker == "" {
		return ""
	}
	return unit
}

func (s scriptAgent) start(ctx context.Context, c *agents.Call) error {
	if err := s.script.Start(ctx, c); err != nil {
		return err
	}
	// The record of an earlier start is out of date, and this time the script may not have used its unit.
	forgetScriptUnit(c)
	if f := s.group(ctx, c); f != nil {
		s.systemd.noteWorking(ctx, c, f)
	}
	return nil
}

func (s scriptAgent) stop(ctx context.Context, c *agents.Call) error {
	forgetScriptUnit(c)
	return s.script.Stop(ctx, c)
}

func forgetScriptUnit(c *agents.Call) {
	if unit := recordedUnit(c); unit != "" {
		removeRecord(c, unit)
	}
}

func (s scriptAgent) status(ctx context.Context, c *agents.Call) error {
	if err := s.checkRequests(ctx, c); err != nil {
		return err
	}
	failure := s.script.Status(ctx, c)
	if failure == nil {
		return nil
	}
	c.Report.Restarted = false
	if err := s.checkRequests(ctx, c); err != nil || c.Report.Restarted { // A request came while the script ran.
		return err
	}
	return failure
}

// checkRequests is requestedStop for the unit that the script has started.
func (s scriptAgent) checkRequests(ctx context.Context, c *agents.Call) error {
	if recordedUnit(c) == "" {
		return nil
	}
	f := s.group(ctx, c)
	if f == nil {
		return nil
	}
	if f.firstFaulty() != nil {
		return requestedStop(c, f)
	}
	s.systemd.noteWorking(ctx, c, f)
	return nil
}
