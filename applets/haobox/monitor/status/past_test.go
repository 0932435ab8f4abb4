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

// TestTimeline_AfterRestart has only the histories, as a ricci that has just started.
func TestTimeline_AfterRestart(t *testing.T) {
	t.Parallel()
	at := func(second int64) time.Time { return time.Unix(second, 1e6) }
	past := []api.Event{
		{Time: at(1), Kind: api.EventJoined, Node: "a"}, {Time: at(2), Kind: api.EventJoined, Node: "a"},
		{Time: at(10), Kind: api.EventConfigured, Version: 7, By: "ann", Node: "a", Detail: "haobox config apply"},
		{Time: at(30), Kind: api.EventMaintenanceOn, By: "bob: new switch"},
		{Time: at(40), Kind: api.EventMaintenanceOff},
		{Time: at(50), Kind: api.EventQuorumLost, Node: "a", Detail: "a"},
		{Time: at(60), Kind: api.EventQuorumRegained, Node: "a"},
	}
	decisions := []api.Decision{
		{Time: at(20), Service: "service:web", Node: "a", From: "stopped", To: "starting", Cause: "it is new"},
		{Time: at(70), Service: "service:web", From: "started", To: "stopping",
			Cause: api.RequestCause("disable", "root")},
		{Time: at(80), Service: "service:web", Node: "b", From: "disabled", To: "starting",
			Cause: api.RequestCause("enable", "root")},
	}
	var got []string
	for _, e := range Timeline(nil, past, decisions, twoNodes(t)) {
		got = append(got, e.Text)
	}
	if diff := cmp.Diff([]string{"a joined the cluster", "ann changed the configuration to version 7",
		"web started on a",
		"Maintenance mode was turned on by bob", "Maintenance mode was turned off", "Quorum lost on a",
		"Quorum gained on a",
		"web stopping on a", "web disabled on a", "web starting on b"}, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
