package state

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestDecodeCache(t *testing.T) {
	t.Parallel()
	first, second, old := New(Version), New(Version), New(Oldest)
	shared := &DecodeCache{}
	first.Decoded, second.Decoded, old.Decoded = shared, shared, shared
	stamp := Stamp{Version: Version, At: 7}
	decode := func(s *State, want Message) Message {
		got, at, err := s.Decode(want.Encode(stamp))
		if diff := cmp.Diff(want, got); err != nil || at != stamp || diff != "" {
			t.Fatalf("%v at %v (-want +got):\n%s", err, at, diff)
		}
		return got
	}
	for mark := range int64(maxCached + 1) {
		beat := HeartbeatMsg{Echoes: []Echo{{Node: 2, Mark: mark}}}
		if &decode(first, beat).(HeartbeatMsg).Echoes[0] != &decode(second, beat).(HeartbeatMsg).Echoes[0] {
			t.Fatalf("heartbeat %d was decoded twice", mark)
		}
		if _, _, err := old.Decode(beat.Encode(stamp)); !errors.Is(err, ErrVersion) {
			t.Fatalf("a member of an older release gets %v", err)
		}
	}
	if n := len(shared.envelopes); n > maxCached {
		t.Errorf("the cache has %d messages", n)
	}
	join := JoinMsg{Running: []string{"service:web"}}
	if &decode(first, join).(JoinMsg).Running[0] == &decode(second, join).(JoinMsg).Running[0] {
		t.Error("two members share a list that they may keep")
	}
}
