package executor

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// withInstances returns a cluster of three that has started the instances of data, and the instance of node 1. No node
// has a promotion score, so nothing is promoted.
func withInstances(t *testing.T, services string) (*rig, *localService) {
	t.Helper()
	r := newRig(t, 3, services)
	return r, r.proc(1).services.instanceOf("service:data")
}

func TestInstance_WhatAgentsAreTold(t *testing.T) {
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
		r, l := withInstances(t, c.services)
		l.FoundRole(c.promoted)
		x, nodes := r.proc(1).services.describeInstance(l), []string{"n1", "n2", "n3"}
		if x.Service != "data" || x.Node != "n1" || !slices.Equal(x.Nodes, nodes) || !slices.Equal(x.Hosts, nodes) ||
			x.Max != c.max || x.PromotedMax != c.promotedMax {
			t.Errorf("%s: %+v", c.name, x)
		}
	}
}

func TestInstance_PrimaryIsAnotherNode(t *testing.T) {
	t.Parallel()
	r, l := withInstances(t, twoAgents+promoter)
	p := r.proc(1)
	db := p.st.Records["service:db"]
	for _, owner := range r.procs {
		db.State, db.Owner, db.OwnerInstance = api.ServiceStarted, owner.self.Node, owner.self.Instance
		if got := p.services.describeInstance(l).Primary; (got == "") != (owner == p) {
			t.Errorf("node 1 hears of the primary %q, and it is node %d", got, db.Owner)
		}
	}
}

func TestInstance_IsDemotedBeforeItsStop(t *testing.T) {
	t.Parallel()
	r, l := withInstances(t, twoAgents+promoter)
	r.slow["1: demote b"], r.slow["1: demote a"] = true, true
	l.FoundRole(true)
	routine := &sequence{instance: l, may: func() bool { return false }}
	r.proc(1).sequences.add(routine, func(seq *sequence) {
		seq.call(l.Tree().Promotables()[0], resource.ActionPromote, nil)
	})
	r.ask(1, "disable", "data@n1", 0)
	r.wait(NotifyLimit + TickEvery) // the notification is behind that sequence
	r.want("1: demote b")
	r.end("1: demote b")
	r.want("1: demote a")
	r.fails["1: status a"] = true // the instance is stopped also if that cannot be confirmed
	r.end("1: demote a")
	r.want("1: status a", "1: stop b", "1: stop a", "1: stop data")
	if _, called := r.calls["1: promote a"]; called || !routine.canceled {
		t.Error("a sequence that had no permission has run, or still waits")
	}
}

func TestInstance_Checks(t *testing.T) {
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
		r, l := withInstances(t, c.services)
		p := r.proc(1)
		got := p.roles.takeInstanceCheck(&job{service: l, purpose: c.purpose}, resourcesOf(l)[c.resource], c.exit)
		if got != c.want || l.Promoted() != c.promoted || p.sequences.has(l) != c.demoted {
			t.Errorf("%s: status %d, promoted %t, to be demoted %t", c.name, got, l.Promoted(), p.sequences.has(l))
		}
		p.Close()
	}
}

func TestInstance_FrozenRoleIsNotDemoted(t *testing.T) {
	t.Parallel()
	r, l := withInstances(t, twoAgents+promoter)
	r.ask(1, "freeze", "db", 0)
	p := r.proc(1)
	p.roles.takeInstanceCheck(&job{service: l, purpose: forStatus}, resourcesOf(l)[0], resource.ExitPromoted)
	if p.sequences.has(l) {
		t.Error("it is demoted")
	}
}

// An instance's stop waits for the services that need it, but only for those that will stop.
func TestInstance_AboutToStop(t *testing.T) {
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
			r.Owner = 2
			l.EndStop(false, false)
		}, false},
		{"it has no tree", func(_ *Core, l *localService, r *state.Record) { r.Owner = 2; l.setTree(nil) }, false},
		{"a successor runs it", func(_ *Core, l *localService, r *state.Record) {
			r.Owner, l.takeover = 2, &takeover{}
		}, false},
		{"the join is under way", func(c *Core, _ *localService, r *state.Record) {
			r.Owner, c.join.phase = 2, phaseJoining
		}, false},
		{"it is half started at a join", func(c *Core, l *localService, _ *state.Record) {
			c.join.phase = phaseInit
			l.Degrade()
		}, true},
		{"it is whole at the first join", func(c *Core, l *localService, _ *state.Record) {
			c.join.phase, c.join.initialized = phaseInit, false
			l.uninitialize()
		}, false},
		{"it is new at a later join", func(c *Core, l *localService, _ *state.Record) {
			c.join.phase = phaseInit
			l.uninitialize()
			l.setPossiblyRunning(false)
		}, false},
	} {
		p := newRig(t, 3, web).proc(1)
		l := p.services.get("service:web")
		c.do(p.Core, l, p.st.Records[l.Name()])
		if got := p.services.aboutToStop(l); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}

