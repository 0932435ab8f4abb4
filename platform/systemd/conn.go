//go:build linux

package systemd

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/haobox/haobox/platform"
)

// busName is systemd's name on the bus, and the prefix of its interfaces and errors.
const busName = "org.freedesktop.systemd1"

// managerPath is the object of systemd itself.
const managerPath = "/org/freedesktop/systemd1"

// conn is a connection to systemd for jobs and signals. manager is for the calls that dbus.Conn lacks.
type conn struct {
	*dbus.Conn
	manager godbus.BusObject
	// closed is closed with the connection.
	closed <-chan struct{}
}

// connect opens a connection that ends with ctx.
func connect(ctx context.Context) (*conn, error) { return connectWith(ctx, dial) }

// dialer is a way to reach systemd.
type dialer func(context.Context) (*godbus.Conn, error)

// connectWith is connect by a given way.
func connectWith(ctx context.Context, dialBus dialer) (*conn, error) {
	c := &conn{}
	var err error
	// NewConnection dials twice, first for calls and then for signals. manager and closed belong to the first.
	c.Conn, err = dbus.NewConnection(func() (*godbus.Conn, error) {
		bus, err := dialBus(ctx)
		if err == nil && c.manager == nil {
			c.manager, c.closed = bus.Object(busName, managerPath), bus.Context().Done()
		}
		return bus, err
	})
	if err != nil {
		return nil, fmt.Errorf("connect to systemd: %w", platform.NoAnswer(err))
	}
	return c, nil
}

// dial connects to the system bus. Without one, root uses systemd's own socket, as
// systemctl does: a stop must not need a daemon that may be gone.
func dial(ctx context.Context) (*godbus.Conn, error) {
	bus, err := godbus.ConnectSystemBus(godbus.WithContext(ctx), godbus.WithAuth(ownUser()))
	if err == nil {
		return bus, nil
	}
	bus, privateErr := dialPrivate(ctx)
	if privateErr != nil {
		return nil, err // The error of the usual way says more.
	}
	return bus, nil
}

// dialPrivate connects to systemd's own socket.
func dialPrivate(ctx context.Context) (*godbus.Conn, error) {
	bus, err := godbus.Dial("unix:path=/run/systemd/private", godbus.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	err = bus.Auth([]godbus.Auth{ownUser()})
	if err == nil {
		err = awaitAttention(ctx, bus)
	}
	if err != nil {
		bus.Close()
		return nil, err
	}
	return bus, nil
}

// firstPingPause is how long awaitAttention waits for its first answer. Our choice: an idle systemd needs less.
const firstPingPause = 5 * time.Millisecond

// awaitAttention pings systemd until it answers. If systemd reads a message together with the end of the login, it
// overlooks that message until another one arrives. The pause doubles, so a systemd that hangs gets only a few.
func awaitAttention(ctx context.Context, bus *godbus.Conn) error {
	for pause := firstPingPause; ; pause *= 2 {
		ping := bus.Object(busName, managerPath).GoWithContext(ctx, "org.freedesktop.DBus.Peer.Ping", 0, nil)
		select {
		case <-ping.Done: // That includes the end of ctx.
			return ping.Err
		case <-time.After(pause):
		}
	}
}

// ownUser authenticates as the user of this process.
func ownUser() godbus.Auth { return godbus.AuthExternal(strconv.Itoa(os.Getuid())) }
