//go:build linux

package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/coreos/go-systemd/v22/dbus"
)

// watchQueue is how many changes may wait. Our choice: a boot changes hundreds of units at once. If the queue
// overflows, subscribe reports that changes were missed.
const watchQueue = 1024

// Watch calls changed with the name of each unit that is no longer "active" or has no process left. For one that is
// stopping or has failed, it also reports its aliases, and the units that it is a part of or bound to. It calls
// changed with "" at the beginning, and whenever changes may have been missed. It returns when ctx is done or the bus
// is gone.
func Watch(ctx context.Context, changed func(unit string)) error {
	return subscribe(ctx, func() { changed("") }, func(c *conn, u *dbus.PropertiesUpdate) {
		state, _ := u.Changed["ActiveState"].Value().(string)
		isDown := state != "" && state != "active"
		if isDown || u.Changed["SubState"].Value() == "exited" {
			changed(u.UnitName)
		}
		// systemd is not asked about an "inactive" unit: that may have been unloaded, and a question would load it
		// again.
		if state == "deactivating" || state == "failed" {
			// After an error there are no names. The caller's next regular check of those units then finds the change.
			p, _ := c.GetUnitPropertiesContext(ctx, u.UnitName)
			for _, name := range properties(p).units("Names", "PartOf", "BindsTo") {
				if name != u.UnitName {
					changed(name)
				}
			}
		}
	})
}

// subscribe passes on the changes of units. It calls missed at the beginning, and when some have been lost.
func subscribe(ctx context.Context, missed func(), changed func(*conn, *dbus.PropertiesUpdate)) error {
	c, err := connect(ctx)
	if err != nil {
		return fmt.Errorf("watch units: %w", err)
	}
	defer c.Close()
	updates := make(chan *dbus.PropertiesUpdate, watchQueue)
	lost := make(chan error, 1)
	c.SetPropertiesSubscriber(updates, lost)
	if err := c.Subscribe(); err != nil {
		return fmt.Errorf("watch units: %w", err)
	}
	missed()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-lost:
			missed()
		case <-c.closed:
			return cmp.Or(ctx.Err(), errors.New("watch units: the connection to systemd is gone"))
		case u := <-updates:
			changed(c, u)
		}
	}
}
