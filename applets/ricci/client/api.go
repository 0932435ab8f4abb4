// This file is how a Client or a Session calls the node API. A node may be hostile, so the size of its answers and of
// its progress lines is bounded. A budget (limits.go) says how much memory the result of an operation may take.
// The "weight" of a reply is an estimate of that memory. A Client limits its concurrent questions with "slots".

package client

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform/sizelimit"
)

// maxProgress bounds the lines of progress of one call, in bytes. Later lines are dropped. Our choice.
const maxProgress = 1 << 20

// Call implements rpc.Endpoint. It refuses an output that is over the operation's budget. It takes no slot, because a
// call may last for hours, so the caller must limit their number.
func (c *Client) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	r.Cluster, r.User = c.Cluster, cmp.Or(r.User, userOf(ctx))
	reply, err := c.endpoint(pinnedCertificate).call(ctx, r, maxAnswer, progress)
	if err != nil {
		return reply, c.withAddress(err)
	}
	if e := reply.Error; e != nil {
		if errors.Is(e, peer.ErrOtherCluster) {
			return rpc.Reply{}, c.withAddress(rpc.Unreachable(ErrOtherCluster))
		}
		if e.Code == rpc.Unsupported {
			return rpc.Reply{}, c.withAddress(rpc.Unreachable(ErrUnsupported))
		}
	}
	reply, err = c.budget(r.Operation).fitReply(reply)
	return reply, c.withAddress(err)
}

// fitReply cuts the long texts of a reply, and refuses one that weighs too much.
func (b budget) fitReply(reply rpc.Reply) (rpc.Reply, error) {
	if reply.Error != nil {
		reply.Error.Text = shorten(reply.Error.Text)
	}
	output, weight := b.measure(string(reply.Output))
	if reply.Error != nil && reply.Error.Question != nil {
		weight += itemSize * len(reply.Error.Question.Plan)
	}
	if weight > b.perNode {
		return rpc.Reply{}, tooLarge(b.perNode)
	}
	reply.Output = output
	return reply, nil
}

// Ask calls an operation that changes nothing, when one of the slots for questions is free.
func Ask[In, Out any](ctx context.Context, c *Client, op rpc.Operation[In, Out], in In) (Out, error) {
	c.once.Do(c.makeSlots)
	out, err := inSlot(ctx, c, c.questions, askLimit, func(ctx context.Context) (Out, error) {
		return op.Call(ctx, c, in)
	})
	return out, shortenError(err)
}

// API returns the endpoint of the session's node. Each call has a connection of its own.
func (s *Session) API() rpc.Endpoint { return sessionAPI{s} }

type sessionAPI struct{ s *Session }

// Call implements rpc.Endpoint.
func (a sessionAPI) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	r.Cluster, r.User = a.s.cluster, cmp.Or(r.User, a.s.localUser())
	if a.s.source != nil && a.s.source.conn.fingerprint != a.s.conn.fingerprint {
		// This node was found in another node's cluster.conf (see Dialer.Follow), and must refuse if that node is not
		// in its cluster. Only an XML request can name that origin, so send a harmless one first.
		if _, err := a.s.do(callLimit, ricci.Run("cluster", "status")); err != nil {
			return rpc.Reply{}, rpc.Unreachable(err)
		}
	}
	reply, err := a.s.conn.pinned.call(ctx, r, sizelimit.NodeCall.Max(), progress)
	// Unlike a Client, a Session applies no budget to an operation that is not listed.
	if b, listed := budgets[r.Operation]; listed && err == nil {
		return b.fitReply(reply)
	}
	return reply, err
}

// call makes one call on a new connection. Each line of the response may have size bytes.
func (e endpoint) call(ctx context.Context, r rpc.Request, size int, progress func(string)) (rpc.Reply, error) {
	conn, err := e.handshake(ctx, peer.Protocol)
	if err != nil {
		return rpc.Reply{}, rpc.Unreachable(explain(ctx, err))
	}
	defer conn.close()
	if conn.tls.ConnectionState().NegotiatedProtocol != peer.Protocol {
		return rpc.Reply{}, rpc.Unreachable(ErrUnsupported)
	}
	// Each line of progress restarts the count of bytes, so that a long call is not cut off. Once the lines have used
	// up maxProgress, the count no longer restarts, and a node that keeps sending runs into the limit.
	endCount, left := conn.raw.begin(ctx, size), maxProgress
	defer func() { endCount() }() // The callback replaces endCount, and the newest one must run.
	reply, err := peer.Over(conn.tls).Call(ctx, r, func(line string) {
		if line != "" { // A heartbeat is empty.
			left -= itemSize + len(line)
		}
		if left >= 0 {
			endCount()
			endCount = conn.raw.begin(ctx, size)
		}
		if left >= 0 && line != "" {
			progress(shorten(line))
		}
	})
	if refusal, ok := errors.AsType[*unixhttp.Error](err); ok && refusal.Status == http.StatusUnauthorized {
		return reply, rpc.Unreachable(ErrNotTrusted)
	}
	if err != nil && conn.raw.exceeded.Load() { // The error is about the half line that has arrived.
		return reply, tooLarge(size)
	}
	if err != nil && ctx.Err() != nil {
		return reply, waitError(ctx)
	}
	return reply, shortenError(err)
}
