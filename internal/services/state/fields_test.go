package state

import (
	"reflect"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/wire"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/fieldtest"
)

// oneOfEach returns a zero value of each type that decode knows. It asks with each code, so no list has to be kept.
func oneOfEach[T any](decode func(r *reader, code byte) T) (all []T) {
	for code := range 256 {
		r := &reader{wire.NewReader([]byte{byte(code)}, maxName, ErrMessage)}
		r.Version = TestVersion
		if kind := reflect.TypeOf(decode(r, byte(code))); kind != nil {
			all = append(all, reflect.Zero(kind).Interface().(T))
		}
	}
	return all
}

func allMessages() []Message {
	all := oneOfEach(func(r *reader, code byte) Message { return r.message(command(code)) })
	for _, q := range oneOfEach(func(r *reader, _ byte) Request { return r.optionalRequest() }) {
		all = append(all, RequestMsg{Request: q})
	}
	return all
}

// fieldVariants are the values that decide which other fields are written.
var fieldVariants = []any{nil, SettingDisarmed, SettingPair, api.VerdictFileSystem, resource.Combination("any(a,b)")}

// adjustPolicy gives each condition either an attribute or a combination, because they share a place on the wire.
func adjustPolicy(p *Policy) {
	service := p.Services[0]
	for _, list := range [][]condition{service.Require, service.Prefer, service.PreferAtStart} {
		if list[0].Combination != "" {
			list[0].Attribute = ""
		}
	}
}

// TestMessages_AllFields fails if a field of a message or of a request is missing from its codec.
func TestMessages_AllFields(t *testing.T) {
	t.Parallel()
	fieldtest.Check(t, fieldtest.Codec[[]Message]{
		New: allMessages,
		RoundTrip: func(sent []Message) (got []Message, err error) {
			for _, m := range sent {
				back, _, err := New(TestVersion).Decode(m.Encode(Stamp{Version: TestVersion}))
				if err != nil {
					return nil, err
				}
				got = append(got, back)
			}
			return got, nil
		},
		Values: []any{Enable{}, resource.Combination("")}, Variants: fieldVariants,
		Adjust: func(all []Message) {
			for _, m := range all {
				if config, is := m.(ConfigMsg); is {
					adjustPolicy(config.Policy)
				}
			}
		},
		Local: []string{
			// Only the node that has got the request acts on these.
			"Relocate.Force", "Restart.Force", "SetAttribute.AwaitSaved",
			// The node that has asked fills it in.
			"Finding.Node",
		},
	})
}

// TestSnapshot_AllFields fails if a field of the state, or of one of its parts, is missing from the snapshot.
func TestSnapshot_AllFields(t *testing.T) {
	t.Parallel()
	fieldtest.Check(t, fieldtest.Codec[*State]{
		New:       func() *State { return New(TestVersion) },
		RoundTrip: func(s *State) (*State, error) { return Restore(s.Snapshot(), TestVersion) },
		Values:    []any{api.ServiceStarted, Enable{}, resource.Combination("")}, Variants: fieldVariants,
		Adjust: func(s *State) {
			s.Version = TestVersion
			adjustPolicy(s.Policy)
			for _, r := range s.Records {
				s.Records = map[string]*Record{r.Name: r}
			}
		},
		Local: []string{
			// These belong to the process.
			"State.newest", "Journal.onUpdate", "Attributes.observe", "eventScripts.serve",
			// These are derived from the rest, or only save work.
			"State.settled", "Store.index", "Store.dependedOn", "Store.relations", "Store.order", "Store.loads",
			"Record.policyIndex", "Journal.changesSeen", "Journal.dirty",
			// These describe the message that is being applied.
			"Store.now", "Store.viewPending", "Journal.from", "Journal.cause", "Journal.agentReason", "Journal.out",
			"eventScripts.inTrigger",
			// The history has the words of a condition in place of its number, and the executor sets the time.
			"Candidate.Condition", "Decision.ReceivedAt",
		},
	})
}
