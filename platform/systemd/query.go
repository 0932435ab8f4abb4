//go:build linux

package systemd

import (
	"context"
	"encoding/hex"
	"fmt"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/haobox/haobox/platform"
)

// The methods that read one property, and all of them.
const (
	getProperty   = "org.freedesktop.DBus.Properties.Get"
	getProperties = "org.freedesktop.DBus.Properties.GetAll"
)

// queries is a connection that only asks. Unlike a conn, it needs no second socket for signals.
type queries struct{ *godbus.Conn }

// openQueries opens a connection that ends with ctx.
func openQueries(ctx context.Context) (queries, error) {
	bus, err := dial(ctx)
	if err != nil {
		return queries{}, fmt.Errorf("connect to systemd: %w", platform.NoAnswer(err))
	}
	return queries{bus}, nil
}

// unit returns the object of a unit. A call to it makes systemd load the unit.
func (q queries) unit(name string) godbus.BusObject {
	return q.Object(busName, godbus.ObjectPath(managerPath+"/unit/"+dbus.PathBusEscape(name)))
}

// managerProperty returns a property of systemd itself.
func managerProperty[T any](ctx context.Context, q queries, name string) (value T, err error) {
	err = q.Object(busName, managerPath).CallWithContext(ctx, getProperty, 0, busName+".Manager", name).Store(&value)
	return value, markNoAnswer(err)
}

// allProperties returns the several hundred properties of a unit, as they were at one moment.
func (q queries) allProperties(ctx context.Context, name string) (properties, error) {
	var all map[string]godbus.Variant
	const allInterfaces = ""
	err := q.unit(name).CallWithContext(ctx, getProperties, 0, allInterfaces).Store(&all)
	p := make(properties, len(all))
	for key, v := range all {
		p[key] = v.Value()
	}
	return p, markNoAnswer(err)
}

// unitState has the fields of platform.Unit that systemd's list of units shows.
type unitState struct {
	load, active, sub string
	job               bool // A start, a stop or another job is queued or running.
}

func stateOf(u *platform.Unit) unitState { return unitState{u.Load, u.Active, u.Sub, u.Job} }

// steady reports whether the unit is active, and is not about to stop.
func (s unitState) steady() bool { return s.active == "active" && !s.job }

// listWithRuns asks two things in one round trip. states has the loaded units whose names match patterns. runs has the
// invocation ID of each of units, in their order: it identifies the present or last run, and is "" if there was none.
func (q queries) listWithRuns(
	ctx context.Context, patterns []string, units ...string,
) (states map[string]unitState, runs []string, err error) {
	manager := q.Object(busName, managerPath)
	anyState := []string{}
	// Given no flags (0) and no channel (nil), GoWithContext sends the call and makes a channel for its answer.
	list := manager.GoWithContext(ctx, busName+".Manager.ListUnitsByPatterns", 0, nil, anyState, patterns)
	var calls []*godbus.Call
	for _, name := range units {
		calls = append(calls, q.unit(name).GoWithContext(ctx, getProperty, 0, nil, busName+".Unit", "InvocationID"))
	}
	var rows []dbus.UnitStatus
	err = (<-list.Done).Store(&rows)
	if err != nil {
		return nil, nil, markNoAnswer(err)
	}
	states = make(map[string]unitState, len(rows))
	for _, row := range rows {
		states[row.Name] = unitState{row.LoadState, row.ActiveState, row.SubState, row.JobId != 0}
	}
	for _, call := range calls {
		var id godbus.Variant
		err = (<-call.Done).Store(&id)
		if err != nil {
			return nil, nil, markNoAnswer(err)
		}
		runs = append(runs, invocationID(id.Value()))
	}
	return states, runs, nil
}

// invocationID returns the property InvocationID in hex, or "" if it is missing or empty.
func invocationID(property any) string {
	id, _ := property.([]byte)
	return hex.EncodeToString(id)
}
