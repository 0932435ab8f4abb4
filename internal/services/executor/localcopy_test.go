package executor

import (
	"fmt"
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
)

// withCopies returns a cluster of three that has started the copies of data, and the copy of node 1. No node has a
// promotion score, so nothing is promoted.
func withCopies(t *testing.T, services string) (*rig, *localService) {
	t.Helper()
	r := newRig(t, 3, services)
	return r, r.proc(1).copyOf("service:data")
}

func TestCopy_WhatAgentsAreTold(t *testing.T) {
	t.Parallel()
	const other = `<service name="other" copies="all"><ocf name="o" agent="x:y"/></service>` +
		`<service name="top"><promote service="other"/></service>`
	numbered := func(name, copies, inside string) string {
		return fmt.Sprintf(`<service name="%s" copies="%s">%s</service>`, name, copies, inside)
	}
	const promote = `<promote service="data"/>`
	for _, c := range []struct {
		name, services   string
		promoted         bool
		max, promotedMax int
	}{
		{"one role", other + twoAgents + promoter, false, 3, 1},
		{"no role", other + numbered("data", "2", `<ocf name="a" agent="x:y"/>`), false, 2, 0},
		{"a role that has been removed", twoAgents, true, 3, 1},
		{"two roles", twoAgents + numbered("db", "2", promote), false, 3, 2},
		{"a role on each node", twoAgents + numbered("db", "all", promote), false, 3, 3},
	} {
		r, l := withCopies(t, c.services)
		l.promoted = c.promoted
		x, nodes := r.proc(1).describeCopy(l), []string{"n1", "n2", "n3"}
		if x.Service != "data" || x.Node != "n1" || !slices.Equal(x.Nodes, nodes) || !slices.Equal(x.Hosts, nodes) ||
			x.Max != c.max || x.PromotedMax != c.promotedMax {
			t.Errorf("%s: %+v", c.name, x)
		}
	}
}

func TestCopy_PrimaryIsAnotherNode(t *testing.T) {
	t.Parallel()
	r, l := withCopies(t, twoAgents+promoter)
	p := r.proc(1)
	db := p.st.Records["service:db"]
	for _, owner := range r.procs {
		db.State, db.Owner, db.OwnerInstance = api.ServiceStarted, owner.self.Node, owner.self.Instance
		if got := p.describeCopy(l).Primary; (got == "") != (owner == p) {
			t.Errorf("node 1 hears of the primary %q, and it is node %d", got, db.Owner)
		}
	}
}

func TestCopy_IsDemotedBeforeItsStop(t *testing.T) {
	t.Parallel()
	r, l := withCopies(t, twoAgents+promoter)
	l.promoted, r.slow["1: demote b"], r.slow["1: demote a"] = true, true, true
	routine := &errand{copy: l, may: func() bool { return false }}
	r.proc(1).addErrand(routine, func(e *errand) { e.call(l.tree.Promotables()[0], resource.ActionPromote, nil) })
	r.ask(1, "disable", "data@n1", 0)
	r.wait(NotifyLimit + TickEvery) // the notification is behind that errand
	r.want("1: demote b")
	r.end("1: demote b")
	r.want("1: demote a")
	r.fails["1: status a"] = true // the copy is stopped also if that cannot be confirmed
	r.end("1: demote a")
	r.want("1: status a", "1: stop b", "1: stop a", "1: stop data")
	if _, called := r.calls["1: promote a"]; called || !routine.canceled {
		t.Error("an errand that had no permission has run, or still waits")
	}
}

func TestCopy_Checks(t *testing.T) {
	t.Parallel()
	const mixed = `<service name="data" copies="all"><ocf name="a" agent="x:y"/>` +
		`<ocf name="b" agent="x:y" promotable="0"/></service>`
	const promoted, failed = resource.ExitPromoted, resource.ExitFailedPromoted
	for _, c := range []struct {
		name, services    string
		resource          int
		purpose           purpose
		exit, want        int
		promoted, demoted bool
	}{
		{"promoted by somebody else", mixed + promoter, 0, forStatus, promoted, 0, true, true},
		{"found so at the start of rgmanager", mixed + promoter, 0, forAdopt, promoted, 0, true, false},
		{"failed in its role", mixed + promoter, 0, forStatus, failed, failed, true, false},
		{"not promotable", mixed + promoter, 1, forStatus, promoted, 0, false, false},
		{"no <promote>", mixed, 0, forStatus, promoted, 0, false, false},
	} {
		r, l := withCopies(t, c.services)
		p := r.proc(1)
		got := p.checkedCopy(&job{service: l, purpose: c.purpose}, resourcesOf(l)[c.resource], c.exit)
		if got != c.want || l.promoted != c.promoted || p.hasErrand(l) != c.demoted {
			t.Errorf("%s: status %d, promoted %t, to be demoted %t", c.name, got, l.promoted, p.hasErrand(l))
		}
		p.Close()
	}
}

func TestCopy_FrozenRoleIsNotDemoted(t *testing.T) {
	t.Parallel()
	r, l := withCopies(t, twoAgents+promoter)
	r.ask(1, "freeze", "db", 0)
	p := r.proc(1)
	p.checkedCopy(&job{service: l, purpose: forStatus}, resourcesOf(l)[0], resource.ExitPromoted)
	if p.hasErrand(l) {
		t.Error("it is demoted")
	}
}

// A copy's stop waits for the services that need it, but only for those that will stop.
func TestCopy_AboutToStop(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name string
		do   func(c *Core, l *localService, r *state.Record)
		want bool
	}{
		{"it runs", func(*Core, *localService, *state.Record) {}, false},
		{"it is checked", func(_ *Core, l *localService, _ *state.Record) {
			l.job = &job{op: resource.Status, purpose: forStatus}
		}, false},
		{"it may be adopted", func(_ *Core, l *localService, _ *state.Record) {
			l.job = &job{op: resource.Status, purpose: forAdopt}
		}, true},
		{"its start is broken off", func(_ *Core, l *localService, _ *state.Record) {
			l.job = &job{op: resource.Start, abandoned: true}
		}, true},
		{"it has another owner", func(_ *Core, _ *localService, r *state.Record) { r.Owner = 2 }, true},
		{"its stop has failed", func(_ *Core, l *localService, r *state.Record) {
			r.Owner, l.stopFailed = 2, true
		}, false},
		{"it has no tree", func(_ *Core, l *localService, r *state.Record) { r.Owner, l.tree = 2, nil }, false},
		{"an heir runs it", func(_ *Core, l *localService, r *state.Record) {
			r.Owner, l.takeover = 2, &takeover{}
		}, false},
		{"the join is under way", func(c *Core, _ *localService, r *state.Record) {
			r.Owner, c.join.phase = 2, phaseJoining
		}, false},
		{"it is half started at a join", func(c *Core, l *localService, _ *state.Record) {
			c.join.phase, l.started = phaseInit, false
		}, true},
		{"it is whole at the first join", func(c *Core, l *localService, _ *state.Record) {
			c.join.phase, c.join.initialized, l.initDone = phaseInit, false, false
		}, false},
		{"it is new at a later join", func(c *Core, l *localService, _ *state.Record) {
			c.join.phase, l.initDone, l.possiblyRunning = phaseInit, false, false
		}, false},
	} {
		p := newRig(t, 3, web).proc(1)
		l := p.local("service:web")
		c.do(p.Core, l, p.st.Records[l.name])
		if got := p.aboutToStop(l); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}
