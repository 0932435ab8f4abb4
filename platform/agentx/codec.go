// This file encodes and decodes the messages of AgentX (RFC 2741), the protocol between a subagent and the "master",
// which is snmpd.

package agentx

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrMalformed says that the master has sent something that is not AgentX.
var ErrMalformed = errors.New("malformed AgentX message")

// OID is an object identifier.
type OID []uint32

// Sub returns the identifier of something below o.
func (o OID) Sub(ids ...uint32) OID { return slices.Concat(o, ids) }

// MaxOID is how many numbers an OID can have (RFC 2578, 3.5).
const MaxOID = 128

// Value is an Integer, a String or an OID.
type Value interface{ encode(e *encoder, name OID) }

// Integer is an Integer32.
type Integer int32

// String is an OCTET STRING.
type String string

// exception stands in the place of a value.
type exception uint16

// Variable is an instance of an object, with its value.
type Variable struct {
	Name  OID
	Value Value
}

// The types of values (RFC 2741, 5.4).
const (
	typeInteger              = 2
	typeString               = 4
	typeOID                  = 6
	noSuchInstance exception = 129
	endOfMibView   exception = 130
)

// The types of messages, and the flags of their header (RFC 2741, 6.1).
const (
	pduOpen       = 1
	pduClose      = 2
	pduRegister   = 3
	pduGet        = 5
	pduGetNext    = 6
	pduGetBulk    = 7
	pduTestSet    = 8
	pduCleanupSet = 11
	pduNotify     = 12
	pduResponse   = 18

	flagContext   = 0x08
	flagBigEndian = 0x10
)

const (
	protocolVersion = 1
	headerSize      = 20
	// maxPayload bounds a message of the master. Our choice: a request over UDP has less than 64 KiB.
	maxPayload = 1 << 20
)

// header is the start of every message.
type header struct {
	kind, flags                  byte
	session, transaction, packet uint32
}

// encoder makes a payload, in network byte order.
type encoder []byte

func (e *encoder) bytes(b ...byte) { *e = append(*e, b...) }
func (e *encoder) u16(n uint16)    { *e = binary.BigEndian.AppendUint16(*e, n) }
func (e *encoder) u32(n uint32)    { *e = binary.BigEndian.AppendUint32(*e, n) }

func (e *encoder) oid(o OID) {
	e.bytes(byte(len(o)), 0, 0, 0) // The count is followed by no prefix, no "include", and a reserved byte.
	for _, id := range o {
		e.u32(id)
	}
}

func (e *encoder) text(s string) {
	e.u32(uint32(len(s)))
	*e = append(*e, s...)
	e.bytes(make([]byte, -len(s)&3)...) // This pads it to a multiple of four bytes.
}

// name writes what comes before the value of a variable: its type, two reserved bytes, and its name.
func (e *encoder) name(kind uint16, o OID) {
	e.u16(kind)
	e.u16(0)
	e.oid(o)
}

func (e *encoder) variables(all []Variable) {
	for _, v := range all {
		v.Value.encode(e, v.Name)
	}
}

func (n Integer) encode(e *encoder, name OID) {
	e.name(typeInteger, name)
	e.u32(uint32(n))
}

func (s String) encode(e *encoder, name OID) {
	e.name(typeString, name)
	e.text(string(s))
}

func (o OID) encode(e *encoder, name OID) {
	e.name(typeOID, name)
	e.oid(o)
}

func (x exception) encode(e *encoder, name OID) { e.name(uint16(x), name) }

// message returns the header and the payload as they are sent.
func (h header) message(payload []byte) []byte {
	e := encoder{protocolVersion, h.kind, flagBigEndian, 0}
	for _, n := range []uint32{h.session, h.transaction, h.packet, uint32(len(payload))} {
		e.u32(n)
	}
	return append(e, payload...)
}

// decoder reads a payload. After its first error it returns zeros.
type decoder struct {
	rest  []byte
	order binary.ByteOrder
	err   error
}

// take returns the next 2 or 4 bytes.
func (d *decoder) take(n int) []byte {
	if len(d.rest) < n {
		d.fail("it ends too early")
		return make([]byte, n)
	}
	b := d.rest[:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) fail(why string) {
	if d.err == nil {
		d.rest, d.err = nil, fmt.Errorf("%w: %s", ErrMalformed, why)
	}
}

func (d *decoder) u16() uint16 { return d.order.Uint16(d.take(2)) }
func (d *decoder) u32() uint32 { return d.order.Uint32(d.take(4)) }

// oid reads an identifier. include says that a search which starts at it may return that identifier itself (RFC 2741,
// 5.1 and 5.2).
func (d *decoder) oid() (o OID, include bool) {
	head := d.take(4) // The last byte is reserved.
	count, prefix, include := head[0], head[1], head[2] != 0
	if prefix != 0 { // It abbreviates 1.3.6.1.prefix.
		o = OID{1, 3, 6, 1, uint32(prefix)}
	}
	if len(o)+int(count) > MaxOID {
		d.fail("an identifier is too long")
		return nil, false
	}
	for range count {
		o = append(o, d.u32())
	}
	return o, include
}

// receive reads one message. The error is io.EOF if the master has closed the connection before it.
func receive(r io.Reader) (header, *decoder, error) {
	var head [headerSize]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return header{}, nil, err
	}
	version, kind, flags := head[0], head[1], head[2] // The fourth byte is reserved.
	d := &decoder{rest: head[4:], order: binary.LittleEndian}
	if flags&flagBigEndian != 0 {
		d.order = binary.BigEndian
	}
	h := header{kind: kind, flags: flags, session: d.u32(), transaction: d.u32(), packet: d.u32()}
	size := d.u32()
	if version != protocolVersion || size > maxPayload {
		return h, nil, fmt.Errorf("%w: version %d, %d bytes", ErrMalformed, version, size)
	}
	d.rest = make([]byte, size)
	_, err := io.ReadFull(r, d.rest)
	return h, d, err
}
