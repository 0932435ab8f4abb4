// This file opens stream sockets between a virtual machine and its host:
// AF_VSOCK, see vsock(7). An address is a context id (1 the same machine,
// 2 the host, others the guests of the host) and a port of 32 bits. The
// sockets are those of github.com/mdlayher/vsock; this package makes their
// errors say what can be done.

package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"

	"github.com/mdlayher/vsock"
)

// The context ids that have a name.
const (
	VSockAny   = 1<<32 - 1
	VSockLocal = vsock.Local
	VSockHost  = vsock.Host
)

// The reasons why there is no connection. The texts say what can be done.
var (
	// ErrNoVSock means that the kernel has no AF_VSOCK.
	ErrNoVSock = errors.New("this kernel has no vsock: run 'modprobe vsock'")
	// ErrVSockNoTransport means that nothing carries vsock to that context id.
	ErrVSockNoTransport = errors.New("no vsock transport for that context id: load vsock_loopback for 1, " +
		"vmw_vsock_virtio_transport in a guest that has a vsock device, vhost_vsock on its host")
	// ErrVSockNoAnswer means that the connect timed out in the kernel, after two seconds.
	ErrVSockNoAnswer = errors.New(
		"no answer from that context id: there is no such machine, or, for 1, vsock_loopback is not loaded")
	// ErrVSockNoListener means that the other side has no listener at that port.
	ErrVSockNoListener = errors.New("nothing is listening on that port")
)

// DialVSock connects to a port of the machine with the context id cid.
func DialVSock(ctx context.Context, cid, port uint32) (net.Conn, error) {
	c, err := vsock.DialContext(ctx, cid, port, nil)
	if err != nil {
		if ctx.Err() != nil {
			return nil, fmt.Errorf("connect to vsock %d:%d: %w", cid, port, ctx.Err())
		}
		return nil, fmt.Errorf("connect to vsock %d:%d: %w", cid, port, explain(err))
	}
	return c, nil
}

// ListenVSock waits for connections to a port, from the host, from guests and from
// this machine. Port 0 is any free one; Addr of the listener tells.
func ListenVSock(port uint32) (net.Listener, error) {
	l, err := vsock.ListenContextID(VSockAny, port, nil)
	if err != nil {
		return nil, fmt.Errorf("listen on vsock port %d: %w", port, explain(err))
	}
	return l, nil
}

// VSockPort returns the port of a listener of this package.
func VSockPort(l net.Listener) (port uint32, ok bool) {
	a, ok := l.Addr().(*vsock.Addr)
	if !ok {
		return 0, false
	}
	return a.Port, true
}

// explain puts what can be done in front of an errno.
func explain(err error) error {
	why := error(nil)
	switch {
	case errors.Is(err, syscall.EAFNOSUPPORT):
		why = ErrNoVSock
	case errors.Is(err, syscall.ENODEV), errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		why = ErrVSockNoTransport
	case errors.Is(err, syscall.ETIMEDOUT):
		why = ErrVSockNoAnswer
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.ECONNREFUSED):
		// virtio answers a connect to a free port with a reset.
		why = ErrVSockNoListener
	default:
		return err
	}
	return fmt.Errorf("%w (%w)", why, err)
}
