//go:build linux

// This file is the client of corosync's service cmap. Its messages are the C structures of ipc_cmap.h.

package corosync

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strconv"
)

// CMap is a connection to the daemon's run-time key/value store. Keys are
// local to the node and vanish with the daemon.
type CMap struct{ *Conn }

// Requests of service cmap (ipc_cmap.h).
const (
	cmapSet      = 0
	cmapDelete   = 1
	cmapGet      = 2
	cmapIterInit = 4
	cmapIterNext = 5
	cmapIterEnd  = 6
	cmapTrack    = 7
	cmapSetMap   = 9

	// trackAll asks for deleted (1), modified (2) and added (4) keys with a prefix (8).
	trackAll = 1 | 2 | 4 | 8

	cmapMaxValue = 16384
	cmapMaxKey   = 255
)

// The layout of the messages, in bytes. Each field after the header begins at a multiple of cmapSlot.
const (
	cmapSlot = 8
	// Most requests begin with a key. That is a mar_name_t, which has a slot for the length and 256 bytes of text.
	cmapKeyLengthAt = requestHeader
	cmapKeyTextAt   = cmapKeyLengthAt + cmapSlot
	cmapKeyEnd      = cmapKeyTextAt + 256

	// The requests get and set go on with the length of the value. In set, the type and the value follow.
	cmapLengthAt  = cmapKeyEnd
	cmapGetSize   = cmapLengthAt + cmapSlot
	cmapSetTypeAt = cmapLengthAt + cmapSlot
	cmapSetSize   = cmapSetTypeAt + cmapSlot
	// The request track goes on with the kinds of changes, and a handle of the client that stays 0.
	cmapTrackKindsAt = cmapKeyEnd
	cmapTrackSize    = cmapTrackKindsAt + 2*cmapSlot
	// The requests without a key have one number after the header.
	cmapShortSize = requestHeader + cmapSlot

	// The reply to get has the length, the type and the value.
	cmapReplyLengthAt = replyHeader
	cmapReplyTypeAt   = cmapReplyLengthAt + cmapSlot
	cmapReplyValueAt  = cmapReplyTypeAt + cmapSlot
)

// Type is the type of a cmap value (cmap_value_types_t of cmap.h).
type Type uint8

// The types of cmap.h.
const (
	Int8   Type = 1
	Uint8  Type = 2
	Int16  Type = 3
	Uint16 Type = 4
	Int32  Type = 5
	Uint32 Type = 6
	Int64  Type = 7
	Uint64 Type = 8
	Float  Type = 9
	Double Type = 10
	String Type = 11
	Binary Type = 12
)

// Value is a value of the store: bytes in the machine's order, strings with
// the NUL that the daemon adds.
type Value struct {
	Type  Type
	Bytes []byte
}

// Text makes a value of type String.
func Text(s string) Value { return Value{String, []byte(s)} }

// Uint returns the value of an integer type as a number. Negative values and
// other types give false.
func (v Value) Uint() (uint64, bool) {
	size, n := len(v.Bytes), uint64(0)
	isInteger := v.Type >= Int8 && v.Type <= Uint64
	// The integer types come in pairs of 1, 2, 4 and 8 bytes.
	if !isInteger || size != 1<<((v.Type-Int8)/2) {
		return 0, false
	}
	switch size {
	case 1:
		n = uint64(v.Bytes[0])
	case 2:
		n = uint64(binary.NativeEndian.Uint16(v.Bytes))
	case 4:
		n = uint64(binary.NativeEndian.Uint32(v.Bytes))
	case 8:
		n = binary.NativeEndian.Uint64(v.Bytes)
	}
	signed := v.Type%2 == 1 // It is the first of its pair.
	signBit := n >> (8*size - 1)
	if signed && signBit != 0 {
		return 0, false
	}
	return n, true
}

// String returns the value as text.
func (v Value) String() string {
	if n, isInt := v.Uint(); isInt {
		return strconv.FormatUint(n, 10)
	}
	switch {
	case v.Type == Int8 && len(v.Bytes) == 1:
		return strconv.Itoa(int(int8(v.Bytes[0])))
	case v.Type == Int16 && len(v.Bytes) == 2:
		return strconv.Itoa(int(int16(binary.NativeEndian.Uint16(v.Bytes))))
	case v.Type == Int32 && len(v.Bytes) == 4:
		return strconv.Itoa(int(int32(binary.NativeEndian.Uint32(v.Bytes))))
	case v.Type == Int64 && len(v.Bytes) == 8:
		return strconv.FormatInt(int64(binary.NativeEndian.Uint64(v.Bytes)), 10)
	case v.Type == Float && len(v.Bytes) == 4:
		return strconv.FormatFloat(float64(math.Float32frombits(binary.NativeEndian.Uint32(v.Bytes))), 'f', 6, 32)
	case v.Type == Double && len(v.Bytes) == 8:
		return strconv.FormatFloat(math.Float64frombits(binary.NativeEndian.Uint64(v.Bytes)), 'f', 6, 64)
	case v.Type == String:
		return string(bytes.TrimRight(v.Bytes, "\x00"))
	}
	return fmt.Sprintf("%x", v.Bytes)
}

// DialCMap connects to the store.
func DialCMap(ctx context.Context, cfg Config) (*CMap, error) {
	c, err := dial(ctx, "cmap", smallMessages, cfg)
	if err != nil {
		return nil, err
	}
	return &CMap{c}, nil
}

