//go:build linux

// This file has systemd keep evidence of the stops and restarts that it is asked for (docs/adr/0188).

package systemd

import (
	"context"
	"encoding/hex"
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

// markerOf returns platform.Unit.Marker.
func (c *conn) markerOf(ctx context.Context, unit string) (string, error) {
	p, err := c.GetUnitPropertiesContext(ctx, markerName(unit))
	if err != nil {
		return "", fmt.Errorf("ask for its marker: %w", markNoAnswer(err))
	}
	if p["ActiveState"] != "active" || jobID(p["Job"]) != 0 {
		return "", nil
	}
	return properties(p).invocation(), nil
}

func (p properties) invocation() string {
	id, _ := p["InvocationID"].([]byte)
	return hex.EncodeToString(id)
}
