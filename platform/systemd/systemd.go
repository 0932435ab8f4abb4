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

// Start starts a unit and waits for the end of the job, until ctx ends. A job
// that did not come to "done" is an error.
func Start(ctx context.Context, unit string) error {
	return job(ctx, "start", unit, func(c *dbus.Conn, done chan string) error {
		_, err := c.StartUnitContext(ctx, unit, "replace", done)
		return err
	})
}

// Stop stops a unit in the same way.
func Stop(ctx context.Context, unit string) error {
	return job(ctx, "stop", unit, func(c *dbus.Conn, done chan string) error {
		_, err := c.StopUnitContext(ctx, unit, "replace", done)
		return err
	})
}

// jobLook is how often it is looked whether a job is still there: systemd forgets
// who waits for its end when it starts again in place (systemctl daemon-reexec).
const jobLook = time.Second

func job(ctx context.Context, what, unit string, run func(*dbus.Conn, chan string) error) error {
	c, err := dbus.NewSystemConnectionContext(ctx)
	if err != nil {
		return fmt.Errorf("%s %s: connect to systemd: %w", what, unit, platform.Silent(err))
	}
	defer c.Close()
	done := make(chan string, 1)
	if err := run(c, done); err != nil {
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
