//go:build linux

package localbus

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// ErrProtocol means that the socket received an invalid message.
var ErrProtocol = errors.New("not the protocol of the local engine")

// The hub, which is the process that orders all messages, exchanges frames with its clients. A frame begins with the
// lengths of its head and of its body, each a big-endian uint32. The head follows as JSON, and then the raw body.
const (
	// frameLengths is the size of the two lengths in bytes.
	frameLengths = 8
	// maxHead is room for the members of a group with hundreds of processes.
	maxHead = 1 << 20
)

// frameHeader says what a frame is. Kind decides which fields count.
type frameHeader struct {
	Kind    string   `json:"kind"`
	Version int      `json:"version,omitempty"`
	Group   string   `json:"group,omitempty"`
	From    Member   `json:"from,omitzero"`
	Node    Node     `json:"node,omitzero"`
	Ring    RingID   `json:"ring,omitzero"`
	Nodes   []Node   `json:"nodes,omitempty"`
	Members []Member `json:"members,omitempty"`
	Joined  []Change `json:"joined,omitempty"`
	Left    []Change `json:"left,omitempty"`
	// Seq, in a hello, is the number of the newest ring that the client knows.
	Seq uint64 `json:"seq,omitempty"`
	// Merge, in a join, says that the client was already in the group under the previous hub.
	Merge bool `json:"merge,omitempty"`
	// Observe, in a hello, says that the client only watches, and does not make its node a member.
	Observe bool `json:"observe,omitempty"`
	// Target is the ID of the node that a kill ends.
	Target uint32 `json:"target,omitempty"`
	// Error, in an answer, says why the request has failed, or is "".
	Error string `json:"error,omitempty"`
	// TokenMS is the hub's token timeout in milliseconds.
	TokenMS int64 `json:"token,omitempty"`
	// ID ties an answer to its question. Op is what is wanted of a quorum
	// device; Devices are all that the sender knows, or the one that is meant.
	ID      uint64   `json:"id,omitempty"`
	Op      string   `json:"op,omitempty"`
	Devices []Device `json:"devices,omitempty"`
}

// These are the kinds of frames. Each comment begins with the sender.
const (
	kindHello   = "hello"   // client: who it is, the newest ring and the device it knows
	kindWelcome = "welcome" // hub: the ring of the moment
	kindJoin    = "join"    // client
	kindLeave   = "leave"   // client
	kindSend    = "send"    // client
	kindBye     = "bye"     // client: it closes in order
	kindKill    = "kill"    // client: end a node
	kindDevice  = "device"  // client: about the quorum device of its node
	kindAnswer  = "answer"  // hub: to kill and device
	kindDevices = "devices" // hub: of all nodes
	kindKilled  = "killed"  // hub: this client is ended
	kindRing    = "ring"    // hub
	kindView    = "view"    // hub
	kindMessage = "message" // hub
	kindPing    = "ping"    // hub: it is alive
	kindPong    = "pong"    // client: it is alive too
)

// protocolVersion is sent in the hello. The hub refuses a client with another one.
const protocolVersion = 3

// writeFrame writes one frame.
func writeFrame(w io.Writer, h frameHeader, body []byte) error {
	b, err := json.Marshal(h)
	if err != nil {
		return err
	}
	out := make([]byte, frameLengths, frameLengths+len(b))
	binary.BigEndian.PutUint32(out, uint32(len(b)))
	binary.BigEndian.PutUint32(out[4:], uint32(len(body)))
	if _, err := w.Write(append(out, b...)); err != nil {
		return err
	}
	if len(body) > 0 {
		_, err = w.Write(body)
	}
	return err
}

// readFrame reads one frame. Memory grows with what comes, not with what the
// lengths announce.
func readFrame(r io.Reader) (h frameHeader, body []byte, err error) {
	var lengths [frameLengths]byte
	if _, err := io.ReadFull(r, lengths[:]); err != nil {
		return h, nil, err
	}
	headLen, bodyLen := binary.BigEndian.Uint32(lengths[:]), binary.BigEndian.Uint32(lengths[4:])
	if headLen > maxHead || bodyLen > MaxMessage {
		return h, nil, fmt.Errorf("frame of %d and %d bytes: %w", headLen, bodyLen, ErrProtocol)
	}
	b, err := readBytes(r, int(headLen))
	if err != nil {
		return h, nil, err
	}
	if err := json.Unmarshal(b, &h); err != nil {
		return h, nil, fmt.Errorf("%w (%v)", ErrProtocol, err)
	}
	body, err = readBytes(r, int(bodyLen))
	return h, body, err
}

// readBytes reads exactly n bytes. It allocates at most maxUpFront bytes before they have arrived.
func readBytes(r io.Reader, n int) ([]byte, error) {
	const maxUpFront = 1 << 20
	if n <= maxUpFront {
		b := make([]byte, n)
		_, err := io.ReadFull(r, b)
		return b, err
	}
	var buf bytes.Buffer
	_, err := io.CopyN(&buf, r, int64(n))
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	return buf.Bytes(), err
}
