package executor

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestState_Processes(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.st.node(1).Instance++
	if !w.st.ownerLost(w.web) {
		t.Error("a new process owns what the last one did")
	}
	w.goes(2, cluster.Died)
	w.st.from = members(2)[0]
	if w.st.sender() != nil {
		t.Error("a process that has gone is heard")
	}
	if got := w.st.names([]cluster.NodeID{0, 1, 7}); got != "none, lnx1, node7" {
		t.Errorf("the names are %q", got)
	}
}

func TestState_Set(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.now++
	w.ask(Freeze, 0)
	w.ask(Freeze, 0)
	if len(w.st.changes) != 1 || w.web.Transition == w.now {
		t.Errorf("two freezes are these changes: %+v", w.st.changes)
	}
}

// The order must not depend on the node. Priorities count only with central processing.
func TestState_Order(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for _, name := range []string{"c", "a", "d", "b"} {
		w.add(name, 0, svcPolicy{}).State = api.ServiceFailed
	}
	w.configure(2, svcPolicy{Name: "service:z", Priority: 2}, svcPolicy{Name: w.web.Name, Priority: 1})
	if got := w.String(); got != "z stopped, not known; web started on 1; a failed; b failed; c failed; d failed" {
		t.Error(got)
	}
}

func TestState_LogNamesItsSubject(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.ask(NodeStandby, 2)
	w.ask(UserStop, 0)
	if n := w.st.notes; n[0].about != 2 || n[len(n)-1].service != w.web.Name {
		t.Errorf("%+v", n)
	}
}

// Releases may word things differently, so the checksum covers only what decides.
func TestSnapshot_Sum(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	sum := w.st.sum()
	w.web.Cause, w.web.Reason, w.st.disarmedBy = "a", "b", "c"
	w.st.decide(Decision{Node: 1})
	if w.st.sum() != sum {
		t.Error("words change it")
	}
	w.web.Owner++
	if w.st.sum() == sum {
		t.Error("the owner does not")
	}
}

func TestSnapshot_Invalid(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(s *state, r *record){
		"":                     func(_ *state, r *record) { r.State = api.ServiceMigrating },
		"no name":              func(_ *state, r *record) { r.Name = "" },
		"a state is too low":   func(_ *state, r *record) { r.State = api.ServiceStopped - 1 },
		"a state is too high":  func(_ *state, r *record) { r.State = api.ServiceMigrating + 1 },
		"an unknown task":      func(_ *state, r *record) { r.Task = taskLast },
		"an unknown next step": func(_ *state, r *record) { r.Then = thenLast },
		"a service twice":      func(s *state, r *record) { s.order, s.records["x"] = []*record{r, r}, r },
		"node 0":               func(s *state, _ *record) { s.nodes[0].ID = 0 },
		"a node twice":         func(s *state, _ *record) { s.nodes[0].ID = 2 },
	} {
		w := newWorld(t)
		change(w.st, w.web)
		if _, err := restore(w.st.snapshot()); errors.Is(err, ErrMessage) != (name != "") {
			t.Errorf("%q: the error is %v", name, err)
		}
	}
	good := newWorld(t).st.snapshot()
	for _, b := range []string{"RS", "XS" + string(good[2:]), "RX" + string(good[2:])} {
		if _, err := restore([]byte(b)); !errors.Is(err, ErrMessage) {
			t.Errorf("%.3q: the error is %v", b, err)
		}
	}
	w := newWorld(t)
	slices.Reverse(w.st.nodes)
	if st, err := restore(w.st.snapshot()); err != nil || describeNodes(st) != "1mjqks 2mjqks 3mjqks" {
		t.Errorf("the nodes are not sorted; %v", err)
	}
}

