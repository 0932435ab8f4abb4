package peer

import (
	"context"
	"syscall"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
)

// engineStatus asks the cluster engine of this node for its members and its quorum. It is a function of its own
// because package localnode can do that only on Linux.
func engineStatus(ctx context.Context, env platform.Env) (cluster.Status, error) {
	return localnode.Status(ctx, env)
}

// sharePort is the Control function of a net.Dialer that connects from a privileged port. It sets SO_REUSEADDR: there
// are too few such ports to leave them in TIME_WAIT, and a service that starts during a call may need the same port.
func sharePort(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		// Every TCP socket has this option, so the call does not fail.
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	})
}
