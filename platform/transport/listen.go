package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform/iucv"
)

// Listener accepts connections at an endpoint.
type Listener struct {
	net.Listener
	// Endpoint is where it listens. If the system has chosen the port, Endpoint has that port.
	Endpoint Endpoint
	// base is the TCP or unix listener below any TLS, whose socket Backlog needs. It is nil for other transports.
	base net.Listener
}

// Listen waits for connections at e. config is the certificate for a TLS
// endpoint, from ServerTLS.Config; others do not use it. The handshake happens
// in the first read or write of a connection, so a deadline bounds it. A unix
// socket is accessible for its owner only (mode 0600), replaces one that
// no longer has a listener, and is removed by Close.
func Listen(ctx context.Context, e Endpoint, config *tls.Config) (*Listener, error) {
	out := &Listener{Endpoint: e}
	var err error
	switch e.Scheme {
	case TCP, TLS:
		if e.Scheme == TLS && config == nil {
			return nil, fmt.Errorf("listen on %s: no certificate", e)
		}
		out.Listener, err = new(net.ListenConfig).Listen(ctx, e.network(), e.address())
		if err != nil {
			return nil, err
		}
		if a, ok := out.Addr().(*net.TCPAddr); ok {
			out.Endpoint.Port = uint32(a.Port)
		}
		out.base = out.Listener
		if e.Scheme == TLS {
			out.Listener = tls.NewListener(out.Listener, config)
		}
	case IUCV: // IUCV connects the guests of one z/VM system.
		out.Listener, err = iucv.Listen(e.Program)
	case VSock:
		out.Listener, err = ListenVSock(e.Port)
		if err == nil {
			out.Endpoint.Port, _ = VSockPort(out.Listener) // It fails only for a listener of another kind.
		}
	case Unix:
		out.Listener, err = listenUnix(ctx, e.Host)
		out.base = out.Listener
	default:
		err = fmt.Errorf("listen on %q: %w", e.String(), ErrEndpoint)
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// staleLimit bounds the question whether anybody listens at a unix socket; on
// one machine the answer is there at once, unless its queue is full.
const staleLimit = time.Second

// listenUnix listens at path with mode 0600.
func listenUnix(ctx context.Context, path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil && info.Mode().Type() == os.ModeSocket {
		if err := removeStale(ctx, path); err != nil {
			return nil, err
		}
	}
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		// Linux gives the file the mode of the socket, so there is no moment
		// at which others could connect. Elsewhere this may fail; there the
		// Chmod below does it.
		return c.Control(func(fd uintptr) { _ = syscall.Fchmod(int(fd), 0o600) })
	}}
	l, err := config.Listen(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	// A name that begins with "@" is in the abstract namespace of Linux, and has no file.
	if err := os.Chmod(path, 0o600); err != nil && path[0] != '@' {
		l.Close()
		return nil, err
	}
	return l, nil
}

// removeStale removes a socket that has no listener.
func removeStale(ctx context.Context, path string) error {
	ctx, cancel := context.WithTimeout(ctx, staleLimit)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err == nil {
		conn.Close()
		return fmt.Errorf("listen on unix socket %s: %w: another process is listening there", path, syscall.EADDRINUSE)
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return os.Remove(path)
	}
	return err
}
