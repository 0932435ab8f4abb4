//go:build linux

package systemd

import (
	"context"
	"fmt"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
)

// KeepOpen has systemd keep a copy of a writable file descriptor until CloseKept, whatever happens to this process.
//
// The descriptor becomes the standard error of a transient service, and systemd has to keep it for the stop command.
// The service has no process that could be killed, and no dependency that could stop it. The file descriptor store
// of the caller's own unit would not do: before version 254, systemd empties it when that unit stops.
func KeepOpen(ctx context.Context, unit, description string, fd uintptr) error {
	property := func(name string, value any) dbus.Property {
		return dbus.Property{Name: name, Value: godbus.MakeVariant(value)}
	}
	// The library has no function for ExecStop, which has the same form as ExecStart.
	stop := dbus.PropExecStart([]string{"/bin/true"}, false)
	stop.Name = "ExecStop"
	// Use systemd's private socket, because a security policy may not let the bus daemon pass the descriptor on.
	c, err := connectWith(ctx, dialPrivate)
	if err != nil {
		return fmt.Errorf("start %s: %w", unit, err)
	}
	defer c.Close()
	done := make(chan string, 1)
	// The job mode unordered lets the start run without waiting for any other job.
	_, err = c.StartTransientUnitContext(ctx, unit, unordered, []dbus.Property{
		dbus.PropDescription(description), dbus.PropType("oneshot"), dbus.PropRemainAfterExit(true), stop,
		property("DefaultDependencies", false), property("IgnoreOnIsolate", true),
		property("CollectMode", "inactive-or-failed"), property("StandardErrorFileDescriptor", godbus.UnixFD(fd)),
	}, done)
	if err != nil {
		return fmt.Errorf("start %s: %w", unit, markNoAnswer(err))
	}
	select {
	case result := <-done:
		if result != "done" {
			return fmt.Errorf("start %s: the job ended as %q", unit, result)
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("start %s: %w", unit, ctx.Err())
	}
}

// CloseKept ends a KeepOpen, if there is one.
func CloseKept(ctx context.Context, unit string) error { return stopTransient(ctx, unit) }
