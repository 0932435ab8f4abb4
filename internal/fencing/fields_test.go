package fencing

import (
	"testing"

	"github.com/haobox/haobox/internal/util/fieldtest"
)

// TestCommand_AllFields fails if no kind of command carries a field.
func TestCommand_AllFields(t *testing.T) {
	t.Parallel()
	var kinds []any
	for k := kindNewDaemon; k <= kindProof; k++ {
		kinds = append(kinds, k)
	}
	fieldtest.Check(t, fieldtest.Codec[command]{
		RoundTrip: func(c command) (command, error) { return decodeCommand(c.encode()) },
		Local:     []string{"command.version"}, // It chooses the format, and 0 stands for the newest.
		Variants:  kinds,
	})
}

// TestState_AllFields fails if a field of the state is missing from the snapshot.
func TestState_AllFields(t *testing.T) {
	t.Parallel()
	fieldtest.Check(t, fieldtest.Codec[*state]{
		RoundTrip: func(s *state) (*state, error) { return decodeState(s.encode()) },
		Adjust:    func(s *state) { s.version = version },
		Local:     []string{"state.transitions"}, // They are only for the log.
	})
}
