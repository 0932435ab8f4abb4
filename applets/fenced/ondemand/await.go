//go:build linux

package ondemand

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// errNodeOff is no failure. AwaitOff uses it to end the stream of node states when the node is off.
var errNodeOff = errors.New("off")

// AwaitOff waits until fenced says that a node is off, or that it was off since the wait began and is back already.
// A node that is still a member has failed only in the eyes of the caller so far, so the wait goes on.
// Any error means that the node is not known to be off.
func AwaitOff(ctx context.Context, env platform.Env, node cluster.NodeID, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// LastOffRing is the number of the corosync membership in which the node was last known to be off. If it grows
	// beyond its first value, the node has been fenced during the wait, even if the stream has not shown it as off.
	first := true
	var offBefore uint64
	err := followNodes(ctx, env, func(n api.FenceNode) error {
		if n.ID != node || n.Ring == 0 { // With ring 0, fenced does not know the state of the nodes yet.
			return nil
		}
		if first {
			first, offBefore = false, n.LastOffRing
		}
		switch {
		case n.State == api.NodeOff, n.LastOffRing > offBefore:
			return errNodeOff
		case n.State == api.NodeLeft:
			return errors.New("it left the fence domain before it failed: it will not be fenced")
		}
		return nil
	})
	switch {
	case errors.Is(err, errNodeOff):
		return nil
	case err == nil:
		err = errors.New("fenced exited")
	case ctx.Err() != nil:
		err = fmt.Errorf("it is not known to be off after %v", phrase.Duration(limit))
	}
	return fmt.Errorf("wait for the fencing of node %d: %w", node, err)
}

// followNodes calls visit with the state of each node and then with each change, until visit returns an error.
func followNodes(ctx context.Context, env platform.Env, visit func(api.FenceNode) error) error {
	return api.WatchFenceNodes.Watch(ctx, api.NewClient(env.FS), visit)
}
