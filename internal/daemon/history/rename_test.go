package history

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
)

// A service is called a, b, and a again. While it is b, another service has the name a for a while.
func TestEvents_FollowRenames(t *testing.T) {
	t.Parallel()
	var l Log
	for i, d := range []api.Decision{
		{Service: "b", Why: "an earlier b"}, {Service: "a", Why: "1"}, {Service: "b", Formerly: "a", Why: "2"},
		{Service: "a", Why: "another a"}, {Service: "b", Why: "3"}, {Service: "a", Formerly: "b", Why: "4"},
		{Service: "a", Why: "5"},
	} {
		d.Serial = uint64(i)
		l.Add(d.Event(time.Date(2027, 1, 1, i, 0, 0, 0, time.UTC).Unix()))
	}
	for _, kind := range []api.EventKind{"", api.EventDecided} {
		var got []string
		for _, e := range l.Events(api.EventQuery{Kind: kind, Service: "a"}) {
			got = append(got, e.Service+e.Decision.Service+e.Decision.Why)
		}
		if diff := cmp.Diff([]string{"aa1", "aa2", "aa3", "aa4", "aa5"}, got); diff != "" {
			t.Errorf("kind %q (-want +got):\n%s", kind, diff)
		}
	}
	if first := l.Events(api.EventQuery{})[2]; first.Decision.Service != "b" {
		t.Errorf("the query has changed the log: %+v", first.Decision)
	}
}
