package nodeapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// pingLimit is how long the worker gets to start and to answer a ping. Our choice.
const pingLimit = 10 * time.Second

// Operations returns the table for a client that needs only names, types and permissions. Its handlers must not run.
func Operations() rpc.Table { return Table(clusterops.Local{Node: new(configapply.Node)}) }

// Local is the rpc.Endpoint of the node on which a command runs. It passes a request to the worker, the root process
// of ricci, so that the operation outlives the command. Where no worker answers, as on a machine without systemd, the
// same handlers run in the command's own process. So do those that only read, because the status must be available
// whatever else is broken.
type Local struct{ Node clusterops.Local }

// Call implements rpc.Endpoint.
func (l Local) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	table := Table(l.Node)
	if row, err := table.Find(r.Operation); err == nil && row.ReadOnly {
		return table.Call(ctx, r, progress)
	}
	worker := rpc.Dialer(func(ctx context.Context) (net.Conn, error) {
		return api.NewClient(l.Node.Env.FS).Dial(ctx, api.NodeAPI)
	})
	if workerHangs(ctx, worker) {
		progress(fmt.Sprintf("warning: ricci's worker has not answered in %v, so this command does the work itself "+
			`and must keep running; see "systemctl status haobox-ricci-worker"`, phrase.Duration(pingLimit)))
		return table.Call(ctx, r, progress)
	}
	reply, err := worker.Call(ctx, r, progress)
	// ErrUnreachable means that the request was never sent, so it cannot be carried out twice.
	if errors.Is(err, rpc.ErrUnreachable) && api.IsNotRunning(err) {
		return table.Call(ctx, r, progress)
	}
	return reply, err
}

// workerHangs reports whether a ping of the worker times out, because it hangs or fails to start. This must be known
// before the request is sent: the socket accepts connections even then, and the worker could carry the request out at
// any later time. A ping that fails at once is no hang, and the real call reports that error.
func workerHangs(ctx context.Context, worker rpc.Endpoint) bool {
	limited, cancel := platform.WithLimit(ctx, pingLimit)
	defer cancel()
	_, err := peer.Ping.Call(limited, worker, rpc.None{})
	return err != nil && limited.Err() != nil && ctx.Err() == nil
}
