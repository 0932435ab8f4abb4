package history

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
)

func TestStory_Summary(t *testing.T) {
	t.Parallel()
	const lost = "was fenced because it stopped responding, and has not rejoined."
	for _, tc := range []struct {
		state api.FenceState
		// events has "KIND:DETAIL", one for each minute. "hour" lets one pass.
		events, want string
	}{
		{api.NodeOff, "requested:fence lost fenced",
			"was fenced because ann asked to fence it, and has not rejoined."},
		{api.NodeOff, "lost requested:fence fenced", lost},
		{api.NodeOff, "requested:stop lost fenced", lost},
		{api.NodeOff, "requested:fence hour lost fenced", lost},
		{api.NodeOff, "reported:logoff refuted lost fence-failed hour fenced", lost},
		{api.NodeVictim, "reported:logoff lost", "is waiting to be fenced after a report from ann (logoff)."},
		{api.NodeLeft, "requested:reboot left", "left the cluster cleanly because ann asked to reboot it."},
		{api.NodeLeft, "requested:stop left joined left", "left the cluster cleanly."},
		{api.NodeMember, "lost joined", "is a member of the cluster."},
		{api.NodeMember, "lost fenced joined",
			"is a member of the cluster; it was last fenced at 1970-01-01 00:02:00 because it stopped responding."},
	} {
		var events []api.Event
		at := time.Unix(0, 0)
		for word := range strings.FieldsSeq(tc.events) {
			at = at.Add(time.Minute)
			if word == "hour" {
				at = at.Add(time.Hour)
			}
			kind, detail, _ := strings.Cut(word, ":")
			events = append(events, api.Event{Time: at, Kind: api.EventKind(kind), Node: "n2", By: "ann",
				Detail: detail, Op: &api.FenceOp{Start: at, End: at, How: api.HowAgent}})
		}
		s := Story{Node: "n2", State: tc.state, Lines: Narrate("n2", events)}
		if got := s.Summary(time.UTC); got != "n2 "+tc.want {
			t.Errorf("%s: %s", tc.events, got)
		}
	}
}

func TestStory_FencedForAFailedStop(t *testing.T) {
	t.Parallel()
	stop := api.Origin{Cause: api.CauseStopFailed, Service: "service:shop", Node: "n2", Action: api.ActionStop}
	for to, want := range map[string]string{
		"stopping": "n2 was fenced because shop could not be stopped there, and has not rejoined.",
		"failed":   "n2 was fenced because it stopped responding, and has not rejoined.",
	} {
		at, end := time.Unix(10, 0), time.Unix(11, 0)
		s := Story{Node: "n2", State: api.NodeOff, Lines: Narrate("n2", []api.Event{
			api.Decision{Service: stop.Service, Origin: stop, From: "stopping", To: to}.Event(9),
			{Time: at, Kind: api.EventLost, Node: "n2", By: "n1"},
			{Time: end, Kind: api.EventFenced, Node: "n2", By: "n1", Op: &api.FenceOp{Start: at, End: end}},
		})}
		if got := s.Summary(time.UTC); got != want {
			t.Errorf("%s: %s", to, got)
		}
	}
}
