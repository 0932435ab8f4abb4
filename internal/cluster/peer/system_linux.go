package peer

import (
	"context"
	"syscall"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
)

func engineStatus(ctx context.Context, env platform.Env) (cluster.Status, error) {
	return localnode.Status(ctx, env)
}

// sharePort sets SO_REUSEADDR. There are too few privileged ports to leave them in TIME_WAIT, and a service that
// starts during a call may need the same port.
func sharePort(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) // Each TCP socket has it.
	})
}
