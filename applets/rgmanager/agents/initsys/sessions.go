// This file makes the login sessions that a unit opens a part of its resource (platform.Session). systemd gives a unit
// nothing of our environment, so the label goes into a drop-in. That lasts until the next boot, and has no other
// effect.

package initsys

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

// mayOpenSessions reports whether a unit may switch users by itself. Any other has User= for that, and must not pay
// for a reload of systemd in a failover.
func mayOpenSessions(u *platform.Unit) bool {
	switches := func(program string) bool {
		return slices.Contains([]string{"su", "runuser", "sudo"}, path.Base(program))
	}
	return ScriptUnit(u.Source) != "" || slices.ContainsFunc(u.Programs, switches)
}

// labelSessions comes before a start. A failure is only logged, because most of these units open no session.
func labelSessions(ctx context.Context, c *agents.Call, g *UnitGroup) {
	for _, u := range g.Members() {
		if !mayOpenSessions(u) || !c.Exists(platform.SessionsDir) {
			continue
		}
		if err := labelUnit(ctx, c, u.Name); err != nil {
			c.Warnf("%v; a stop would miss what %s starts through su", err, u.Name)
		}
	}
}

func labelUnit(ctx context.Context, c *agents.Call, unit string) error {
	file, label := "/run/systemd/system/"+unit+".d/haobox-sessions.conf", c.SessionLabel()
	if err := writeFile(c.Env.FS, file, []byte("[Service]\nEnvironment="+label+"\n")); err != nil {
		return err
	}
	// systemd reads the file by itself unless it has kept the unit in memory.
	environment, err := c.Query(ctx, agents.UnitQueryLimit, systemd.Program, "show", "--value", "-p", "Environment",
		"--", unit)
	if err != nil || slices.Contains(strings.Fields(environment), label) {
		return err
	}
	return c.ExecChecked(ctx, agents.QueryLimit, systemd.Program, "daemon-reload")
}

// addSessions counts the processes in the resource's sessions among those of its unit. g may be nil.
func (g *UnitGroup) addSessions(c *agents.Call) {
	if g != nil && slices.ContainsFunc(g.Members(), mayOpenSessions) {
		g.Unit.Processes = slices.Concat(g.Unit.Processes, c.SessionProcesses())
	}
}
