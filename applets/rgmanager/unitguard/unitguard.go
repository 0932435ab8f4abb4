// Package unitguard has systemd refuse to start a unit anywhere but on the node that runs its service.
//
// A guard is a drop-in with a condition: a file in /run, the permit, must exist. systemd skips a start whose condition
// fails, whoever has asked, and reports success. A boot ends all permits. Each permit is named after the unit that
// cluster.conf names, and also serves the parts and triggers of that unit.
package unitguard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// dropIn sorts after an administrator's override.conf, in which an empty Condition...= would reset ours.
	// packaging/scriptlet has this name too.
	dropIn = "zz-haobox.conf"
	// permitDir is on a tmpfs.
	permitDir = api.SocketDir + "/permits/"
	// reloadDue exists while systemd may still have a guard that was removed. A boot ends both.
	reloadDue = api.SocketDir + "/reload-due"
	// heading is all of a guard but the name of its permit.
	heading = "# Written by haobox: only the node that runs its service may start this unit. See systemd.sh(8).\n" +
		"[Unit]\nConditionPathExists=" + permitDir
	// systemctlLimit bounds a call of systemctl. It is the time that systemd gives its generators.
	systemctlLimit = 90 * time.Second
)

// Place is a folder of units.
type Place string

// These are the places of guards. One that is Lasting hides the other. systemd keeps what programs set apart from the
// administrator's drop-ins, whose folders scripts create and delete, and configuration managers purge.
const (
	// Lasting is for the units in cluster.conf.
	Lasting Place = "/etc/systemd/system.control"
	// UntilBoot is for a change that is under way. A node that boots meanwhile runs its application as before.
	UntilBoot Place = "/run/systemd/system.control"
)

// Places returns both places.
func Places() []Place { return []Place{Lasting, UntilBoot} }

// File returns the path of a unit's guard.
func (p Place) File(unit string) string { return string(p) + "/" + unit + ".d/" + dropIn }

// IsGuard reports whether a drop-in is a guard.
func IsGuard(file string) bool { return path.Base(file) == dropIn }

// List returns the name of the permit for each guarded unit. It is "" if somebody has edited the guard.
func (p Place) List(files platform.FS) (map[string]string, error) {
	entries, err := files.ReadDir(string(p))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	permits := map[string]string{}
	for _, e := range entries {
		unit, hasDropIns := strings.CutSuffix(e.Name(), ".d")
		if !hasDropIns || e.Type().IsRegular() {
			continue
		}
		text, err := files.ReadFile(p.File(unit))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		permit, intact := strings.CutPrefix(string(text), heading)
		if !intact {
			permit = ""
		}
		permits[unit] = strings.TrimSuffix(permit, "\n")
	}
	return permits, nil
}

// Write guards a unit. For one that systemd has loaded, that takes effect with Reload.
func (p Place) Write(files platform.FS, unit, permit string) error {
	if err := files.MkdirAll(path.Dir(p.File(unit)), 0o755); err != nil {
		return err
	}
	return files.WriteFile(p.File(unit), []byte(heading+permit+"\n"), 0o644)
}

// Remove undoes Write.
func (p Place) Remove(files platform.FS, unit string) error {
	if err := removeFile(files, p.File(unit)); err != nil {
		return err
	}
	// The folders stay if they have other drop-ins.
	_ = files.Remove(path.Dir(p.File(unit)))
	_ = files.Remove(string(p))
	return nil
}

// Reload has systemd read the guards.
func Reload(ctx context.Context, runner platform.Runner) error {
	return systemd.Ctl{Runner: runner, Limit: systemctlLimit}.Run(ctx, "daemon-reload")
}

// ReloadAfterRemoval is Reload if a guard has been removed, or if the last call has failed. Nothing else tells of such
// a guard any more, while systemd still refuses to start its unit.
func ReloadAfterRemoval(ctx context.Context, env platform.Env, removed bool) error {
	// The note goes before the reload. Afterwards it could be that of another call, whose removal came too late.
	wasDue := env.FS.Remove(reloadDue) == nil
	if !removed && !wasDue {
		return nil
	}
	err := Reload(ctx, env.Runner)
	if err != nil {
		err = errors.Join(err, touch(env.FS, reloadDue))
	}
	return err
}

// Grant lets this node start a unit.
func Grant(files platform.FS, unit string) error {
	if err := touch(files, permitDir+unit); err != nil {
		return fmt.Errorf("permit the start of %s: %w", unit, err)
	}
	return nil
}

// Revoke undoes Grant. It does not stop the unit.
func Revoke(files platform.FS, unit string) error {
	if err := removeFile(files, permitDir+unit); err != nil {
		return fmt.Errorf("forbid the start of %s: %w", unit, err)
	}
	return nil
}

// Granted returns the set of the permits that this node has.
func Granted(files platform.FS) (map[string]bool, error) {
	entries, err := files.ReadDir(permitDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	granted := make(map[string]bool, len(entries))
	for _, e := range entries {
		granted[e.Name()] = true
	}
	return granted, nil
}

// touch makes a file that is empty, so that a full /run has room for it.
func touch(files platform.FS, name string) error {
	if err := files.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	f, err := files.OpenFile(name, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	return f.Close()
}

func removeFile(files platform.FS, name string) error {
	if err := files.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
