//go:build linux

package lifecycle

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
)

// The loss of a node makes rgmanager try a failed service again, and the plan assumes that this start succeeds.
func TestMovesOf_LeavesOutWhatIsDown(t *testing.T) {
	t.Parallel()
	st := &api.Status{
		Nodes: []api.Node{{ID: 1, Name: "n1"}, {ID: 2, Name: "n2"}},
		Services: []api.Service{
			{Name: "service:broken", State: api.ServiceStopped, Reason: "n1: the start has failed"},
			{Name: "service:spare@n1", State: api.ServiceStopped, InstanceOf: "service:spare", InstanceOn: "n1"},
			{Name: "service:web", State: api.ServiceStarted, Owner: 2, OwnerName: "n2"},
		},
	}
	var plan whatif.Answer
	for _, s := range st.Services {
		plan.Effects = append(plan.Effects, whatif.Effect{Service: s.Name, From: s.OwnerName, To: "n1"})
	}
	want := []string{"service:spare@n1", "service:web"}
	if diff := cmp.Diff(want, movesOf(st, plan, "n2").Services); diff != "" {
		t.Errorf("the services to wait for (-want +got):\n%s", diff)
	}
}

// The second attempt to stop a node must drain it too, although the first has shown that the service fails elsewhere.
func TestMovesOf_CountsOnASuspect(t *testing.T) {
	t.Parallel()
	st := &api.Status{Services: []api.Service{{Name: "service:web", State: api.ServiceStarted, Owner: 1}}}
	plan := whatif.Answer{
		Effects: []whatif.Effect{{Service: "service:web", From: "n1"}},
		Gaps:    []whatif.Gap{{Topic: whatif.OfService, Service: "service:web", Suspect: "n2", Text: "it has failed"}},
	}
	if m := movesOf(st, plan, "n1"); len(m.Services) != 1 || !strings.Contains(m.lines[0], "web to n2") {
		t.Errorf("the moves are %q, and the person hears %q", m.Services, m.lines)
	}
}

// A node that has left in order is not fenced, so nothing has ended a service that could not be stopped there.
func TestPlanMoves_FailedOnOfflineNode(t *testing.T) {
	t.Parallel()
	st := &api.Status{
		Nodes:    []api.Node{{ID: 1, Name: "n1"}, {ID: 2, Name: "n2"}},
		Services: []api.Service{{Name: "service:web", State: api.ServiceFailed, LastOwner: 2}},
	}
	if _, err := planMoves(whatif.Answer{}, st, st.Node("n1")); err != nil {
		t.Errorf("another node: %v", err)
	}
	_, err := planMoves(whatif.Answer{}, st, st.Node("n2"))
	if err == nil || !strings.Contains(err.Error(), "web has failed on n2") {
		t.Errorf("the node of the failure: %v", err)
	}
}

func TestPlanMoves_AfterAnOldFailure(t *testing.T) {
	t.Parallel()
	st := &api.Status{
		Nodes:    []api.Node{{ID: 1, Name: "n1", RGManager: true}},
		Services: []api.Service{{Name: "service:web", State: api.ServiceStarted, Owner: 1}},
	}
	for effect, want := range map[whatif.Effect]string{
		{To: "n2"}: "web to n2", {To: "n1"}: "web to another node", {To: "n1", Stays: true}: "", {}: "",
	} {
		effect.Service, effect.From = "service:web", "n1"
		drain := whatif.Answer{Effects: []whatif.Effect{effect}, Gaps: []whatif.Gap{{Topic: whatif.OfService}}}
		moves, err := planMoves(drain, st, st.Node("n1"))
		if strings.Join(moves, "") != want || (err != nil) != (want == "") {
			t.Errorf("%v: got %q and %v, want %q", effect, moves, err, want)
		}
	}
}
