package executor

import (
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
)

// What node 1, the lowest one, asks the others for.
func TestHousekeeping(t *testing.T) {
	t.Parallel()
	type change = func(c *Core, r *state.Record)
	var (
		over  change = func(c *Core, _ *state.Record) { c.st.MaintenanceUntil = c.now.Unix() }
		retry change = func(c *Core, r *state.Record) { r.State, r.RetryAt = api.ServiceStopped, c.now.Unix() }
		// Node 3 is in the cluster without rgmanager.
		idle change = func(c *Core, _ *state.Record) {
			c.st.Node(3).Member, c.st.Node(3).ServicesKnown = false, false
		}
	)
	for _, tc := range []struct {
		name    string
		changes []change
		want    string
	}{
		{"the end of maintenance mode", []change{over}, "end"},
		{"not after a pause", []change{over, func(c *Core, _ *state.Record) { c.pause.active = true }}, ""},
		{"not before it has joined", []change{over, func(c *Core, _ *state.Record) { c.join.phase = phaseJoining }},
			""},
		{"a retry", []change{retry}, "retry"},
		{"neither by a time of day that is ahead",
			[]change{over, retry, func(c *Core, _ *state.Record) { c.clock.Adopt(c.now.Add(-time.Hour)) }}, ""},
		{"not of a disabled service",
			[]change{retry, func(_ *Core, r *state.Record) { r.State = api.ServiceDisabled }}, ""},
		{"not during a look", []change{retry, func(_ *Core, r *state.Record) { r.Task = record.TaskProbe }}, ""},
		{"a node may be idle", []change{idle}, "hint"},
		{"not if it is outside the cluster",
			[]change{idle, func(c *Core, _ *state.Record) { c.engine.members = nil }}, ""},
		{"not if its rgmanager is there",
			[]change{idle, func(c *Core, _ *state.Record) { c.st.Node(3).Member = true }}, ""},
	} {
		_, p, _, w := owner(t, web)
		p.housekeeper.nextAt = time.Time{}
		for _, f := range tc.changes {
			f(p.Core, w)
		}
		p.housekeeper.advance()
		got := words(p.inFlight["end of maintenance"], "end", p.inFlight["retry"], "retry",
			p.housekeeper.idleNames() != "", "hint")
		if got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestHousekeeping_Due(t *testing.T) {
	t.Parallel()
	type change = func(c *Core, r *state.Record)
	var (
		retry   change = func(c *Core, r *state.Record) { r.State, r.RetryAt = api.ServiceStopped, c.now.Unix()+4 }
		unknown change = func(c *Core, _ *state.Record) { c.st.Node(3).ServicesKnown = false }
	)
	for _, tc := range []struct {
		name    string
		changes []change
		seconds int64
	}{
		{"a retry", []change{retry}, 5},
		{"no retry", []change{retry, func(_ *Core, r *state.Record) { r.RetryAt = 0 }}, 0},
		{"a disabled service", []change{retry, func(_ *Core, r *state.Record) { r.State = api.ServiceDisabled }}, 0},
		{"a look", []change{retry, func(_ *Core, r *state.Record) { r.Task = record.TaskProbe }}, 0},
		{"it has not joined", []change{retry, func(c *Core, _ *state.Record) { c.join.phase = phaseJoining }}, 0},
		{"it is not the lowest node", []change{retry, func(c *Core, _ *state.Record) { c.self.Node = 2 }}, 0},
		{"an unknown node", []change{unknown}, 0},
		{"the end of maintenance mode is late",
			[]change{func(c *Core, _ *state.Record) { c.st.MaintenanceUntil = 1 }}, 1},
	} {
		_, p, _, w := owner(t, web)
		for _, f := range tc.changes {
			f(p.Core, w)
		}
		var next earliest
		p.housekeeper.nextDue(&next)
		if next.found != (tc.seconds != 0) || next.found && next.at.Unix() != p.now.Unix()+tc.seconds {
			t.Errorf("%s: %+v", tc.name, next)
		}
	}
}

func TestHousekeeping_DampenedAttribute(t *testing.T) {
	t.Parallel()
	for late, want := range map[int64]struct {
		asks   bool
		wakeIn int64
	}{-3: {false, 3}, 0: {true, 1}, 3: {true, 1}} {
		r, p, _, _ := owner(t, web)
		r.request(1, state.Dampen{Name: "x", Seconds: 5})
		r.request(1, state.SetAttribute{Dampened: true,
			Attribute: api.Attribute{Node: "n1", Name: "x", Value: "1", Lifetime: api.UntilReboot}})
		p.setTime(time.Unix(p.st.Attributes.DueAt()+late, 0))
		p.housekeeper.advance()
		var next earliest
		p.housekeeper.nextDue(&next)
		if p.inFlight["retry"] != want.asks || next.at.Unix() != p.now.Unix()+want.wakeIn {
			t.Errorf("%d s after its time: it has sent %v, and wakes in %v", late, p.inFlight, next.at.Sub(p.now))
		}
	}
}
