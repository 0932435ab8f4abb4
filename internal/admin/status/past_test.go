package status

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
)

// TestTimeline_Unobserved: last night is on the timeline, and what this node has seen itself is there once.
func TestTimeline_Unobserved(t *testing.T) {
	t.Parallel()
	conf := twoNodes(t)
	b := func(second int64, kind api.EventKind) api.Event {
		return api.Event{Time: time.Unix(second, 0), Kind: kind, Node: "b"}
	}
	op := api.FenceOp{Name: "b", Master: 1, OK: true, How: api.HowAgent, Reason: api.ReasonNode,
		Start: time.Unix(6, 0), End: time.Unix(7, 0)}
	past := []api.Event{b(1, api.EventLost), op.Event(conf), b(50, api.EventJoined), b(500, api.EventLeft),
		b(902, api.EventJoined)}
	observed := []Mark{{Time: time.Unix(900, 0), Kind: Joined, Node: "b"}}
	var got []string
	for _, e := range Timeline(observed, past, nil, conf) {
		got = append(got, fmt.Sprint(e.Kind, " ", e.Time.Unix()))
	}
	if diff := cmp.Diff([]string{"lost 1", "fencing 6", "fenced 7", "joined 50", "left 500", "joined 900"},
		got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
