package maintenance

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestEvacuation_ToMoveBack(t *testing.T) {
	t.Parallel()
	on := func(owner cluster.NodeID, state, peer api.HealthState) api.Status {
		return api.Status{Services: []api.Service{{
			Name: "service:a", State: api.ServiceStarted, Owner: owner,
			Health: api.ServiceHealth{State: state, Peer: peer},
		}}}
	}
	const good, bad = api.HealthPassing, api.HealthFailing
	for name, c := range map[string]struct {
		before, now   api.Status
		standby, want bool
	}{
		"it serves":           {on(1, good, good), on(2, good, good), false, false},
		"it fails":            {on(1, good, good), on(2, bad, ""), false, true},
		"it is not reached":   {on(1, good, good), on(2, good, bad), false, true},
		"it never was":        {on(1, good, bad), on(2, good, bad), false, false},
		"it had yet to pass":  {on(1, api.HealthPending, ""), on(2, bad, ""), false, false},
		"it has not moved":    {on(1, good, good), on(1, bad, ""), false, false},
		"it was on another":   {on(2, good, good), on(2, bad, ""), false, false},
		"an earlier decision": {on(1, good, good), on(2, bad, ""), true, false},
	} {
		e := evacuation{node: &api.Node{ID: 1, Standby: c.standby}, before: c.before}
		e.unserved = map[string]string{}
		e.observe(&c.now)
		if got := e.toMoveBack(&c.now) != nil; got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}

	home, away := on(1, good, good), on(2, api.HealthPending, "")
	away.Services[0].State, away.Services[0].Wait.For = api.ServiceStarting, api.WaitForHealth
	e := evacuation{node: &api.Node{ID: 1}, before: home, after: on(2, "", ""), unserved: map[string]string{}}
	for i, st := range []api.Status{home, away, home} {
		e.observe(&st)
		if back := i == 2; e.moving(st.Services[0]) == back || (e.toMoveBack(&st) != nil) != back {
			t.Errorf("look %d at a service that rgmanager brings back is misjudged", i)
		}
	}
}

func TestEvacuation_EndsAfterAFailedStart(t *testing.T) {
	t.Parallel()
	s := api.Service{Name: "service:a", State: api.ServiceStarted, Owner: 1, LastOwner: 2}
	s.Failures.Last = time.Unix(1, 0)
	plan := api.Status{Services: []api.Service{s}}
	e := evacuation{node: &api.Node{ID: 1}, before: plan, after: plan}
	if !e.moving(s) {
		t.Error("an old failure ends the wait")
	}
	s.Failures.Last, s.Transition = time.Unix(2, 0), time.Unix(3, 0)
	if e.moving(s) {
		t.Error("the wait goes on for a service that has failed and come back")
	}
}
