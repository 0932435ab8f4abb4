//go:build linux

// This file has systemd keep evidence of the stops and restarts that it is asked for. A unit's own state does not
// show whether an administrator has stopped it or its process has ended.

package systemd

import (
	"context"
	"fmt"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
)

func markerName(unit string) string { return sliceName("mark", unit) }

// Mark starts the marker of a unit, which is an empty slice with PartOf= for it. A job that stops or restarts the unit
// does the same to the marker, but the end of a process does not.
func (Manager) Mark(ctx context.Context, unit string) error {
	start := func(c *dbus.Conn, ctx context.Context, name, mode string, done chan<- string) (int, error) {
		id, err := c.StartTransientUnitContext(ctx, name, mode, []dbus.Property{
			dbus.PropDescription("Marker for requested stops of " + unit),
			{Name: "PartOf", Value: godbus.MakeVariant([]string{unit})},
		}, done)
		if isSystemdError(err, "UnitExists") {
			return c.StartUnitContext(ctx, name, mode, done)
		}
		return id, err
	}
	return job(ctx, "start", markerName(unit), "replace", start)
}

// markerOf returns the invocation ID of the marker of a unit, which changes with each requested restart. It returns ""
// if the marker is missing, stopped or about to stop, as after a requested stop.
func (q queries) markerOf(ctx context.Context, unit string) (string, error) {
	marker := markerName(unit)
	states, runs, err := q.listWithRuns(ctx, []string{marker}, marker)
	if err != nil {
		return "", fmt.Errorf("ask for its marker: %w", err)
	}
	if !states[marker].steady() {
		return "", nil
	}
	return runs[0], nil // runs has the invocation ID of each unit that was asked for.
}