func TestInstance_Relations(t *testing.T) {
	t.Parallel()
	const more = `<service name="far" copies="all" domain="only1"/>` +
		`<service name="db" copies="all"><promote service="data"/></service>`
	for _, c := range []struct {
		name, want string
		change     func([]state.ServicePolicy)
	}{
		{"a role needs its instance", "[service:data]", func([]state.ServicePolicy) {}},
		{"not one that comes later", "[]", slices.Reverse[[]state.ServicePolicy]},
		{"nor itself", "[]", func(all []state.ServicePolicy) {
			for _, p := range all {
				for i := range p.Require {
					p.Require[i].Service = p.BaseName()
				}
			}
		}},
	} {
		p := newRig(t, 3, twoAgents+more+web).proc(2)
		plain, role := p.services.get("service:web"), p.services.instanceOf("service:db")
		plain.needs = []string{"service:data"} // from an older configuration
		c.change(p.conf.policy.Services)
		p.services.indexRelations(&resource.Set{Tree: slices.Collect(maps.Values(p.conf.tree))})
		if got := fmt.Sprint(role.needs); got != c.want || plain.needs != nil {
			t.Errorf("%s: it needs %s, and web needs %v", c.name, got, plain.needs)
		}
		if len(p.services.instances) != 2 || !slices.Equal(p.services.dependents, []*localService{role}) {
			t.Errorf("%s: %d instances, and %d services that need others", c.name, len(p.services.instances),
				len(p.services.dependents))
		}
	}
}

// The state may still name nodes and services that the configuration of this node has lost.
func TestInstance_OutOfTheConfiguration(t *testing.T) {
	t.Parallel()
	r, l := withInstances(t, twoAgents+promoter)
	p := r.proc(1)
	conf, db := p.conf.current.Config, p.st.Records["service:db"]
	conf.Node("n2").Address = "192.0.2.2"
	all := p.conf.policy.Services
	all[slices.IndexFunc(all, func(x state.ServicePolicy) bool { return x.Name == "service:data@n3" })].Name += "x"
	owner := p.st.Node(3)
	owner.ID, db.State, db.Owner, db.OwnerInstance = 9, api.ServiceStarted, 9, owner.Instance
	if x := p.services.describeInstance(l); !slices.Equal(x.Hosts, []string{"n1", "192.0.2.2", "n3x"}) ||
		x.Primary != "" {
		t.Errorf("the agents are told %+v", x)
	}
	role := p.services.get("service:db")
	role.BeginStart()
	role.setTree(p.conf.tree[role.Name()])
	if p.services.roleOf(l) != role ||
		p.services.roleOf(&localService{localInstance: localInstance{clone: "service:other"}}) != nil {
		t.Error("the role belongs to the wrong instance")
	}
	delete(p.st.Records, role.Name())
	if p.roles.takeInstanceCheck(&job{service: l}, resourcesOf(l)[0], resource.ExitPromoted); !l.Promoted() {
		t.Error("the instance below a role that still runs here does not count as promoted")
	}
	p.self.Node = 9
	if got := p.nameHere(l.Tree()); got != resource.InstanceName(l.clone, p.opt.Name) {
		t.Errorf("a node that was removed calls its instance %s", got)
	}
	role.setTree(nil)
	l.setTree(nil)
	if p.services.roleOf(l) != nil || p.services.instanceOf(l.clone) != nil {
		t.Error("a service without a tree was found")
	}
}

