package initsys

import (
	"context"
	"fmt"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pkglock"
)

// This file notices that the server of an init script has died. systemd makes a unit with RemainAfterExit= of such a
// script. It stays "active (exited)" when its server dies, just like the unit of a script that never had a server.

// hasServer reports whether a unit comes from an init script, and has processes.
func hasServer(u *platform.Unit) bool { return ScriptUnit(u.Source) != "" && u.Sub == "running" }

// askScript asks the init script of a unit whether its server is running.
func askScript(ctx context.Context, c *agents.Call, u *platform.Unit) (running, answered bool) {
	// The variables keep the scripts of Debian, Red Hat and SUSE from passing the question on to systemd.
	out, err := c.Exec(ctx, agents.QueryLimit, "env", "SYSTEMCTL_SKIP_REDIRECT=true", "SYSTEMD_NO_WRAP=1",
		u.Source, "status")
	answered = err == nil && !out.TimedOut
	return answered && out.OK(), answered
}

// checkConfirmedServers is checkServers, but only after the script has once said that its server is running. Before
// that, the unit's process may be a launcher whose server comes up elsewhere, and the script may not know "status".
func checkConfirmedServers(ctx context.Context, c *agents.Call, f *UnitGroup) error {
	u := &f.Unit
	r := readRecord(c.Env.FS, u.Name)
	if r.Confirmed == u.Invocation {
		return checkServers(ctx, c, f)
	}
	if !r.HadServer || !hasServer(u) {
		return nil
	}
	if running, _ := askScript(ctx, c, u); running {
		r.Confirmed = u.Invocation
		saveRecord(c, u.Name, r)
	}
	return nil
}

// checkServers fails if the unit of an init script has lost all its processes, and the script agrees that its server
// is gone. The script has to be asked, because the server may only have left the unit, as it does through su(1). f is
// the unit of the resource, with the units that are part of it.
func checkServers(ctx context.Context, c *agents.Call, f *UnitGroup) error {
	for _, u := range f.needed() {
		activeWithoutProcesses := u.Sub == "exited" && isSteady(u)
		if !activeWithoutProcesses {
			continue
		}
		r := readRecord(c.Env.FS, u.Name)
		if !r.HadServer { // The record says whether hasServer has been true since the cluster started the unit.
			continue
		}
		// A package update may have stopped the server. That kind of fault can end without a restart by the cluster.
		transaction := pkglock.Transaction(c.Env.FS)
		if r.affectedBy(transaction, u) {
			return &agents.Error{Code: agents.Generic, Fault: resource.Updating,
				Err: fmt.Errorf("%s has lost its server during a package transaction (%s)", u.Name, transaction)}
		}
		running, answered := askScript(ctx, c, u)
		if !answered {
			return platform.NoAnswer(fmt.Errorf("%s has no processes left, and %s gives no status", u.Name, u.Source))
		}
		if !running {
			return agents.Fail(agents.Generic, "the server of %s has ended, although systemd calls the unit active",
				u.Name)
		}
		// The server is running outside the unit, so the lack of processes means nothing from now on.
		r.HadServer = false
		saveRecord(c, u.Name, r)
	}
	return nil
}
