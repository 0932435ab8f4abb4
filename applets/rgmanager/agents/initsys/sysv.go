package initsys

import (
	"context"
	"fmt"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pkglock"
)

// This file notices that the server of an init script has died. systemd makes a unit with RemainAfterExit= of such a
// script. It stays "active (exited)" when its server dies, just like the unit of a script that never had a server.

// hasServer reports whether a unit comes from an init script, and has processes.
func hasServer(u *platform.Unit) bool {
	return ScriptUnit(u.Source) != "" && (u.Sub == "running" || len(u.Processes) > 0)
}

// knowsStatus reports whether the init script of a unit may have the action "status". The exit status cannot tell,
// because that of a usage message is often the one for "not running".
func knowsStatus(c *agents.Call, u *platform.Unit) bool {
	return ScriptUnit(u.Source) != "" && strings.Contains(c.ReadText(u.Source), "status")
}

// askScript asks the init script of a unit whether its server is running, and returns the exit status.
func askScript(ctx context.Context, c *agents.Call, u *platform.Unit) (exit int, err error) {
	// The variables keep the scripts of Debian, Red Hat and SUSE from passing the question on to systemd.
	out, err := c.Exec(ctx, agents.QueryLimit, "env", "SYSTEMCTL_SKIP_REDIRECT=true", "SYSTEMD_NO_WRAP=1",
		u.Source, "status")
	if err != nil || out.TimedOut {
		return 0, platform.NoAnswer(fmt.Errorf("%s gives no status for %s", u.Source, u.Name))
	}
	return out.ExitCode, nil
}

// checkReady fails while an init script says that its server is not running. systemd calls the unit active as soon as
// the script has returned, and that must not end the grace period.
func checkReady(ctx context.Context, c *agents.Call, f *UnitGroup) error {
	for _, u := range f.needed() {
		if !isSteady(u) || !knowsStatus(c, u) {
			continue
		}
		exit, err := askScript(ctx, c, u)
		if err != nil {
			return err
		}
		if exit < 1 || exit > lsbStopped { // Only 1 to 3 mean that it is not running.
			continue
		}
		// checkServers must miss this server even if no check has seen its processes.
		if r := readRecord(c.Env.FS, u.Name); r.Marker != "" && !r.HadServer {
			r.HadServer = true
			saveRecord(c, u.Name, r)
		}
		return agents.Fail(agents.Generic, "the server of %s is not running yet", u.Name)
	}
	return nil
}

// checkServers fails if the unit of an init script has lost all its processes, and the script agrees that its server
// is gone. The script has to be asked, because the server may only have left the unit, as for a container. f is
// the unit of the resource, with the units that are part of it. In the grace period, it also fails until the server is
// ready.
func checkServers(ctx context.Context, c *agents.Call, f *UnitGroup) error {
	for _, u := range f.needed() {
		activeWithoutProcesses := u.Sub == "exited" && isSteady(u) && len(u.Processes) == 0
		if !activeWithoutProcesses {
			continue
		}
		r := readRecord(c.Env.FS, u.Name)
		if !r.HadServer {
			continue
		}
		// A package update may have stopped the server. That kind of fault can end without a restart by the cluster.
		transaction := pkglock.Transaction(c.Env.FS)
		if r.affectedBy(transaction, u) {
			return &agents.Error{Code: agents.Generic, Fault: resource.Updating,
				Err: fmt.Errorf("%s has lost its server during a package transaction (%s)", u.Name, transaction)}
		}
		exit, err := askScript(ctx, c, u)
		if err != nil {
			return err
		}
		if exit != 0 {
			return agents.Fail(agents.Generic, "the server of %s has ended, although systemd calls the unit active",
				u.Name)
		}
		// The server is running outside the unit, so the lack of processes means nothing from now on.
		r.HadServer = false
		saveRecord(c, u.Name, r)
	}
	if c.Starting || c.Report.Restarted { // A restart begins a grace period too.
		return checkReady(ctx, c, f)
	}
	return nil
}
