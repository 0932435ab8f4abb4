// This file is the side of the node API that calls other nodes. Each call has a TLS connection of its own.

package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// A server sends a heartbeat during a call, and a client gives up when it has missed maxMissed in a row. The client
// counts ticks, so a pause of its own process does not count. Our choice: together they are twice the
// default token timeout.
const (
	heartbeatInterval = 2 * time.Second
	maxMissed         = 10
)

// ErrSilent means that a node has stopped answering in the middle of a call.
var ErrSilent = errors.New(`it has stopped answering, so the outcome is unknown; see "haobox status"`)

// Client calls the nodes of this node's cluster. Only root can use it. It is safe for concurrent use.
//
// Its errors do not name the node. They wrap rpc.ErrUnreachable if nothing was sent, and may then also wrap
// localnode.ErrNoSecret or ErrOtherSecret.
type Client struct {
	Env platform.Env
	// Conf lists the nodes. Usually it is the running configuration.
	Conf *config.Config
	// Local gets the calls to this node itself. If it is nil, they take the same way as all others.
	Local rpc.Endpoint
	// FirstContact makes the calls without the cluster's secret, which is enough only for OfferKey and FetchKey.
	FirstContact bool

	// Status is the view of the cluster engine, such as corosync, which has the nodes' addresses. If it is nil, the
	// client asks for it.
	Status *cluster.Status
}

// Node returns the endpoint of a node. The cluster need not be running there, or here. A name that Conf does not list,
// such as that of a removed node, is taken for a host name.
func (c Client) Node(name string) rpc.Endpoint { return node{c, name} }

// Others returns the names of all nodes of Conf except this one.
func (c Client) Others(ctx context.Context) (names []string) {
	own, _ := localnode.LocalName(ctx, c.Env, c.Conf) // Without a name of its own, all nodes are others.
	for _, n := range c.Conf.Nodes {
		if n.Name != own {
			names = append(names, n.Name)
		}
	}
	return names
}

// node is the endpoint of one node.
type node struct {
	Client
	name string
}

// Call implements rpc.Endpoint.
func (n node) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	r.Cluster = n.Conf.Name
	r.Node, _ = localnode.LocalName(ctx, n.Env, n.Conf) // A node that was removed has no name.
	if n.Local != nil && n.name == r.Node {
		return n.Local.Call(ctx, r, progress)
	}
	conn, err := n.connect(ctx, r.Node)
	if err != nil {
		return rpc.Reply{}, rpc.Unreachable(err)
	}
	return callWhileAlive(ctx, conn, r, progress)
}

// callWhileAlive makes a call on conn, and closes that. It gives up when the heartbeats end.
func callWhileAlive(ctx context.Context, conn net.Conn, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	defer conn.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var missed atomic.Int32
	stopCounting := eachHeartbeat(func() {
		if missed.Add(1) > maxMissed {
			cancel(ErrSilent)
		}
	})
	defer stopCounting()
	reply, err := Over(conn).Call(ctx, r, func(line string) {
		missed.Store(0)
		if line != "" { // A heartbeat is an empty line of progress.
			progress(line)
		}
	})
	if err != nil && errors.Is(context.Cause(ctx), ErrSilent) {
		err = ErrSilent
	}
	return reply, err
}

// eachHeartbeat calls f at each heartbeatInterval, until stop has returned. stop must be called exactly once. It
// waits for a running call of f, because the goroutine hands it a value only between two calls.
func eachHeartbeat(f func()) (stop func()) {
	stopped := make(chan struct{})
	go func() {
		for {
			select {
			case <-time.After(heartbeatInterval):
				f()
			case stopped <- struct{}{}:
				return
			}
		}
	}()
	return func() { <-stopped }
}

// Result is what one node has answered. Err does not name the node.
type Result[Out any] struct {
	Node string
	Out  Out
	Err  error
}

// CallAll calls an operation on some nodes at the same time, and returns a result for each, in their order.
func CallAll[In, Out any](
	ctx context.Context, c Client, nodes []string, op rpc.Operation[In, Out], in In,
) []Result[Out] {
	c.Status = c.addressBook(ctx) // Ask the engine for the nodes' addresses once, and not for each call.
	return each(nodes, func(name string) (Out, error) { return op.Call(ctx, c.Node(name), in) })
}

// CallMembers is like CallAll, but a node that is not a member together with this one gets cluster.ErrNotMember at
// once. So do all nodes if the cluster is not running here.
func CallMembers[In, Out any](
	ctx context.Context, c Client, nodes []string, op rpc.Operation[In, Out], in In,
) []Result[Out] {
	if len(nodes) == 0 {
		return nil
	}
	status, statusErr := engineStatus(ctx, c.Env) // A failure becomes the result of each node below.
	c.Status = &status
	members := status.Members()
	joined := slices.Contains(members, status.Local)
	return each(nodes, func(name string) (out Out, _ error) {
		if statusErr != nil && !errors.Is(statusErr, cluster.ErrNotRunning) {
			return out, rpc.Unreachable(fmt.Errorf("list the members: %w", statusErr))
		}
		n := c.Conf.Node(name)
		together := joined && n != nil && slices.Contains(members, cluster.NodeID(n.ID))
		if !together {
			return out, rpc.Unreachable(cluster.ErrNotMember)
		}
		return op.Call(ctx, c.Node(name), in)
	})
}

// each runs call for all nodes at the same time, and returns the results in their order.
func each[Out any](nodes []string, call func(name string) (Out, error)) []Result[Out] {
	results := make([]Result[Out], len(nodes))
	var all sync.WaitGroup
	for i, name := range nodes {
		all.Go(func() {
			out, err := call(name)
			results[i] = Result[Out]{Node: name, Out: out, Err: err}
		})
	}
	all.Wait()
	return results
}