// What node 1, the lowest one, asks the others for.
func TestHousekeeping(t *testing.T) {
	t.Parallel()
	type change = func(c *Core, r *record)
	var (
		over  change = func(c *Core, _ *record) { c.st.disarmed = c.now.Unix() }
		retry change = func(c *Core, r *record) { r.State, r.RetryAt = api.ServiceStopped, c.now.Unix() }
		// Node 3 has been in the cluster without rgmanager for just as long as the option allows.
		idle change = func(c *Core, _ *record) {
			c.opt.AssumeIdle, c.now = time.Minute, c.now.Add(time.Minute)
			c.st.node(3).Member, c.st.node(3).Known = false, false
		}
	)
	for _, tc := range []struct {
		name    string
		changes []change
		want    string
	}{
		{"the end of disarming", []change{over}, "arm"},
		{"not after a pause", []change{over, func(c *Core, _ *record) { c.doubt.active = true }}, ""},
		{"not before it has joined", []change{over, func(c *Core, _ *record) { c.join.phase = phaseJoining }}, ""},
		{"a retry", []change{retry}, "retry"},
		{"not of a disabled service", []change{retry, func(_ *Core, r *record) { r.State = api.ServiceDisabled }}, ""},
		{"not during a look", []change{retry, func(_ *Core, r *record) { r.Task = taskLook }}, ""},
		{"a node is taken to be idle", []change{idle}, "idle, hint"},
		{"not if it came later",
			[]change{idle, func(c *Core, _ *record) { c.engine.since[3] = c.engine.since[3].Add(1) }}, "hint"},
		{"not if node 1 did", []change{idle, func(c *Core, _ *record) { c.join.readyAt = c.join.readyAt.Add(1) }},
			"hint"},
		{"not if it is outside the cluster",
			[]change{idle, func(c *Core, _ *record) { c.engine.setMembers(cluster.Membership{}, c.now) }}, ""},
		{"not if its rgmanager is there", []change{idle, func(c *Core, _ *record) { c.st.node(3).Member = true }}, ""},
	} {
		_, p, _, w := owner(t, web)
		p.chores.nextAt = time.Time{}
		for _, f := range tc.changes {
			f(p.Core, w)
		}
		p.housekeeping()
		assumed := p.sent[fmt.Sprint(cmdAssume, 3)]
		got := words(p.sent["arm"], "arm", p.sent["retry"], "retry", assumed, "idle", p.idleNames() != "", "hint")
		if got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestHousekeeping_Due(t *testing.T) {
	t.Parallel()
	type change = func(c *Core, r *record)
	var (
		retry   change = func(c *Core, r *record) { r.State, r.RetryAt = api.ServiceStopped, c.now.Unix()+4 }
		option  change = func(c *Core, _ *record) { c.opt.AssumeIdle = time.Minute }
		unknown change = func(c *Core, _ *record) { c.st.node(3).Known = false }
	)
	for _, tc := range []struct {
		name    string
		changes []change
		seconds int64
	}{
		{"a retry", []change{retry}, 5},
		{"no retry", []change{retry, func(_ *Core, r *record) { r.RetryAt = 0 }}, 0},
		{"a disabled service", []change{retry, func(_ *Core, r *record) { r.State = api.ServiceDisabled }}, 0},
		{"a look", []change{retry, func(_ *Core, r *record) { r.Task = taskLook }}, 0},
		{"it has not joined", []change{retry, func(c *Core, _ *record) { c.join.phase = phaseJoining }}, 0},
		{"it is not the lowest node", []change{retry, func(c *Core, _ *record) { c.self.Node = 2 }}, 0},
		{"a node may become idle", []change{option, unknown}, 1},
		{"not without the option", []change{unknown}, 0},
		{"all are known", []change{option}, 0},
		{"the end of disarming is late", []change{func(c *Core, _ *record) { c.st.disarmed = 1 }}, 1},
	} {
		_, p, _, w := owner(t, web)
		for _, f := range tc.changes {
			f(p.Core, w)
		}
		var next earliest
		p.choresDue(&next)
		if next.found != (tc.seconds != 0) || next.found && next.at.Unix() != p.now.Unix()+tc.seconds {
			t.Errorf("%s: %+v", tc.name, next)
		}
	}
}
