//go:build linux

// This file opens ricci's TCP port. Normally systemd holds the port (socket activation), and starts ricci at the first
// connection. ricci can then exit when it is idle. If ricci has to open a port itself, it never exits for idleness.

package riccihost

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/activation"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/util/idle"
	"github.com/haobox/haobox/platform/transport"
)

// idlePeriod is how long a process that systemd can start again waits for more work. It exits after one to two of
// these. Our choice: longer than the pauses of luci and modclusterd between two questions.
const idlePeriod = 10 * time.Second

// activated returns the sockets that systemd holds for this process.
func activated() (held []net.Listener, err error) {
	all, err := activation.Listeners()
	if err != nil {
		return nil, fmt.Errorf("take the sockets from systemd: %w", err)
	}
	for _, l := range all {
		if socket, ok := l.(idle.Socket); ok {
			held = append(held, idle.Listener(socket))
		}
	}
	return held, nil
}

// whenIdle calls exit when the process has nothing to do. systemd must hold all of its sockets.
func whenIdle(ctx context.Context, exit func()) {
	if idle.Wait(ctx, idlePeriod) == nil {
		exit()
	}
}

// openPort returns the TCP sockets of haobox-ricci.socket, or opens one. o.Port is 0 unless the option -p sets it.
func openPort(ctx context.Context, o Options) (*transport.Listener, error) {
	held, err := activated()
	if err != nil {
		return nil, err
	}
	held = slices.DeleteFunc(held, func(l net.Listener) bool { return portOf(l) == 0 })
	if len(held) == 0 || o.Port != 0 {
		// This hold is never released, so the process never exits for idleness. systemd may not hold the port, and no
		// connection would start the process again.
		idle.Hold()
	}
	return useSockets(ctx, o, held)
}

// portOf returns the port of a listener, or 0 for anything but TCP.
func portOf(l net.Listener) uint32 {
	if a, ok := l.Addr().(*net.TCPAddr); ok {
		return uint32(a.Port)
	}
	return 0
}

// useSockets returns one listener for the sockets that systemd holds, which must all be TCP. It opens another one if
// none has the wanted port. The held sockets stay open whatever -p and --listen say, so that nobody else takes the
// port, but a client at another port or address is sent away.
func useSockets(ctx context.Context, o Options, held []net.Listener) (*transport.Listener, error) {
	at := transport.Endpoint{Scheme: transport.TCP, Host: o.Address, Port: cmp.Or(o.Port, ricci.Port)}
	if len(held) == 0 {
		return transport.Listen(ctx, at, nil)
	}
	var allowedIPs []net.IP
	if o.Address != "" {
		var err error
		if allowedIPs, err = net.DefaultResolver.LookupIP(ctx, "ip", o.Address); err != nil {
			return nil, fmt.Errorf("--listen: %w", err)
		}
	}
	at.Port = cmp.Or(o.Port, portOf(held[0]))
	if !slices.ContainsFunc(held, func(l net.Listener) bool { return portOf(l) == at.Port }) {
		own, err := transport.Listen(ctx, at, nil)
		if err != nil {
			return nil, err
		}
		held = append(held, own)
	}
	s := &sockets{Listener: held[0], all: held, next: make(chan accepted), closed: make(chan struct{})}
	wanted := func(local *net.TCPAddr) bool {
		if o.Port != 0 && uint32(local.Port) != o.Port {
			return false
		}
		covers := func(ip net.IP) bool { return ip.IsUnspecified() || ip.Equal(local.IP) }
		return allowedIPs == nil || slices.ContainsFunc(allowedIPs, covers)
	}
	for _, l := range held {
		go s.accept(l, wanted)
	}
	return &transport.Listener{Listener: s, Endpoint: at}, nil
}

// sockets makes one listener of several.
type sockets struct {
	net.Listener // the first, for Addr
	all          []net.Listener
	next         chan accepted
	closed       chan struct{}
	closing      sync.Once
}

type accepted struct {
	conn net.Conn
	err  error
}

// accept passes the wanted connections of l on to Accept, and closes the others. It passes errors on too, so the
// caller of Accept sets the pace of retries. It returns after Close.
func (s *sockets) accept(l net.Listener, wanted func(local *net.TCPAddr) bool) {
	for {
		conn, err := l.Accept()
		if err == nil && !wanted(conn.LocalAddr().(*net.TCPAddr)) {
			conn.Close()
			continue
		}
		select {
		case s.next <- accepted{conn, err}:
		case <-s.closed:
			if err == nil {
				conn.Close()
			}
			return
		}
	}
}

func (s *sockets) Accept() (net.Conn, error) {
	select {
	case a := <-s.next:
		return a.conn, a.err
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s *sockets) Close() (err error) {
	s.closing.Do(func() {
		close(s.closed)
		for _, l := range s.all {
			if closeErr := l.Close(); closeErr != nil {
				err = closeErr
			}
		}
	})
	return err
}
