package state

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/haobox/haobox/internal/cluster/codec"
)

// ErrMessage means that some bytes are not a message or a snapshot of any rgmanager.
var ErrMessage = errors.New("not an rgmanager message")

// messageTypes and requestTypes have one value of each type. Its index identifies the type on the wire, so new ones
// go to the end.
var (
	messageTypes = []Message{
		ViewMsg{}, JoinMsg{}, ConfigMsg{}, ConfigLoadedMsg{}, SafeMsg{}, Readiness{}, ReportMsg{}, RequestMsg{},
		LeavingMsg{}, ReleaseMsg{}, RetryMsg{}, PingMsg{}, SuccessorMsg{}, HeartbeatMsg{}, ValidateMsg{},
		ValidatedMsg{}, ConfirmInactiveMsg{}, ConfirmInactiveReplyMsg{}, QueryMsg{}, PairMsg{}, NotifiedMsg{},
		PositionMsg{}, HealthMsg{}, HealthCheckMsg{}, ClockMsg{},
	}
	requestTypes = []any{
		Enable{}, Start{}, Disable{}, Stop{}, Restart{}, Relocate{}, Migrate{}, Failback{}, Freeze{}, Unfreeze{},
		Convalesce{}, Lock{}, Unlock{}, QueryLock{}, AssumeIdle{}, Standby{}, EndStandby{}, BeginMaintenance{},
		EndMaintenance{}, SetAttribute{}, Promote{}, Refresh{}, Preview{}, Dampen{},
	}
)

// A message has texts from outside, which are cut to maxName bytes. A snapshot must be an exact copy, so its texts
// have no limit.
var (
	messageCodec  = sync.OnceValue(func() *codec.Codec { return newCodec(maxName) })
	snapshotCodec = sync.OnceValue(func() *codec.Codec { return newCodec(0) })
)

func newCodec(maxText int) *codec.Codec {
	return codec.New(codec.Options{MaxText: maxText, MaxList: maxSettings, Variants: requestTypes, Rules: wireRules()})
}

// Stamp is what every message begins with.
type Stamp struct {
	// Version is the version of the protocol that the members have agreed on.
	Version uint8
	// At is the sender's cluster time (cluster.Clock) in Unix seconds. In version 8 of the protocol, it is the
	// sender's system clock instead. It is the only time that decisions see, so all times in the state are of this
	// kind.
	At int64
}

// envelope is what follows the header of a message.
type envelope struct {
	At      int64   `cbor:"1,keyasint,omitempty"`
	Message Message `cbor:"2,keyasint,omitempty"`
}

// encode returns the letters "RG", one byte with the version, one with the index in messageTypes, and the envelope as
// CBOR. The type of m must be in messageTypes.
func (s Stamp) encode(m Message) []byte {
	i := slices.IndexFunc(messageTypes, func(x Message) bool { return reflect.TypeOf(x) == reflect.TypeOf(m) })
	return messageCodec().Append([]byte{'R', 'G', s.Version, byte(i)}, s.Version, envelope{s.At, m})
}

// readHeader checks the two letters and the version that b begins with. The letters are "RG" for a message, and "RS"
// for a snapshot. All releases have these three bytes, so each can name a version that it does not know.
func readHeader(b []byte, letters string, newest uint8) (version uint8, body []byte, err error) {
	if len(b) < 3 || string(b[:2]) != letters {
		return 0, nil, fmt.Errorf("%d bytes: %w", len(b), ErrMessage)
	}
	if b[2] < Oldest || b[2] > newest {
		text := "%w: it uses version %d, and this one supports %d to %d"
		if letters == "RS" {
			text = "%w: it has version %d, and this one supports %d to %d"
		}
		return 0, nil, fmt.Errorf(text, ErrVersion, b[2], Oldest, newest)
	}
	return b[2], b[3:], nil
}

// Decode reads a message without applying it. Errors wrap ErrVersion or ErrMessage.
func (s *State) Decode(b []byte) (Message, Stamp, error) {
	version, body, err := readHeader(b, "RG", s.newest)
	if err != nil {
		return nil, Stamp{}, err
	}
	if len(body) == 0 || int(body[0]) >= len(messageTypes) {
		return nil, Stamp{}, fmt.Errorf("an unknown type: %w", ErrMessage)
	}
	if e, found := s.Decoded.get(b); found {
		return e.Message, Stamp{version, e.At}, nil
	}
	// The codec learns the type of the message from the empty one that is in the envelope already.
	e := envelope{Message: reflect.New(reflect.TypeOf(messageTypes[body[0]])).Interface().(Message)}
	if err := messageCodec().Decode(body[1:], version, &e); err != nil {
		return nil, Stamp{}, fmt.Errorf("%w: %w", err, ErrMessage)
	}
	s.Decoded.put(b, e)
	return e.Message, Stamp{version, e.At}, nil
}

func (m ViewMsg) Encode(s Stamp) []byte                 { return s.encode(m) }
func (m JoinMsg) Encode(s Stamp) []byte                 { return s.encode(m) }
func (m ConfigMsg) Encode(s Stamp) []byte               { return s.encode(m) }
func (m ConfigLoadedMsg) Encode(s Stamp) []byte         { return s.encode(m) }
func (m SafeMsg) Encode(s Stamp) []byte                 { return s.encode(m) }
func (m ReportMsg) Encode(s Stamp) []byte               { return s.encode(m) }
func (m RequestMsg) Encode(s Stamp) []byte              { return s.encode(m) }
func (m LeavingMsg) Encode(s Stamp) []byte              { return s.encode(m) }
func (m ReleaseMsg) Encode(s Stamp) []byte              { return s.encode(m) }
func (m RetryMsg) Encode(s Stamp) []byte                { return s.encode(m) }
func (m PingMsg) Encode(s Stamp) []byte                 { return s.encode(m) }
func (m SuccessorMsg) Encode(s Stamp) []byte            { return s.encode(m) }
func (m HeartbeatMsg) Encode(s Stamp) []byte            { return s.encode(m) }
func (m ValidateMsg) Encode(s Stamp) []byte             { return s.encode(m) }
func (m ValidatedMsg) Encode(s Stamp) []byte            { return s.encode(m) }
func (m ConfirmInactiveMsg) Encode(s Stamp) []byte      { return s.encode(m) }
func (m ConfirmInactiveReplyMsg) Encode(s Stamp) []byte { return s.encode(m) }
func (m PairMsg) Encode(s Stamp) []byte                 { return s.encode(m) }
func (m NotifiedMsg) Encode(s Stamp) []byte             { return s.encode(m) }
func (m PositionMsg) Encode(s Stamp) []byte             { return s.encode(m) }
func (m HealthMsg) Encode(s Stamp) []byte               { return s.encode(m) }
func (m HealthCheckMsg) Encode(s Stamp) []byte          { return s.encode(m) }
func (m ClockMsg) Encode(s Stamp) []byte                { return s.encode(m) }
func (x Readiness) Encode(s Stamp) []byte               { return s.encode(x) }

// Encode implements Message. It leaves out the findings beyond the limit.
func (m QueryMsg) Encode(s Stamp) []byte {
	m.Findings = m.Findings[:min(len(m.Findings), maxFindings)]
	return s.encode(m)
}