// Statistics switches the connection to the statistics map (keys stats.*). It
// must come first on a connection.
func (c *CMap) Statistics(ctx context.Context) error {
	const statisticsMap = 1 // CMAP_SETMAP_STATS
	req := newRequest(cmapSetMap, cmapShortSize, 0)
	req.i32(requestHeader, statisticsMap)
	_, err := c.do(ctx, req)
	return wrap(err, "switch cmap to statistics")
}

// keyRequest returns a request of size bytes that begins with a key. extra is the length of a value that is sent
// after it.
func keyRequest(id int32, key string, size, extra int) (request, error) {
	if len(key) > cmapMaxKey {
		return nil, fmt.Errorf("cmap key of %d bytes: %w", len(key), ErrTooBig)
	}
	req := newRequest(id, size, extra)
	binary.NativeEndian.PutUint16(req[cmapKeyLengthAt:], uint16(len(key)))
	req.text(cmapKeyTextAt, key)
	return req, nil
}

// Get returns the value of a key. A key that does not exist gives ErrNotExist.
func (c *CMap) Get(ctx context.Context, key string) (Value, error) {
	req, err := keyRequest(cmapGet, key, cmapGetSize, 0)
	if err != nil {
		return Value{}, err
	}
	req.u64(cmapLengthAt, cmapMaxValue) // the longest value that the reply may have
	r, err := c.do(ctx, req)
	if err != nil {
		return Value{}, wrap(err, "get cmap key "+key)
	}
	return decodeValue(r)
}

// decodeValue reads the reply to get. A read beyond the end of r gives zero, and r.err reports it afterwards.
func decodeValue(r reply) (Value, error) {
	n := r.u64(cmapReplyLengthAt)
	v := Value{Type: Type(r.u8(cmapReplyTypeAt))}
	if n > cmapMaxValue {
		return Value{}, fmt.Errorf("cmap value of %d bytes: %w", n, ErrProtocol)
	}
	v.Bytes = r.bytes(cmapReplyValueAt, int(n))
	return v, r.err("cmap value")
}

// String returns the value of a key as text; a key that does not exist gives
// ErrNotExist.
func (c *CMap) String(ctx context.Context, key string) (string, error) {
	v, err := c.Get(ctx, key)
	return v.String(), err
}

// Uint returns the value of an integer key.
func (c *CMap) Uint(ctx context.Context, key string) (uint64, error) {
	v, err := c.Get(ctx, key)
	if err != nil {
		return 0, err
	}
	n, isInt := v.Uint()
	if !isInt {
		return 0, fmt.Errorf("get cmap key %s: %q is not a number: %w", key, v, ErrInvalidParam)
	}
	return n, nil
}

// Set creates or changes a key. Read-only keys (nodelist.*, runtime.config.* and others)
// give ErrAccess.
func (c *CMap) Set(ctx context.Context, key string, v Value) error {
	if len(v.Bytes) > cmapMaxValue {
		return fmt.Errorf("set cmap key %s to %d bytes: %w", key, len(v.Bytes), ErrTooBig)
	}
	req, err := keyRequest(cmapSet, key, cmapSetSize, len(v.Bytes))
	if err != nil {
		return err
	}
	req.u64(cmapLengthAt, uint64(len(v.Bytes)))
	req[cmapSetTypeAt] = byte(v.Type)
	_, err = c.do(ctx, req, v.Bytes)
	return wrap(err, "set cmap key "+key)
}

// Delete removes a key.
func (c *CMap) Delete(ctx context.Context, key string) error {
	req, err := keyRequest(cmapDelete, key, cmapKeyEnd, 0)
	if err != nil {
		return err
	}
	_, err = c.do(ctx, req)
	return wrap(err, "delete cmap key "+key)
}

// Keys lists the keys that begin with prefix, in the store's (alphabetical)
// order.
func (c *CMap) Keys(ctx context.Context, prefix string) (keys []string, err error) {
	req, err := keyRequest(cmapIterInit, prefix, cmapKeyEnd, 0)
	if err != nil {
		return nil, err
	}
	r, err := c.do(ctx, req)
	if err != nil {
		return nil, wrap(err, "list cmap keys "+prefix)
	}
	handle := r.u64(replyHeader)
	if err := r.err("cmap iterator"); err != nil {
		return nil, err
	}
	defer func() {
		end := newRequest(cmapIterEnd, cmapShortSize, 0)
		end.u64(requestHeader, handle)
		_, endErr := c.do(ctx, end)
		if err == nil {
			err = wrap(endErr, "end list of cmap keys")
		}
	}()
	next := newRequest(cmapIterNext, cmapShortSize, 0)
	next.u64(requestHeader, handle)
	for {
		r, err := c.do(ctx, next)
		if errors.Is(err, ErrNoSections) { // That is how corosync marks the end of the list.
			return keys, nil
		}
		if err != nil {
			return nil, wrap(err, "list cmap keys "+prefix)
		}
		key := r.counted16(replyHeader) // a mar_name_t
		if err := r.err("cmap key"); err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
}

// Track makes the daemon report each change of a key that begins with prefix; see Changed.
func (c *CMap) Track(ctx context.Context, prefix string) error {
	req, err := keyRequest(cmapTrack, prefix, cmapTrackSize, 0)
	if err != nil {
		return err
	}
	req.i32(cmapTrackKindsAt, trackAll)
	_, err = c.do(ctx, req)
	return wrap(err, "track cmap keys "+prefix)
}

// Changed reports whether a change of a tracked key has arrived since the last call. It does not wait.
func (c *CMap) Changed() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	changed := len(c.events) > 0
	c.events, c.queued = nil, 0
	return changed
}

// wrap says what was attempted.
func wrap(err error, what string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", what, err)
}
