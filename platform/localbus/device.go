//go:build linux

// This file simulates corosync's quorum device on the local bus. The hub, the process that orders all messages, keeps
// the state of each node's device. A client registers the device, and must then poll it in time, or its vote expires.
// Each poll names the ring (the membership) that its vote is for. The methods of Bus are the client's side.

package localbus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

var (
	// ErrWrongRing means that the ring has changed. The caller should act on the new one.
	ErrWrongRing = errors.New("the membership has changed")
	// ErrNoDevice means that the node has no quorum device of that name.
	ErrNoDevice = errors.New("no such quorum device")
	// ErrOtherDevice means that the node has a quorum device with another name.
	ErrOtherDevice = errors.New("another quorum device is registered")
)

// Device is the quorum device of a node. The hub keeps one for each node that
// registered one, as votequorum does (votequorum_qdevice_register(3)): it is
// alive while it is polled more often than its limit, and its vote is good for
// the ring in which it was given.
type Device struct {
	Node  uint32 `json:"node"`
	Name  string `json:"name"`
	Alive bool   `json:"alive,omitempty"`
	Cast  bool   `json:"cast,omitempty"`
	Ring  RingID `json:"ring,omitzero"` // of the last poll
	// LimitMS is how long it lives after a poll, in ms.
	LimitMS int64 `json:"limit,omitempty"`
}

// What a client asks for with kindDevice.
const (
	opRegister   = "register"
	opPoll       = "poll"
	opUnregister = "unregister"
)

// hubDevice is a Device in the hub.
type hubDevice struct {
	Device
	// polls counts the polls. A timer that an earlier poll has started sees a higher count, and does nothing.
	polls int
}

// device is the quorum device of a node, or nil; h.mu is held.
func (h *hub) device(node uint32) *hubDevice {
	for _, d := range h.devices {
		if d.Node == node {
			return d
		}
	}
	return nil
}

// deviceList is what clients are told; h.mu is held.
func (h *hub) deviceList() (out []Device) {
	for _, d := range h.devices {
		out = append(out, d.Device)
	}
	slices.SortFunc(out, func(a, b Device) int { return cmp.Compare(a.Node, b.Node) })
	return out
}

// broadcastDevices tells all clients of a change; h.mu is held.
func (h *hub) broadcastDevices() { h.toAll(frameHeader{Kind: kindDevices, Devices: h.deviceList()}) }

// adopt takes over a device that a client knows from an earlier hub. It keeps its
// state, and the ring of its last poll. h.mu is held.
func (h *hub) adopt(node uint32, known []Device) {
	for _, d := range known {
		usable := d.Node == node && d.Name != "" && d.LimitMS > 0
		if usable && h.device(node) == nil {
			n := &hubDevice{Device: d}
			h.devices = append(h.devices, n)
			if n.Alive {
				h.expireUnlessPolled(n)
			}
		}
	}
}

// expireUnlessPolled marks a device as dead unless it is polled in time. h.mu must be held.
func (h *hub) expireUnlessPolled(d *hubDevice) {
	d.polls++
	polls := d.polls
	time.AfterFunc(time.Duration(d.LimitMS)*time.Millisecond, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		registered := slices.Contains(h.devices, d) && !h.closed
		if registered && d.polls == polls {
			d.Alive, d.Cast = false, false
			h.broadcastDevices()
		}
	})
}

// handleDeviceRequest does what a client wants of its node's device. It returns the code of a refusal, or "". h.mu is
// held.
func (h *hub) handleDeviceRequest(c *client, f frameHeader) (code string) {
	var want Device // It stays empty for a malformed request, which is then refused for its missing name.
	if len(f.Devices) == 1 {
		want = f.Devices[0]
	}
	d := h.device(c.node.ID)
	if f.Op == opRegister {
		switch {
		case want.Name == "" || want.LimitMS <= 0:
			return codeNoDevice
		case d != nil && d.Name != want.Name:
			return codeOtherDevice
		case d == nil:
			h.devices = append(h.devices,
				&hubDevice{Device: Device{Node: c.node.ID, Name: want.Name, LimitMS: want.LimitMS}})
			h.broadcastDevices()
		default:
			d.LimitMS = want.LimitMS
		}
		return ""
	}
	switch {
	case d == nil:
		return codeNoDevice
	case d.Name != want.Name:
		return codeOtherDevice
	}
	before := d.Device
	switch f.Op {
	case opPoll:
		if want.Ring != h.ring() {
			return codeWrongRing
		}
		d.Alive, d.Cast, d.Ring = true, want.Cast, want.Ring
		h.expireUnlessPolled(d)
	case opUnregister:
		h.devices = slices.DeleteFunc(h.devices, func(o *hubDevice) bool { return o == d })
		h.broadcastDevices()
		return ""
	}
	if d.Device != before {
		h.broadcastDevices()
	}
	return ""
}

