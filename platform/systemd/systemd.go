//go:build linux

// Package systemd starts and stops units over D-Bus.
package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/haobox/haobox/platform"
)

// Running reports whether systemd is the init system (sd_booted(3)).
func Running() bool {
	st, err := os.Lstat("/run/systemd/system")
	return err == nil && st.IsDir()
}

// Manager is the systemd of this machine.
type Manager struct{}

// Running is the function Running.
func (Manager) Running() bool { return Running() }

// Start starts a unit and waits for the end of the job, until ctx ends. A job
// that did not come to "done" is an error.
func (Manager) Start(ctx context.Context, unit string) error {
	return job(ctx, "start", unit, (*dbus.Conn).StartUnitContext)
}

// Stop stops a unit in the same way.
func (Manager) Stop(ctx context.Context, unit string) error {
	return job(ctx, "stop", unit, (*dbus.Conn).StopUnitContext)
}

// Reload makes a unit read its configuration again, or restarts it if it cannot.
func (Manager) Reload(ctx context.Context, unit string) error {
	return job(ctx, "reload", unit, (*dbus.Conn).ReloadOrTryRestartUnitContext)
}

// State returns the words that "systemctl status" shows: LoadState ("loaded",
// "not-found", "masked"), ActiveState ("active", "inactive", "failed",
// "activating", ...) and SubState ("running", "exited", "auto-restart", ...).
func (Manager) State(ctx context.Context, unit string) (load, active, sub string, err error) {
	c, err := dbus.NewSystemConnectionContext(ctx)
	if err != nil {
		return "", "", "", fmt.Errorf("state of %s: connect to systemd: %w", unit, platform.Silent(err))
	}
	defer c.Close()
	p, err := c.GetUnitPropertiesContext(ctx, unit)
	if err != nil {
		return "", "", "", fmt.Errorf("state of %s: %w", unit, answer(err))
	}
	for name, to := range map[string]*string{"LoadState": &load, "ActiveState": &active, "SubState": &sub} {
		s, ok := p[name].(string)
		if !ok {
			return "", "", "", fmt.Errorf("state of %s: systemd's answer has no %s", unit, name)
		}
		*to = s
	}
	return load, active, sub, nil
}

// jobLook is how often it is looked whether a job is still there: systemd forgets
// who waits for its end when it starts again in place (systemctl daemon-reexec).
const jobLook = time.Second

func job(ctx context.Context, what, unit string, run func(*dbus.Conn, context.Context, string, string, chan<- string) (int, error)) error {
	c, err := dbus.NewSystemConnectionContext(ctx)
	if err != nil {
		return fmt.Errorf("%s %s: connect to systemd: %w", what, unit, platform.Silent(err))
	}
	defer c.Close()
	done := make(chan string, 1)
	if _, err := run(c, ctx, unit, "replace", done); err != nil {
		return fmt.Errorf("%s %s: %w", what, unit, answer(err))
	}
	look := time.NewTicker(jobLook)
	defer look.Stop()
	gone := false
	for {
		select {
		case result := <-done:
			if result != "done" {
				return fmt.Errorf("%s %s: the job ended as %q; see systemctl status %s", what, unit, result, unit)
			}
			return nil
		case <-look.C:
			if gone {
				return nil // how it ended is to be seen in the state of the unit
			}
			p, err := c.GetUnitPropertyContext(ctx, unit, "Job")
			if err != nil {
				continue
			}
			id, ok := p.Value.Value().([]any)
			gone = ok && len(id) > 0 && id[0] == uint32(0)
		case <-ctx.Done():
			return fmt.Errorf("%s %s: %w", what, unit, ctx.Err())
		}
	}
}

// answer marks an error that does not come from systemd itself: it was not there,
// or did not answer.
func answer(err error) error {
	var e godbus.Error
	if errors.As(err, &e) {
		switch strings.TrimPrefix(e.Name, "org.freedesktop.DBus.Error.") {
		case "NoReply", "Timeout", "TimedOut", "ServiceUnknown", "NameHasNoOwner", "Disconnected", "NoServer", "LimitsExceeded", "NoMemory", "UnknownObject":
		default:
			return err
		}
	}
	return platform.Silent(err)
}
