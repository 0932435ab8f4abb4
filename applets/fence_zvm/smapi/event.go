// This file subscribes to the events of z/VM, and encodes and decodes them. CP is z/VM's control program. An SSI
// cluster consists of several z/VM systems, its members, between which a running guest can be relocated.

package smapi

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Event is one event of a subscription.
type Event struct {
	// Type is GuestEvents for those of z/VM itself; programs send others with
	// Event_Stream_Add.
	Type int
	Data []byte
}

// AppendEvent appends an event in wire form: length of what follows, type and
// data.
func AppendEvent(dst []byte, e Event) []byte {
	dst = AppendInt4(dst, uint32(4+len(e.Data)))
	dst = AppendInt4(dst, uint32(int32(e.Type)))
	return append(dst, e.Data...)
}

// GuestEvents is the type of events that come from CP's *VMEVENT service.
const GuestEvents = 0

// GuestEvent is an event as *VMEVENT has it ("CP Programming Services", VM
// event system service). Most are about a guest.
type GuestEvent struct {
	// Class is 0 or 1 for events of a guest, 2 and 3 for those of the members of
	// the SSI cluster, 4 for those of virtual networks.
	Class int
	Kind  GuestEventKind
	// Guest is the guest, or what else the event is about.
	Guest string
	// System is the other member of a relocation.
	System string
	// Extra is what follows for some kinds.
	Extra []byte
}

// GuestEventKind is the type of a guest event.
type GuestEventKind int

// These are the kinds that this package interprets. Each step of a relocation has two: the member that the guest
// leaves sends the first, and the other member the second. The guest keeps running meanwhile.
const (
	GuestLogon        GuestEventKind = 0
	GuestLogoff       GuestEventKind = 1
	GuestFailure      GuestEventKind = 2
	GuestDisconnected GuestEventKind = 3
	GuestRecovered    GuestEventKind = 4
	GuestRunnable     GuestEventKind = 5
	MemberState       GuestEventKind = 7 // of class 2 and 3
	GuestLeaves       GuestEventKind = 9
	GuestArrives      GuestEventKind = 10
	GuestHasLeft      GuestEventKind = 11
	GuestHasArrived   GuestEventKind = 12
	GuestStays        GuestEventKind = 13 // The relocation was given up.
	GuestStaysAway    GuestEventKind = 14
)

// userIDSize is the length of a name in an event, in bytes.
const userIDSize = 8

// span is a range of numbers that includes both ends.
type span struct{ first, last int }

func (s span) has(n int) bool { return n >= s.first && n <= s.last }

// eventLayout is the form of some kinds of events.
type eventLayout struct {
	classes, kinds span
	// size is the number of bytes after class and kind. It is at least userIDSize, because they begin with a name.
	size int
	// meaning is what String returns. If it is "", String prints the numbers of class and kind.
	meaning string
}

// eventLayouts has every kind, because several events come in one message
// without a length between them.
var eventLayouts = []eventLayout{
	{classes: span{0, 0}, kinds: span{0, 0}, size: 8, meaning: "logon"},
	{classes: span{0, 0}, kinds: span{1, 1}, size: 8, meaning: "logoff"},
	{classes: span{0, 1}, kinds: span{2, 2}, size: 9, meaning: "cannot run on"},
	{classes: span{0, 1}, kinds: span{3, 3}, size: 10, meaning: "disconnected, will be forced off"},
	{classes: span{0, 1}, kinds: span{4, 4}, size: 8, meaning: "can run again"},
	{classes: span{0, 0}, kinds: span{5, 5}, size: 8, meaning: "runnable"},
	{classes: span{0, 1}, kinds: span{6, 6}, size: 8, meaning: "no longer to be forced off"},
	{classes: span{0, 1}, kinds: span{9, 10}, size: 16, meaning: "relocation started"},
	{classes: span{0, 0}, kinds: span{11, 12}, size: 16, meaning: "relocation complete"},
	{classes: span{0, 1}, kinds: span{13, 14}, size: 9, meaning: "relocation terminated"},
	{classes: span{0, 1}, kinds: span{26, 26}, size: 9},
	{classes: span{0, 0}, kinds: span{15, 15}, size: 8},
	{classes: span{0, 0}, kinds: span{27, 27}, size: 8},
	{classes: span{2, 3}, kinds: span{7, 7}, size: 10, meaning: "SSI member state"},
	{classes: span{2, 3}, kinds: span{8, 8}, size: 18, meaning: "SSI member state"},
	{classes: span{4, 4}, kinds: span{16, 19}, size: 24, meaning: "virtual network"},
	{classes: span{4, 4}, kinds: span{20, 21}, size: 12, meaning: "virtual network"},
	{classes: span{4, 4}, kinds: span{22, 23}, size: 50, meaning: "virtual network"},
	{classes: span{4, 4}, kinds: span{24, 25}, size: 10, meaning: "virtual network"},
}

