// This file sends signals to the system's D-Bus.

package systemd

import (
	"context"
	"fmt"
	"time"

	"github.com/godbus/dbus/v5"
)

// signalLimit bounds connecting to the bus and sending one signal. Our choice.
const signalLimit = 2 * time.Second

// EmitSignal sends a signal on the system bus. object is the path of the sender, and member the name of the signal
// with its interface, such as "com.redhat.cluster.fence.FenceNode". It fails on a machine without a bus.
func EmitSignal(ctx context.Context, object, member string, args ...any) error {
	ctx, cancel := context.WithTimeout(ctx, signalLimit)
	defer cancel()
	conn, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if err != nil {
		return fmt.Errorf("connect to the system bus: %w", err)
	}
	defer conn.Close()
	if err := conn.Emit(dbus.ObjectPath(object), member, args...); err != nil {
		return fmt.Errorf("send the signal %s: %w", member, err)
	}
	return nil
}
