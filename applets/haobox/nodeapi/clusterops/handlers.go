// This file has what the operations of the node API have in common.

package clusterops

import (
	"cmp"
	"context"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
)

// ReadLimit bounds an operation that only asks the daemons. Our choice: several of them may fail to answer.
const ReadLimit = 2 * time.Minute

// Handlers carries out the operations of this package on a node.
type Handlers struct{ Node Local }

// ChangeOptions is a part of each input that changes cluster.conf.
type ChangeOptions struct {
	// Check changes nothing, and only finds out what would change.
	Check bool `json:"check,omitempty"`
	// Force goes on although the preflight finds a problem, and does not roll back.
	Force bool `json:"force,omitempty"`
	// Reason describes the change in the history. The command line sends its own words.
	Reason string `json:"reason,omitempty"`
}

// Options returns the options of a change that is made for the call of ctx.
func (o ChangeOptions) Options(ctx context.Context) api.ApplyOptions {
	return api.ApplyOptions{
		Check: o.Check, Force: o.Force, By: rpc.OriginOf(ctx).User, Reason: cmp.Or(o.Reason, "the API"),
		Progress: func(line string) { rpc.Progress(ctx, line) },
	}
}

// Waiting is a part of each input whose operation waits for services.
type Waiting struct {
	// WaitSeconds bounds each wait for a service. The default is a few minutes plus the grace periods of the health
	// checks.
	WaitSeconds *float64 `json:"wait_seconds,omitempty"`
}

// Limit returns the time that the input names, or else preset plus the grace periods of the health checks.
func (w Waiting) Limit(ctx context.Context, node Local, preset time.Duration) time.Duration {
	if w.WaitSeconds != nil {
		seconds := min(max(*w.WaitSeconds, 0), rpc.WaitLimit.Seconds())
		return time.Duration(seconds * float64(time.Second))
	}
	if doc, err := node.Config(ctx); err == nil { // The handler itself reports a machine without a cluster.
		preset += config.Decode(doc).Outline().GraceAllowance()
	}
	return preset
}

// Requester names the person who asks, for the daemons' logs. luci is the web console.
func Requester(ctx context.Context) string {
	from := rpc.OriginOf(ctx)
	if from.Console != "" {
		return from.User + " in luci"
	}
	return from.User
}

// ConfigWith returns the active configuration, and fails if that lacks the named node. With "", no node is required.
func (l Local) ConfigWith(ctx context.Context, node string) (*config.Config, error) {
	doc, err := l.Config(ctx)
	if err != nil {
		return nil, err
	}
	conf := config.Decode(doc)
	if node != "" {
		_, err = FindNode(conf, node)
	}
	return conf, err
}