// layout finds the form of an event; ok is false if it is not known.
func (g *GuestEvent) layout() (l eventLayout, ok bool) {
	for _, l := range eventLayouts {
		if l.classes.has(g.Class) && l.kinds.has(int(g.Kind)) {
			return l, true
		}
	}
	return eventLayout{}, false
}

// String returns what happened in a few words, or the numbers.
func (g GuestEvent) String() string {
	if l, ok := g.layout(); ok && l.meaning != "" {
		return l.meaning
	}
	if g.Class == 0 {
		return fmt.Sprintf("event %d", int(g.Kind))
	}
	return fmt.Sprintf("event %d of class %d", int(g.Kind), g.Class)
}

// AboutGuest reports whether the event is about a guest, and not about a member or a network.
func (g GuestEvent) AboutGuest() bool { return g.Class <= 1 }

// relocation reports whether the event names the other member of a relocation. The events of one that was given up
// do not.
func (g *GuestEvent) relocation() bool {
	return g.AboutGuest() && g.Kind >= GuestLeaves && g.Kind <= GuestHasArrived
}

// EncodeGuestEvents makes one event of several guest events, as z/VM bundles
// them.
func EncodeGuestEvents(list ...GuestEvent) Event {
	var b []byte
	for _, g := range list {
		b = binary.BigEndian.AppendUint16(b, uint16(g.Class))
		b = binary.BigEndian.AppendUint16(b, uint16(g.Kind))
		b = appendUserID(b, g.Guest)
		if g.relocation() {
			b = appendUserID(b, g.System)
		}
		b = append(b, g.Extra...)
	}
	return Event{Type: GuestEvents, Data: b}
}

// codePage037 has the ISO-8859-1 character of each byte of z/VM's EBCDIC, code
// page 037. Each character is in it once.
const codePage037 = "" +
	"\x00\x01\x02\x03\x9c\x09\x86\x7f\x97\x8d\x8e\x0b\x0c\x0d\x0e\x0f" +
	"\x10\x11\x12\x13\x9d\x85\x08\x87\x18\x19\x92\x8f\x1c\x1d\x1e\x1f" +
	"\x80\x81\x82\x83\x84\x0a\x17\x1b\x88\x89\x8a\x8b\x8c\x05\x06\x07" +
	"\x90\x91\x16\x93\x94\x95\x96\x04\x98\x99\x9a\x9b\x14\x15\x9e\x1a" +
	"\x20\xa0\xe2\xe4\xe0\xe1\xe3\xe5\xe7\xf1\xa2.<(+|" +
	"&\xe9\xea\xeb\xe8\xed\xee\xef\xec\xdf!$*);\xac" +
	"-/\xc2\xc4\xc0\xc1\xc3\xc5\xc7\xd1\xa6,%_>?" +
	"\xf8\xc9\xca\xcb\xc8\xcd\xce\xcf\xcc`:#@'=\x22" +
	"\xd8abcdefghi\xab\xbb\xf0\xfd\xfe\xb1" +
	"\xb0jklmnopqr\xaa\xba\xe6\xb8\xc6\xa4" +
	"\xb5~stuvwxyz\xa1\xbf\xd0\xdd\xde\xae" +
	"^\xa3\xa5\xb7\xa9\xa7\xb6\xbc\xbd\xbe[]\xaf\xa8\xb4\xd7" +
	"{ABCDEFGHI\xad\xf4\xf6\xf2\xf3\xf5" +
	"}JKLMNOPQR\xb9\xfb\xfc\xf9\xfa\xff" +
	"\x5c\xf7STUVWXYZ\xb2\xd4\xd6\xd2\xd3\xd5" +
	"0123456789\xb3\xdb\xdc\xd9\xda\x9f"

// appendUserID appends a name of 8 bytes in EBCDIC. codePage037 has all 256 bytes, so each one is found.
func appendUserID(b []byte, name string) []byte {
	for i := range userIDSize {
		c := byte(0x40) // a blank in EBCDIC
		if i < len(name) {
			c = byte(strings.IndexByte(codePage037, name[i]))
		}
		b = append(b, c)
	}
	return b
}