// TestInstance_AwaitsOthers: what a job of a promoted instance waits for, and what it breaks off.
func TestInstance_AwaitsOthers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name          string
		op            resource.Op
		change        func(p *proc, l *localService)
		demoted, wait bool
	}{
		{"a repair of something else", resource.CondStop, func(*proc, *localService) {}, false, false},
		{"a repair of the promoted resource", resource.CondStop,
			func(_ *proc, l *localService) { resourcesOf(l)[0].NeedStop = true }, true, true},
		{"or of its parent", resource.CondStop,
			func(_ *proc, l *localService) { l.Tree().NeedStop = true }, true, true},
		{"a service that needs this very instance stops first", resource.Stop, func(p *proc, l *localService) {
			role := p.services.get("service:db")
			role.needs, role.job = []string{l.Name()}, &job{op: resource.Stop}
		}, false, true},
		{"it does not wait for itself", resource.Stop, func(p *proc, l *localService) {
			l.needs, l.job, p.services.dependents = []string{l.Name()}, &job{op: resource.Stop}, []*localService{l}
		}, true, true},
	} {
		r, l := withInstances(t, twoAgents+promoter)
		p, j, foreign := r.proc(1), &job{service: l, op: c.op}, &sequence{instance: &localService{}}
		l.FoundRole(true)
		p.sequences.add(foreign, func(*sequence) {})
		c.change(p, l)
		if wait := p.jobs.clearWayOrWait(j); wait != c.wait || j.demoted != c.demoted || foreign.canceled {
			t.Errorf("%s: waits %t, demotes %t, cancels another instance's sequence %t",
				c.name, wait, j.demoted, foreign.canceled)
		}
		p.Close()
	}
}

// TestSequence_Call: what the agent of a sequence is told, and what counts of its answer.
func TestSequence_Call(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		action                              string
		enforce, probe                      bool
		runs, enforced, mayFail, notesStall bool
	}{
		{action: "status", runs: true, notesStall: true},
		{action: "status", enforce: true, probe: true, runs: true, enforced: true, mayFail: true, notesStall: true},
		{action: resource.ActionDemote, runs: true, enforced: true},
		{action: "unknown"},
	} {
		b := newBench(t, 1, 2)
		n := b.l.Tree().Promotables()[0]
		n.EnforceTimeouts, b.out = c.enforce, nil
		b.l.setPossiblyRunning(!c.probe)
		b.results[c.action] = []AgentEnded{{Report: resource.Report{Health: &resource.Health{Stalled: "it hangs"}}}}
		b.sequences.add(b.sequences.routine(b.l), func(seq *sequence) { seq.call(n, c.action, nil) })
		b.sequences.advance()
		var a RunAgent
		if len(b.out) > 0 {
			a, _ = b.out[0].(RunAgent)
		}
		b.run()
		if (a.ID != 0) != c.runs || a.Call.Enforced != c.enforced || a.FailureExpected != c.mayFail ||
			(b.l.health.seen.Stalled != "") != c.notesStall {
			t.Errorf("%+v: the call is %+v, and the health %+v", c, a, b.l.health.seen)
		}
	}
}

func TestSequence_Ends(t *testing.T) {
	t.Parallel()
	b := newBench(t, 1, 2)
	b.out = nil
	var ends []int
	for range 2 {
		b.sequences.add(b.sequences.routine(b.l), func(seq *sequence) {
			ends = append(ends, seq.call(b.l.Tree().Promotables()[0], resource.ActionDemote, nil).Exit)
		})
	}
	b.sequences.advance()
	b.cancel()
	if len(b.out) != 2 {
		t.Errorf("one agent should be run and killed, and no other: %+v", b.out)
	}
	b.Close()
	if b.sequences.advance() || !slices.Equal(ends, []int{1}) {
		t.Errorf("after Close, a sequence goes on, or its agent counts as done: %v", ends)
	}
}

// The status "promoted" counts only from the check of an instance that has run to its end.
func TestInstance_WhichAgentsTellTheRole(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(x *run, end *AgentEnded){
		"":                               func(*run, *AgentEnded) {},
		"a start":                        func(x *run, _ *AgentEnded) { x.step.Action = "start" },
		"it has found nothing out":       func(_ *run, end *AgentEnded) { end.Unknown = true },
		"it was killed":                  func(x *run, _ *AgentEnded) { x.job.abandoned = true },
		"the service is not an instance": func(x *run, _ *AgentEnded) { x.job.service.clone = "" },
	} {
		r, l := withInstances(t, twoAgents+promoter)
		p, j := r.proc(1), &job{service: l, purpose: forAdopt}
		x := &run{job: j, step: &resource.Step{Call: resource.Call{Node: resourcesOf(l)[0], Action: "status"}}}
		end := AgentEnded{ID: p.newRunID(), Exit: resource.ExitPromoted}
		p.jobs.running[end.ID], j.runs = x, []*run{x, {id: p.newRunID()}} // the second one keeps the job open
		change(x, &end)
		p.jobs.runEnded(end)
		if want := name == ""; l.Promoted() != want || (j.exit == 0) != want {
			t.Errorf("%q: promoted %t, status %d", name, l.Promoted(), j.exit)
		}
	}
}

