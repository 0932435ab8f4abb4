//go:build linux

package membership

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
)

const (
	// pollEvery is the pause of Wait and Leave between two attempts (cman_tool(8): each second).
	pollEvery = time.Second
	// hintAfter is how long a wait for quorum lasts before it explains what is missing. Our choice: two nodes that
	// start together need 9 s with the default token timeout.
	hintAfter = 15 * time.Second
	// strangerAfter is how long a node may have a link to this corosync without being a member, before the hint calls
	// that a fault. Our choice: corosync was seen to need one second.
	strangerAfter = 10 * time.Second
)

// Join fetches the cluster's configuration, makes corosync.conf and starts corosync. Unless wait is nil, it then
// does what Wait does. The error is configapply.ErrAlreadyActive if the node has joined before.
func Join(ctx context.Context, node *configapply.Node, o configapply.Options, wait *WaitOptions) error {
	err := node.PrepareJoin(ctx, o)
	if err != nil {
		return err
	}
	err = localnode.StartCorosync(ctx, node.Env)
	if err != nil || wait == nil {
		return err
	}
	return await(ctx, node.Env, *wait, localnode.StartLimit)
}

// WaitOptions are the options of Wait.
type WaitOptions struct {
	// Quorum waits until the cluster is quorate, and not only until this node is a member.
	Quorum bool
	// Timeout bounds the wait, unless it is 0.
	Timeout time.Duration
	// Hint is called once with what a long wait for quorum is missing. It may be nil.
	Hint func(text string)
}

// Wait waits until this node is a member. The error is localnode.ErrTimedOut after the timeout, a
// *localnode.ConnectError if the engine is neither running nor being started, or that of ctx.
func Wait(ctx context.Context, env platform.Env, o WaitOptions) error { return await(ctx, env, o, 0) }

// await does the work of Wait. The engine (corosync) may be unreachable for the time of grace, and after that for as
// long as it is being started. An engine that is reached but gives no status is asked again.
func await(parent context.Context, env platform.Env, o WaitOptions, grace time.Duration) error {
	ctx, cancel := withTimeout(parent, o.Timeout)
	defer cancel()
	hint := quorumAdvice{env: env, print: o.Hint}
	for waited := range platform.Poll(ctx, env.Clock, pollEvery, platform.NoLimit) {
		e, err := localnode.Connect(ctx, env)
		lastTry := err != nil && waited >= grace && !localnode.CorosyncStarting(ctx)
		if lastTry { // corosync may have finished starting between Connect and CorosyncStarting.
			e, err = localnode.Connect(ctx, env)
		}
		if err != nil {
			if lastTry && ctx.Err() == nil {
				return err
			}
			continue
		}
		status, err := e.Status(ctx)
		e.Close()
		if err != nil {
			continue
		}
		if status.Quorate || !o.Quorum {
			return nil
		}
		if waited >= hintAfter {
			hint.explain(ctx, status)
		}
	}
	return cmp.Or(parent.Err(), localnode.ErrTimedOut)
}

// withTimeout applies a timeout, unless that is 0.
func withTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout > 0 {
		return platform.WithLimit(ctx, timeout)
	}
	return ctx, func() {}
}

// quorumAdvice says once why there is no quorum yet.
type quorumAdvice struct {
	env platform.Env
	// print is nil once the hint was given.
	print func(string)
	// linkedAt is the time of the first call of explain. If that call gave no hint, it saw a node that had a link
	// without being a member.
	linkedAt time.Time
}

// explain gives the hint, unless a node may be about to join.
func (h *quorumAdvice) explain(ctx context.Context, s cluster.Status) {
	if h.print == nil {
		return
	}
	linked, _ := localnode.StackOf(h.env).Linked(ctx, localnode.CallLimit) // Unknown counts as none.
	names, now := strangers(s, linked), h.env.Clock.Now()
	if h.linkedAt.IsZero() {
		h.linkedAt = now
	}
	if len(names) == 0 || now.Sub(h.linkedAt) >= strangerAfter {
		h.print(waitsFor(s, names))
		h.print = nil
	}
}

// strangers returns the nodes that corosync has a link to, and that are not members.
func strangers(s cluster.Status, linked []cluster.NodeID) (names []string) {
	for _, n := range s.Nodes {
		if n.State != cluster.NodeMember && slices.Contains(linked, n.ID) {
			names = append(names, n.Name)
		}
	}
	return names
}

// waitsFor says what a cluster without quorum waits for.
func waitsFor(s cluster.Status, linkedStrangers []string) string {
	var missing []string
	for _, n := range s.Nodes {
		if n.State != cluster.NodeMember {
			missing = append(missing, n.Name)
		}
	}
	text := fmt.Sprintf("waiting for quorum, %d of %d votes", s.Total, s.Needed)
	if s.Total >= s.Needed { // With enough votes, only corosync's wait_for_all withholds quorum.
		text = "waiting for quorum: all nodes must be online for the first start"
	}
	if len(missing) > 0 {
		text += "; missing: " + strings.Join(missing, ", ")
	}
	if len(linkedStrangers) > 0 {
		return text + fmt.Sprintf(". %s is reachable, but its corosync does not join this one: "+
			"does it have a different byte order, version or configuration?", strings.Join(linkedStrangers, ", "))
	}
	return text + ". " + cluster.StatusAdvice
}
