package api

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
)

// Daemon is the name of a daemon that has a control socket.
type Daemon string

// The daemons of a node.
const (
	RGManager Daemon = "rgmanager"
	Fenced    Daemon = "fenced"
	Qdiskd    Daemon = "qdiskd"
	// Agents is "haobox agents", which runs programs for the daemons that have a sandbox.
	Agents Daemon = "agents"
	// Worker is ricci's worker. A call of this socket neither starts it nor keeps it running.
	Worker Daemon = "ricci"
	// NodeAPI is the socket at which ricci's worker serves the operations of package admin/nodeapi.
	NodeAPI Daemon = "node"
)

// SocketDir holds the control sockets.
const SocketDir = "/run/haobox"

// Socket returns the path of the daemon's control socket.
func (d Daemon) Socket() string { return SocketDir + "/" + string(d) + ".sock" }

// Client carries a [Call] to the daemons of one node. It is safe for concurrent use.
//
// The error of a call is a *NotRunningError if the daemon is not there, and a *unixhttp.Error if
// the daemon has answered with an error. After any other error, the request may or may not have
// been carried out.
type Client struct {
	// Dial connects to the control socket of a daemon.
	Dial func(ctx context.Context, d Daemon) (net.Conn, error)
	// Limit bounds a call, and the time until a stream begins. 0 means unixhttp.DefaultLimit.
	Limit time.Duration
}

// NewClient returns a client of the node that has this file system. It connects again for each call.
func NewClient(files platform.FS) Client {
	return Client{Dial: func(ctx context.Context, d Daemon) (net.Conn, error) {
		socket := files.Path(d.Socket())
		conn, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		for _, cause := range []error{fs.ErrNotExist, syscall.ECONNREFUSED} {
			if errors.Is(err, cause) {
				return nil, &NotRunningError{Daemon: d, Socket: socket, Err: cause}
			}
		}
		if errors.Is(err, fs.ErrPermission) {
			return nil, fmt.Errorf("only root may ask %s: %w", d, syscall.EACCES)
		}
		return conn, err
	}}
}

// WithLimit returns a copy of the client that has another Limit.
func (c Client) WithLimit(limit time.Duration) Client {
	c.Limit = limit
	return c
}

// NotRunningError says that nothing listens on a daemon's control socket.
type NotRunningError struct {
	Daemon Daemon
	Socket string
	// Err is fs.ErrNotExist or syscall.ECONNREFUSED.
	Err error
}

func (e *NotRunningError) Error() string {
	return fmt.Sprintf("%s is not running on this node: nothing is listening on %s (start it: "+
		"haobox node start)", e.Daemon, e.Socket)
}

func (e *NotRunningError) Unwrap() error { return e.Err }

// IsNotRunning reports whether a call has failed because its daemon is not running.
func IsNotRunning(err error) bool { return errors.As(err, new(*NotRunningError)) }

// Raw returns an untyped client of one control socket. Only this package and tests, which also send
// what no call would, should need it.
func (c Client) Raw(d Daemon) *unixhttp.Client {
	return &unixhttp.Client{
		Dial:  func(ctx context.Context) (net.Conn, error) { return c.Dial(ctx, d) },
		Limit: c.Limit,
	}
}
