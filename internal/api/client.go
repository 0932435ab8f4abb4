package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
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

// Client calls the daemons of one node. It has one method for each route of their control
// sockets, and is safe for concurrent use.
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

// Ping returns nil if the main loop of a daemon answers.
func (c Client) Ping(ctx context.Context, d Daemon) error {
	_, err := get[struct{}](ctx, c, d, "/v1/ready")
	return err
}

// Dump returns the newest lines of a daemon's log, debug lines included, up to 1 MiB.
func (c Client) Dump(ctx context.Context, d Daemon) ([]byte, error) {
	return get[[]byte](ctx, c, d, "/v1/dump")
}

// Goroutines returns how many goroutines a daemon has.
func (c Client) Goroutines(ctx context.Context, d Daemon) (int, error) {
	return get[int](ctx, c, d, "/v1/goroutines")
}

// Metrics returns a daemon's metrics in the text format of Prometheus. Those of rgmanager include
// those of the other daemons.
func (c Client) Metrics(ctx context.Context, d Daemon) ([]byte, error) {
	return get[[]byte](ctx, c, d, "/v1/metrics")
}

// Log writes a line to a daemon's log.
func (c Client) Log(ctx context.Context, d Daemon, line LogLine) error {
	return send(ctx, c, d, "/v1/log", line)
}

// Reload makes a daemon read cluster.conf, as SIGHUP does. The error says why it refuses the file.
func (c Client) Reload(ctx context.Context, d Daemon) error {
	return send(ctx, c, d, "/v1/reload", nil)
}

// Refresh makes a daemon look for a new running configuration, and returns the version that it has then.
func (c Client) Refresh(ctx context.Context, d Daemon) (version int, err error) {
	return post[int](ctx, c, d, "/v1/refresh", nil)
}

// Events returns the events that q selects from the history of fenced or rgmanager, oldest first.
func (c Client) Events(ctx context.Context, d Daemon, q EventQuery) ([]Event, error) {
	query := url.Values{"kind": {string(q.Kind)}, "node": {q.Node}, "service": {q.Service}}
	return get[[]Event](ctx, c, d, "/v1/past?"+query.Encode())
}

// Raw returns an untyped client of one control socket. Only this package and tests, which also send
// what no method would, should need it.
func (c Client) Raw(d Daemon) *unixhttp.Client {
	return &unixhttp.Client{
		Dial:  func(ctx context.Context) (net.Conn, error) { return c.Dial(ctx, d) },
		Limit: c.Limit,
	}
}

// call makes one request. After an error it returns the zero value, never a part of an answer.
func call[T any](ctx context.Context, c Client, d Daemon, method, path string, in any) (T, error) {
	var out, zero T
	if err := c.Raw(d).Do(ctx, method, path, in, &out); err != nil {
		return zero, err
	}
	return out, nil
}

func get[T any](ctx context.Context, c Client, d Daemon, path string) (T, error) {
	return call[T](ctx, c, d, "GET", path, nil)
}

func post[T any](ctx context.Context, c Client, d Daemon, path string, in any) (T, error) {
	return call[T](ctx, c, d, "POST", path, in)
}

// send is post for a route whose answer has no content.
func send(ctx context.Context, c Client, d Daemon, path string, in any) error {
	return c.Raw(d).Do(ctx, "POST", path, in, nil)
}

// watch calls each with every object of a stream, until the daemon ends the stream, each returns
// an error, or ctx is done.
func watch[T any](ctx context.Context, c Client, d Daemon, method, path string, in any, each func(T) error) error {
	return c.Raw(d).Exchange(ctx, method, path, in, func(line []byte) error {
		var v T
		if err := json.Unmarshal(line, &v); err != nil {
			return fmt.Errorf("read the response from %s: %w", d, err)
		}
		return each(v)
	})
}
