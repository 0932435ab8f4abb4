package zvmsim

import (
	"encoding/binary"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

// Bytes returns the bytes to send. A SMAPI reply has two parts, the request ID and then the response, and s.ID and
// s.Body say which of them to include. s.Wire has the faults that a test injects into the response: garbage in its
// place, wrong lengths, or an early end.
func (s *Send) Bytes() []byte {
	var b []byte
	if s.ID {
		b = smapi.AppendRequestID(b, s.Response.RequestID)
	}
	if !s.Body {
		return b
	}
	w := &s.Wire
	start := len(b)
	if w.Garbage != nil {
		b = append(b, w.Garbage...)
	} else {
		b = smapi.AppendResponse(b, s.Response)
		w.corrupt(b[start:])
	}
	if w.Cut && w.CutAt < len(b)-start {
		b = b[:start+w.CutAt]
	}
	return b
}

// responseHead is the size of a response before the data: output length,
// request id, return and reason code.
const responseHead = 16

// corrupt falsifies two 4-byte lengths in place: that of the whole response, and that of the array in its data.
// ArrayAt is negative if there is no array.
func (w *Wire) corrupt(resp []byte) {
	change := func(at int, l LengthChange) {
		if l.Kind != LengthUnchanged && at+4 <= len(resp) {
			binary.BigEndian.PutUint32(resp[at:], l.apply(binary.BigEndian.Uint32(resp[at:])))
		}
	}
	change(0, w.Length)
	if w.ArrayAt >= 0 {
		change(responseHead+w.ArrayAt, w.Array)
	}
}