// These are the codes with which the hub refuses a request, in frameHeader.Error.
const (
	codeNoDevice    = "no device"
	codeOtherDevice = "other device"
	codeWrongRing   = "ring"
)

// RegisterDevice makes the quorum device of this node known; limit is how long
// it lives after a poll.
func (b *Bus) RegisterDevice(ctx context.Context, name string, limit time.Duration) error {
	return b.deviceCall(ctx, opRegister, Device{Name: name, LimitMS: max(limit.Milliseconds(), 1)})
}

// PollDevice says that the device is alive, and whether it votes in a ring.
// While the hub changes it returns ErrWrongRing: a new ring is under way.
func (b *Bus) PollDevice(ctx context.Context, name string, cast bool, ring RingID) error {
	err := b.deviceCall(ctx, opPoll, Device{Name: name, Cast: cast, Ring: ring})
	if errors.Is(err, errHubGone) {
		return ErrWrongRing
	}
	return err
}

// UnregisterDevice takes the device of this node and its vote away.
func (b *Bus) UnregisterDevice(ctx context.Context, name string) error {
	return b.deviceCall(ctx, opUnregister, Device{Name: name})
}

func (b *Bus) deviceCall(ctx context.Context, op string, d Device) error {
	a, err := b.call(ctx, frameHeader{Kind: kindDevice, Op: op, Devices: []Device{d}})
	switch {
	case err != nil:
		return fmt.Errorf("%s the quorum device %s: %w", op, d.Name, err)
	case a.Error == codeNoDevice:
		return fmt.Errorf("%s: %w", d.Name, ErrNoDevice)
	case a.Error == codeOtherDevice:
		return fmt.Errorf("%s: %w", d.Name, ErrOtherDevice)
	case a.Error == codeWrongRing:
		return ErrWrongRing
	}
	return nil
}

// ownDevices are the devices of this node; b.mu is held.
func (b *Bus) ownDevices() (out []Device) {
	for _, d := range b.devices {
		if d.Node == b.cfg.Node.ID {
			out = append(out, d)
		}
	}
	return out
}

// errHubGone means that the hub that was asked is gone, and another is being looked for.
var errHubGone = errors.New("the hub is gone")

// call sends a request to the hub and waits for its answer. It waits at most Config.Takeover, the time that a new hub
// may need to appear.
func (b *Bus) call(ctx context.Context, f frameHeader) (frameHeader, error) {
	answer := make(chan frameHeader, 1)
	b.mu.Lock()
	if b.err != nil {
		defer b.mu.Unlock()
		return frameHeader{}, b.err
	}
	b.lastCall++
	f.ID = b.lastCall
	b.calls[f.ID] = answer
	b.post(f, nil)
	if b.conn == nil { // There is no hub, or the write has failed. No answer will come.
		b.dropCalls()
	}
	b.mu.Unlock()
	defer func() {
		b.mu.Lock()
		delete(b.calls, f.ID)
		b.mu.Unlock()
	}()
	t := time.NewTimer(b.cfg.Takeover)
	defer t.Stop()
	select {
	case a, ok := <-answer:
		if !ok {
			return frameHeader{}, errHubGone
		}
		return a, nil
	case <-b.done:
		return frameHeader{}, b.Err()
	case <-ctx.Done():
		return frameHeader{}, ctx.Err()
	case <-t.C:
		return frameHeader{}, ErrTimeout
	}
}

// dropCalls makes all waiting calls return errHubGone; b.mu is held.
func (b *Bus) dropCalls() {
	for id, answer := range b.calls {
		close(answer)
		delete(b.calls, id)
	}
}
