//go:build linux

// This file is the client of corosync's service cfg. Its messages are the C structures of ipc_cfg.h. Each is a header
// followed by fields at fixed offsets. newRequest takes the ID, the size of the structure, and the length of any data
// after it, which is always 0 here. A read beyond the end of a reply gives zeros, and reply.err then reports it.

package corosync

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
)

// Cfg is a connection to the daemon's configuration and control service.
type Cfg struct{ *Conn }

// These are the IDs of the requests of service cfg (ipc_cfg.h).
const (
	cfgKill          = 2
	cfgTryShutdown   = 3
	cfgReplyShutdown = 4
	cfgAddresses     = 5
	cfgLocal         = 6
	cfgReload        = 7
	cfgTrackStart    = 10
)

// cfgShutdownEvent is the ID of the only event. Events are numbered apart from requests.
const cfgShutdownEvent = 10

const (
	cfgMaxReason    = 255 // bytes
	cfgMaxAddresses = 16
	// cfgShortRequest is the size of a request whose fields fit into the 8 bytes after the header.
	cfgShortRequest = requestHeader + 8
)

// DialCfg connects to the control service.
func DialCfg(ctx context.Context, cfg Config) (*Cfg, error) {
	c, err := dial(ctx, "cfg", smallMessages, cfg)
	if err != nil {
		return nil, err
	}
	return &Cfg{c}, nil
}

// LocalNode returns the id of this node.
func (c *Cfg) LocalNode(ctx context.Context) (uint32, error) {
	r, err := c.do(ctx, newRequest(cfgLocal, requestHeader, 0))
	if err != nil {
		return 0, wrap(err, "ask for the local node id")
	}
	id := r.u32(replyHeader)
	return id, r.err("local node id")
}

// Kill makes the daemon of a member exit at once. The others notice by the
// loss of the token. It is not fencing: the node keeps running. A node that
// is not a member gives ErrNotExist.
func (c *Cfg) Kill(ctx context.Context, node uint32, reason string) error {
	// The reason is a packed cs_name_t: a 16-bit length, and then the text.
	const size, reasonLengthAt, reasonTextAt = 288, 24, 26
	req := newRequest(cfgKill, size, 0)
	req.u32(requestHeader, node)
	reason = reason[:min(len(reason), cfgMaxReason)]
	binary.NativeEndian.PutUint16(req[reasonLengthAt:], uint16(len(reason)))
	req.text(reasonTextAt, reason)
	_, err := c.do(ctx, req)
	return wrap(err, fmt.Sprintf("kill node %d", node))
}

// Shutdown selects how a clean stop treats the clients that track it.
type Shutdown uint32

// The kinds of an ordered stop (corosync_cfg_shutdown_flags_t of cfg.h).
const (
	ShutdownRequest    Shutdown = 0 // ask all, one no is enough to stay
	ShutdownRegardless Shutdown = 1 // ask all, but go in any case
	ShutdownImmediate  Shutdown = 2 // ask nobody
)

// TryShutdown stops the daemon of this node. It waits for the trackers, which are the clients that have called
// TrackShutdown, for at most cfg.shutdown_timeout (5 s). It returns ErrBusy if a tracker has refused, and ErrExist if
// another stop is being decided.
func (c *Cfg) TryShutdown(ctx context.Context, how Shutdown) error {
	req := newRequest(cfgTryShutdown, cfgShortRequest, 0)
	req.u32(requestHeader, uint32(how))
	_, err := c.do(ctx, req)
	return wrap(err, "stop corosync")
}

// ReplyToShutdown answers a ShutdownEvent on the connection that got it.
func (c *Cfg) ReplyToShutdown(ctx context.Context, yes bool) error {
	req := newRequest(cfgReplyShutdown, cfgShortRequest, 0)
	if yes {
		req.u32(requestHeader, 1)
	}
	_, err := c.do(ctx, req)
	return wrap(err, "answer a stop of corosync")
}

// Addresses returns a node's addresses, one for each link; node 0 is this one.
func (c *Cfg) Addresses(ctx context.Context, node uint32) ([]netip.Addr, error) {
	req := newRequest(cfgAddresses, cfgShortRequest, 0)
	req.u32(requestHeader, node)
	r, err := c.do(ctx, req)
	if err != nil {
		return nil, wrap(err, fmt.Sprintf("ask for the addresses of node %d", node))
	}
	return decodeAddresses(r)
}

func decodeAddresses(r reply) ([]netip.Addr, error) {
	// Each address has a slot of addressSize bytes, of which IPv4 uses the first four.
	const familyAt, countAt, addressesAt, addressSize = 24, 28, 32, 16
	family, n := r.u32(familyAt), r.u32(countAt)
	if n > cfgMaxAddresses {
		return nil, fmt.Errorf("decode %d addresses: %w", n, ErrProtocol)
	}
	out := make([]netip.Addr, 0, n)
	for i := range int(n) {
		b := r.bytes(addressesAt+addressSize*i, addressSize)
		if b == nil { // The reply is too short, which r.err reports.
			break
		}
		const inet = 2 // AF_INET; AF_INET6 is 10
		if family == inet {
			out = append(out, netip.AddrFrom4([4]byte(b)))
		} else {
			out = append(out, netip.AddrFrom16([16]byte(b)))
		}
	}
	return out, r.err("addresses")
}

// Reload makes all nodes read their configuration file again.
func (c *Cfg) Reload(ctx context.Context) error {
	_, err := c.do(ctx, newRequest(cfgReload, requestHeader, 0))
	return wrap(err, "reload corosync's configuration")
}

// ShutdownEvent asks a tracker whether the daemon may stop. A tracker that
// does not answer in time (TimedOut) counted as a no.
type ShutdownEvent struct {
	How      Shutdown
	TimedOut bool
}

// TrackShutdown makes this connection one of those that are asked before the
// daemon stops. The questions come through Next and are answered with
// ReplyToShutdown.
func (c *Cfg) TrackShutdown(ctx context.Context) error {
	_, err := c.do(ctx, newRequest(cfgTrackStart, cfgShortRequest, 0))
	return wrap(err, "track stops of corosync")
}

// Next waits for the next question.
func (c *Cfg) Next(ctx context.Context) (ShutdownEvent, error) {
	for {
		b, err := c.next(ctx)
		if err != nil {
			return ShutdownEvent{}, err
		}
		ev, known, err := decodeShutdown(b)
		if err != nil {
			c.fail(err)
			return ev, err
		}
		if known {
			return ev, nil
		}
	}
}

// decodeShutdown decodes an event. known is false if it is not a ShutdownEvent.
func decodeShutdown(b []byte) (ev ShutdownEvent, known bool, err error) {
	id, code, err := header(b)
	if err != nil || id != cfgShutdownEvent {
		return ev, false, err
	}
	r := reply{b: b}
	ev = ShutdownEvent{How: Shutdown(r.u32(replyHeader)), TimedOut: code == ErrTimedOut}
	return ev, true, r.err("shutdown event")
}
