package availability

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
)

// A node that was down during the rename has the old name in its file, which it may read after its first observation.
func TestRecorder_FollowsARename(t *testing.T) {
	t.Parallel()
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	saved := Saved{"old": {Spans: []api.Span{{From: 1, To: 2, Condition: api.SeenDown}}}}
	all := []Observation{{Service: "new", Formerly: "old", Condition: api.SeenUp}}
	for _, loadsLate := range []bool{false, true} {
		r := NewRecorder(now)
		if loadsLate {
			r.ObserveAll(all, true)
		}
		r.Load(saved)
		r.ObserveAll(all, true)
		if spans := r.Of("new").Spans; len(spans) != 2 || spans[0].Condition != api.SeenDown || r.NeverRan() != nil {
			t.Errorf("loaded late: %t: got %+v, never ran: %v", loadsLate, spans, r.NeverRan())
		}
	}
}