func TestInstance_AbandonedRepairEndsItsDemotion(t *testing.T) {
	t.Parallel()
	r, l := withInstances(t, twoAgents+promoter)
	l.Tree().NeedStop, r.slow["1: demote b"], r.still = true, true, true
	l.FoundRole(true)
	r.proc(1).jobs.begin(l, resource.CondStop, forUpdate, record.NoTask, "")
	r.send(1, Tick{})
	r.proc(1).jobs.abandon(l.job)
	r.send(1, Tick{})
	r.want("1: demote b", "1: kill demote b")
}

// An instance that may be promoted already is promoted, unless a check confirms that.
func TestInstance_DoubtfulPromotionIsRepeated(t *testing.T) {
	t.Parallel()
	r, l := withInstances(t, twoAgents+promoter)
	p := r.proc(1)
	r.slow["1: promote a"] = true
	l.FoundRole(true)
	p.sequences.add(p.sequences.routine(l), func(seq *sequence) { p.roles.promote(seq, p.services.get("service:db")) })
	r.send(1, Tick{})
	r.want("1: promote a")
	p.Close()
}

func TestInstance_IsNotDemotedJustBeforeItsRoleStarts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		owner   cluster.NodeID
		task    record.Task
		demoted bool
	}{{1, record.TaskStart, false}, {2, record.TaskStart, true}, {1, record.TaskStop, true}} {
		r, l := withInstances(t, twoAgents+promoter)
		p := r.proc(1)
		db := p.st.Records["service:db"]
		db.Owner, db.OwnerInstance, db.Task = c.owner, r.proc(c.owner).self.Instance, c.task
		p.roles.takeInstanceCheck(&job{service: l, purpose: forStatus}, resourcesOf(l)[0], resource.ExitPromoted)
		if p.sequences.has(l) != c.demoted {
			t.Errorf("%+v: it is demoted: %t", c, !c.demoted)
		}
		p.Close()
	}
}

// Only an instance that can be promoted needs a score at once. Other resources get their interval to come up.
func TestInstance_IsCheckedRightAfterItsStart(t *testing.T) {
	t.Parallel()
	for services, want := range map[string]bool{
		twoAgents: true,
		`<service name="data" copies="all"><script name="a" file="/a"/></service>`: false,
		`<service name="data"><ocf name="a" agent="x:y"/></service>`:               false,
	} {
		if _, checked := newRig(t, 1, services).calls["1: status a"]; checked != want {
			t.Errorf("checked %t: %s", checked, services)
		}
	}
}

func TestSequence_CloseEndsAWait(t *testing.T) {
	t.Parallel()
	b := newBench(t, 1, 2)
	goesOn := true
	b.sequences.add(b.sequences.routine(b.l), func(seq *sequence) {
		goesOn = seq.await(func() bool { return b.exited })
	})
	b.sequences.advance()
	b.Close()
	if goesOn {
		t.Error("the sequence goes on")
	}
}

// A database is told of the addresses at which only it can be meant to answer.
func TestInstance_ClientAddresses(t *testing.T) {
	t.Parallel()
	const postgres = `<postgres name="main" data="/srv/pg"/>`
	for _, c := range []struct{ instance, role, want string }{
		{postgres, "", "[192.0.2.9]"},
		{postgres, `<script name="pool" file="/pool"/>`, "[]"},
		{postgres, `<healthcheck sockets="0"/>`, "[]"},
		{`<ocf name="a" agent="x:y"/>`, "", "[]"},
	} {
		r, l := withInstances(t, `<service name="data" copies="all">`+c.instance+`</service>`+
			`<service name="db"><promote service="data"/><ip address="192.0.2.9"/>`+c.role+`</service>`)
		if got := fmt.Sprint(r.proc(1).services.describeInstance(l).Addresses); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
	if got := clientAddresses(nil); got != nil {
		t.Errorf("a role that this node lacks has %q", got)
	}
}