// DecodeGuestEvents takes an event of the type GuestEvents apart. An event of an unknown kind has no known length, so
// it is accepted only if the rest of the data is short enough to be a single event. An error wraps ErrMalformed, and
// comes with the guest events before the fault.
func DecodeGuestEvents(e Event) ([]GuestEvent, error) {
	if e.Type != GuestEvents {
		return nil, fmt.Errorf("%w: event type %d is not a guest event", ErrMalformed, e.Type)
	}
	var list []GuestEvent
	for d := (decoder{b: e.Data}); len(d.b) > 0; {
		head := d.take(4)
		if d.err != nil {
			return list, fmt.Errorf("guest event: %w", d.err)
		}
		g := GuestEvent{
			Class: int(binary.BigEndian.Uint16(head)), Kind: GuestEventKind(binary.BigEndian.Uint16(head[2:])),
		}
		l, known := g.layout()
		if !known {
			if len(d.b) < userIDSize || len(d.b) > userIDSize+2 { // Most kinds have at most two bytes after the name.
				return list, fmt.Errorf("%w: event of class %d, kind %d has no known length",
					ErrMalformed, g.Class, g.Kind)
			}
			l.size = len(d.b)
		}
		data := d.take(uint32(l.size))
		if d.err != nil {
			return list, fmt.Errorf("guest event: %w", d.err)
		}
		g.Guest, data = decodeUserID(data[:userIDSize]), data[userIDSize:]
		if g.relocation() && len(data) >= userIDSize {
			g.System, data = decodeUserID(data[:userIDSize]), data[userIDSize:]
		}
		if len(data) > 0 {
			g.Extra = data
		}
		list = append(list, g)
	}
	return list, nil
}

// decodeUserID reads a user id in EBCDIC. The letters and digits of EBCDIC are
// above 0x80, so a name without such a byte has been translated already (a
// name of special characters alone is not told apart).
func decodeUserID(b []byte) string {
	var s strings.Builder
	ebcdic := slices.ContainsFunc(b, func(c byte) bool { return c >= 0x80 })
	for _, c := range b {
		r := rune(c)
		if ebcdic {
			r = rune(codePage037[c])
		}
		s.WriteRune(r)
	}
	return strings.TrimRight(s.String(), " \x00")
}

// Subscribe calls f for every event that matches key until ctx ends, f returns
// an error, which is returned, or the server ends it. An empty key matches all
// events. ExchangeLimit applies until the server has accepted the request; the
// wait for events has no limit. The data of an event belongs to f.
func (c *Client) Subscribe(ctx context.Context, key string, f func(Event) error) error {
	stream, err := c.start(ctx, Request{Function: EventSubscribe, Target: c.self(), Params: AppendString(nil, key)})
	if err != nil {
		return err
	}
	defer stream.close()
	stream.removeLimit()
	for first := true; ; first = false {
		var body []byte
		err := stream.read(func(r io.Reader) (err error) {
			body, err = readFrame(r, smallOutput)
			return err
		})
		if err != nil {
			return err
		}
		d := decoder{b: body}
		typeOrID := d.int4()
		// If the server sends a response at all, that is the first message. It has the request id where an event has
		// its type.
		isResponse := first && len(body) == minResponse && typeOrID == stream.id
		if isResponse {
			// The rest of a response is a return code, which is 0 for success, and a reason code.
			ret, reason := int(int32(d.int4())), int(int32(d.int4()))
			if ret == 0 {
				continue
			}
			return &ResultError{Function: EventSubscribe, Return: ret, Reason: reason}
		}
		if err := f(Event{Type: int(int32(typeOrID)), Data: d.b}); err != nil {
			return err
		}
	}
}

// readFrame reads a four-byte length, which must be at least 4, and then that many bytes.
func readFrame(r io.Reader, limit int) ([]byte, error) {
	n, err := readRequestID(r) // A length has the same form as a request id.
	switch {
	case err == io.EOF:
		return nil, fmt.Errorf("the server ended the subscription: %w", err)
	case err != nil:
		return nil, err
	case n < 4 || uint64(n) > uint64(limit):
		return nil, fmt.Errorf("%w: event of %d bytes", ErrProtocol, n)
	}
	b, err := readN(r, int(n))
	return b, unexpected(err)
}

// AddEvent sends an event to all subscribers.
func (c *Client) AddEvent(ctx context.Context, e Event) error {
	params := append(AppendInt4(nil, uint32(int32(e.Type))), e.Data...)
	_, err := c.call(ctx, EventStreamAdd, c.self(), params)
	return err
}

// Unsubscribe ends all subscriptions of the client's user, also those of other machines. z/VM does not say whether
// it has done so.
func (c *Client) Unsubscribe(ctx context.Context) error {
	_, err := c.Do(ctx, Request{Function: EventUnsubscribe, Target: c.self()})
	return err
}
