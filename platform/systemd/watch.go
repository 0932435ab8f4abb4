//go:build linux

package systemd

import (
	"context"
	"errors"
	"fmt"

	"github.com/coreos/go-systemd/v22/dbus"
)

// watchQueue is how many changes may wait. Our choice: a boot changes hundreds of
// units at once; what is lost is told.
const watchQueue = 1024

// Watch calls changed with the name of each unit that is no longer "active", with its
// aliases and the units that it is a part of. It calls it with "" when changes may
// have been missed, also at the beginning. It returns when ctx is done or the bus is gone.
func Watch(ctx context.Context, changed func(unit string)) error {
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
	changed("")
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-lost:
			changed("")
		case u, ok := <-updates:
			if !ok || u == nil {
				return errors.New("watch units: the connection to systemd is gone")
			}
			state, _ := u.Changed["ActiveState"].Value().(string)
			if state != "" && state != "active" {
				changed(u.UnitName)
			}
			// An inactive unit may be unloaded, and a question would load it again.
			if state == "deactivating" || state == "failed" {
				p, _ := c.GetUnitPropertiesContext(ctx, u.UnitName) // else the next check finds it
				for _, name := range properties(p).units("Names", "PartOf", "BindsTo") {
					if name != u.UnitName {
						changed(name)
					}
				}
			}
		}
	}
}
