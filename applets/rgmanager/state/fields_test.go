package state

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/fieldtest"
	"github.com/haobox/haobox/internal/util/goldentest"
)

func allMessages() []Message {
	all := slices.Clone(messageTypes)
	for _, q := range requestTypes {
		all = append(all, RequestMsg{Request: q.(Request)})
	}
	return all
}

// TestWire_Keys checks the tag of every field that travels, and pins the keys. A key of a released version keeps its
// meaning, and a later field needs the tag "since".
func TestWire_Keys(t *testing.T) {
	t.Parallel()
	all := append([]any{envelope{}, snapshot{}}, requestTypes...)
	for _, m := range messageTypes {
		all = append(all, m)
	}
	goldentest.Compare(t, "testdata/keys.golden", fieldtest.Keys(t, all...))
}

// TestMessages_AllFields fails if a field of a message or of a request is missing from its codec.
func TestMessages_AllFields(t *testing.T) {
	t.Parallel()
	fieldtest.Check(t, fieldtest.Codec[[]Message]{
		New: allMessages,
		RoundTrip: func(sent []Message) (got []Message, err error) {
			for _, m := range sent {
				back, _, err := New(Version).Decode(m.Encode(Stamp{Version: Version}))
				if err != nil {
					return nil, err
				}
				got = append(got, back)
			}
			return got, nil
		},
		Values: []any{Enable{}},
		Local: []string{
			// Only the node that has got the request acts on these.
			"Relocate.Force", "Restart.Force", "SetAttribute.AwaitSaved",
			// The node that has asked fills it in.
			"AnswerItem.Node",
		},
	})
}

// TestSnapshot_AllFields fails if a field of the state, or of one of its parts, is missing from the snapshot.
func TestSnapshot_AllFields(t *testing.T) {
	t.Parallel()
	fieldtest.Check(t, fieldtest.Codec[*State]{
		New:       func() *State { return New(Version) },
		RoundTrip: func(s *State) (*State, error) { return Restore(s.Snapshot(), Version) },
		Values:    []any{api.ServiceStarted, Enable{}},
		Adjust: func(s *State) {
			s.Version = Version
			for _, r := range s.Records {
				s.Records = map[string]*Record{r.Name: r}
			}
		},
		Local: []string{
			// These belong to the process.
			"State.newest", "Store.ClockOffset", "Journal.onUpdate", "Attributes.observe", "eventScripts.serve",
			// These are derived from the rest, or only save work.
			"State.settled", "Store.index", "Store.relations", "Store.order", "Store.loads",
			"Record.policyIndex", "Journal.changesSeen", "Journal.dirty", "State.Decoded",
			// These describe the message that is being applied.
			"Store.now", "Store.viewPending", "Journal.from", "Journal.cause", "Journal.agentError", "Journal.out",
			"eventScripts.inTrigger",
			// The history has the words of a condition in place of its number, and the executor sets the time.
			"Candidate.Condition", "Decision.ReceivedAt",
		},
	})
}
