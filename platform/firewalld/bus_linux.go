package firewalld

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/godbus/dbus/v5"
)

const busName = "org.fedoraproject.FirewallD1"

// callLimit bounds the connection to the bus, and each call. Our choice: a permanent change takes less than a second.
const callLimit = 6 * time.Second

// Connect connects to firewalld, which it does not start. The connection ends with ctx, which the caller must cancel.
func Connect(ctx context.Context) (*Conn, error) {
	// The connection lives as long as its context, so a deadline cannot bound the attempt to connect. A timer cancels
	// the context instead, and is stopped as soon as the attempt is over.
	ctx, cancel := context.WithCancel(ctx)
	late := time.AfterFunc(callLimit, cancel)
	bus, err := dbus.ConnectSystemBus(dbus.WithContext(ctx))
	if !late.Stop() || ctx.Err() != nil {
		return nil, errors.New("ask firewalld: the system bus has not answered")
	}
	if err != nil {
		return nil, fmt.Errorf("%w: no system bus: %w", ErrNotRunning, err)
	}
	// callMethod calls a method of one of firewalld's objects, and stores the answer in out unless that is nil.
	callMethod := func(objectPath, method string, out any, args ...any) error {
		ctx, cancel := context.WithTimeout(ctx, callLimit)
		defer cancel()
		call := bus.Object(busName, dbus.ObjectPath(objectPath)).
			CallWithContext(ctx, busName+"."+method, dbus.FlagNoAutoStart, args...)
		err := call.Err
		switch {
		case isAbsent(err):
			return ErrNotRunning
		case errors.Is(err, context.DeadlineExceeded):
			return errors.New("firewalld did not answer in time")
		case err == nil && out != nil:
			err = call.Store(out)
		}
		if err != nil {
			return fmt.Errorf("ask firewalld (%s): %w", method, err)
		}
		return nil
	}
	return newConn(callMethod)
}

// isAbsent reports whether the bus has answered that nobody has firewalld's name.
func isAbsent(err error) bool {
	var e dbus.Error
	if !errors.As(err, &e) {
		return false
	}
	return e.Name == "org.freedesktop.DBus.Error.ServiceUnknown" ||
		e.Name == "org.freedesktop.DBus.Error.NameHasNoOwner"
}
