//go:build linux

// This file is the client of corosync's service votequorum. Its messages are the C structures of ipc_votequorum.h. The
// bare numbers below are in bytes: newRequest and device take the size of a structure, and methods such as u32 and
// text take the offset of a field. The fields of a request begin at 16 and those of a reply at 24, after the header.

package corosync

import (
	"context"
	"fmt"
	"strings"
)

// VoteQuorum is a connection to the service that counts votes.
type VoteQuorum struct{ *Conn }

// Requests of service votequorum (ipc_votequorum.h).
const (
	voteGetInfo     = 0
	voteSetExpected = 1
	voteSetVotes    = 2
	voteRegister    = 5
	voteUnregister  = 6
	votePoll        = 8

	voteNameSize = 255
)

// VoteFlags are the flags of a node (VOTEQUORUM_INFO_* of votequorum.h).
type VoteFlags uint32

// These are some flags of votequorum.h. Those about the quorum device describe it as seen by the node that Info was
// asked about.
const (
	FlagTwoNode          VoteFlags = 1
	FlagQuorate          VoteFlags = 2
	FlagDeviceRegistered VoteFlags = 64
	FlagDeviceAlive      VoteFlags = 128
	FlagDeviceCasts      VoteFlags = 256
	FlagDeviceMasterWins VoteFlags = 512
)

// NodeState is a node as votequorum knows it.
type NodeState uint32

// The states of votequorum.h.
const (
	NodeMember  NodeState = 1
	NodeDead    NodeState = 2
	NodeLeaving NodeState = 3
)

// VoteInfo holds votequorum's information about a node and the cluster.
type VoteInfo struct {
	Node                             uint32
	State                            NodeState
	Votes, Expected, HighestExpected uint32
	// Total is the sum of the votes that are present, including those of the quorum device while it votes for this
	// node. Quorum is how many are needed.
	Total, Quorum uint32
	Flags         VoteFlags
	DeviceVotes   uint32
	DeviceName    string
}

// DialVoteQuorum connects to votequorum. It returns ErrNoService if the configuration lacks "provider:
// corosync_votequorum".
func DialVoteQuorum(ctx context.Context, cfg Config) (*VoteQuorum, error) {
	c, err := dial(ctx, "votequorum", smallMessages, cfg)
	if err != nil {
		return nil, err
	}
	return &VoteQuorum{c}, nil
}

// Info returns the votes as one node sees them; node 0 is this one. An unknown
// node gives ErrNotExist.
func (c *VoteQuorum) Info(ctx context.Context, node uint32) (VoteInfo, error) {
	req := newRequest(voteGetInfo, 24, 0)
	req.u32(16, node)
	r, err := c.do(ctx, req)
	if err != nil {
		return VoteInfo{}, wrap(err, fmt.Sprintf("ask for the votes of node %d", node))
	}
	return decodeVoteInfo(r)
}

func decodeVoteInfo(r reply) (VoteInfo, error) {
	v := VoteInfo{
		Node: r.u32(24), State: NodeState(r.u32(28)), Votes: r.u32(32), Expected: r.u32(36),
		HighestExpected: r.u32(40),
		Total:           r.u32(44), Quorum: r.u32(48), Flags: VoteFlags(r.u32(52)), DeviceVotes: r.u32(56),
		DeviceName: r.text(60, voteNameSize),
	}
	return v, r.err("votes")
}

// SetExpected changes the expected votes of the whole cluster. It returns ErrInvalidParam if the result would be below
// the present votes, or would lose quorum.
func (c *VoteQuorum) SetExpected(ctx context.Context, votes uint32) error {
	req := newRequest(voteSetExpected, 24, 0)
	req.u32(16, votes)
	_, err := c.do(ctx, req)
	return wrap(err, fmt.Sprintf("set expected votes to %d", votes))
}

// SetVotes changes the votes of a node, for the whole cluster; node 0 is this one. It returns ErrNameNotFound for an
// unknown node, and ErrInvalidParam if votequorum rejects the resulting votes.
func (c *VoteQuorum) SetVotes(ctx context.Context, node, votes uint32) error {
	req := newRequest(voteSetVotes, 24, 0)
	req.u32(16, votes)
	req.u32(20, node)
	_, err := c.do(ctx, req)
	return wrap(err, fmt.Sprintf("set votes of node %d to %d", node, votes))
}

// RegisterDevice makes this node's quorum device known. It returns ErrAccess unless the configuration has
// quorum.device.model and votes, and ErrExist if another name is registered. Registering the same name again is not an
// error.
func (c *VoteQuorum) RegisterDevice(ctx context.Context, name string) error {
	return c.device(ctx, voteRegister, name, 272, "register quorum device ", nil)
}

// UnregisterDevice takes the device and its votes away at once. A client that
// only disconnects leaves that to quorum.device.timeout.
func (c *VoteQuorum) UnregisterDevice(ctx context.Context, name string) error {
	return c.device(ctx, voteUnregister, name, 272, "unregister quorum device ", nil)
}

// PollDevice says that the device is alive, and whether it votes for this node. Call it more often than
// quorum.device.timeout, and at once after each RingChange. ring must be the current ring's id, or the result is
// ErrMessage.
func (c *VoteQuorum) PollDevice(ctx context.Context, name string, cast bool, ring RingID) error {
	return c.device(ctx, votePoll, name, 296, "poll quorum device ", func(r request) {
		if cast {
			r.u32(272, 1)
		}
		r.ringID(280, ring)
	})
}

// device sends a request whose first field is the name of the quorum device. fill writes the other fields, and may be
// nil. what and the name describe the request in an error. Any invalid name gives ErrTooBig, even an empty one.
func (c *VoteQuorum) device(
	ctx context.Context, id int32, name string, size int, what string, fill func(request),
) error {
	fitsCString := len(name) < voteNameSize && strings.IndexByte(name, 0) < 0
	if name == "" || !fitsCString {
		return fmt.Errorf("quorum device name of %d bytes: %w", len(name), ErrTooBig)
	}
	req := newRequest(id, size, 0)
	req.text(16, name)
	if fill != nil {
		fill(req)
	}
	_, err := c.do(ctx, req)
	return wrap(err, what+name)
}
