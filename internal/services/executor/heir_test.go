package executor

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestWill_Rights(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name         string
		owner        cluster.NodeID
		state        api.ServiceState
		task         task
		then         then
		will         will
		right, waits bool
	}{
		{"started by the testator", 1, api.ServiceStarted, noTask, thenStopped, will{2, 1, false}, true, false},
		{"without an heir", 1, api.ServiceStarted, noTask, thenStopped, will{0, 1, false}, false, false},
		{"revoked", 1, api.ServiceStarted, noTask, thenStopped, will{2, 1, true}, false, false},
		{"adopted by another node", 3, api.ServiceStarted, noTask, thenStopped, will{2, 1, false}, false, false},
		{"restarting in place", 1, api.ServiceStarting, taskStart, thenRelocate, will{2, 1, false}, false, false},
		{"starting elsewhere", 3, api.ServiceStarting, taskStart, thenStopped, will{2, 1, false}, false, true},
		{"starting on the heir", 2, api.ServiceStarting, taskStart, thenStopped, will{2, 1, false}, false, false},
		{"stopping for a move", 1, api.ServiceStopping, taskStop, thenRelocate, will{2, 1, false}, false, true},
		{"stopping for good", 1, api.ServiceStopping, taskStop, thenStopped, will{2, 1, false}, false, false},
		{"stopping after a failure", 1, api.ServiceRecoverable, taskStop, thenRelocate, will{2, 1, false},
			false, false},
	} {
		r := &record{Service: Service{Owner: tc.owner, State: tc.state}, will: tc.will, Task: tc.task, Then: tc.then}
		if r.inheritable() != tc.right || r.waitsForHeir() != tc.waits {
			t.Errorf("%s: the heir may start it: %v; the owner waits: %v", tc.name, r.inheritable(), r.waitsForHeir())
		}
	}
}

func TestWill_Rejoined(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		before, after will
		node          cluster.NodeID
		stayedOn      bool
	}{
		{will{2, 1, false}, will{2, 0, true}, 1, false},
		{will{2, 1, false}, will{2, 1, true}, 1, true},
		{will{2, 1, false}, will{2, 1, true}, 2, false},
		{will{2, 1, false}, will{2, 1, false}, 3, false},
		{will{2, 1, true}, will{2, 1, true}, 3, false},
	} {
		w := tc.before
		w.rejoined(tc.node, tc.stayedOn)
		if w != tc.after {
			t.Errorf("node %d joins: %+v becomes %+v", tc.node, tc.before, w)
		}
	}
}

func TestHeir_IgnoredAppointments(t *testing.T) {
	t.Parallel()
	two, three := cluster.Member{Node: 2, Instance: 2}, cluster.Member{Node: 3, Instance: 3}
	for name, do := range map[string]func(run *planner){
		"of an unknown node": func(run *planner) { run.send(run.st.node(1), aboutWeb(opAppoint, 9)(at(1001))) },
		"for an unknown service": func(run *planner) {
			run.send(run.st.node(1), heirMsg{{opAppoint, "service:gone", 2}}.encode(at(1001)))
		},
		"beside an older release": func(run *planner) {
			run.st.version = heirVersion - 1
			run.send(run.st.node(1), aboutWeb(opAppoint, 2)(at(1001)))
		},
		"of a node that is off": func(run *planner) {
			see(run, 8, cluster.Failed, cluster.Member{Node: 1, Instance: 1}, three)
			run.send(run.st.node(3), safeMsg{node: two.Node, ring: 8}.encode(at(1001)))
			run.send(run.st.node(1), aboutWeb(opAppoint, two.Node)(at(1001)))
		},
	} {
		run, r := trio(t)
		do(run)
		if run.err != nil || r.Heir != 0 {
			t.Errorf("%s: %s, error %v", name, describe(r), run.err)
		}
	}
	run, _ := trio(t)
	run.send(run.st.node(1), aboutWeb(opLast, 2)(at(1001)))
	if run.err == nil {
		t.Error("an unknown operation is accepted")
	}
}

// A process that has been replaced is no witness, and an heir releases only its own wills.
func TestHeir_WillOutlivesOthers(t *testing.T) {
	t.Parallel()
	one := cluster.Member{Node: 1, Instance: 1}
	two := cluster.Member{Node: 2, Instance: 2}
	three := cluster.Member{Node: 3, Instance: 3}
	run, r := trio(t)
	run.send(run.st.node(1), aboutWeb(opAppoint, 2)(at(1001)))
	see(run, 4, cluster.Died, one, three)
	run.send(&node{ID: 1, Instance: 9}, heirMsg{}.encode(at(1002)))
	if r.Heir != 2 {
		t.Error("another process of the owner's node has ended the will")
	}
	run, r = trio(t)
	run.send(run.st.node(1), aboutWeb(opAppoint, 2)(at(1001)))
	see(run, 4, cluster.Left, two, three)
	if r.Heir != 2 {
		t.Error("the will has ended because another node left")
	}
}

func TestHeir_Claims(t *testing.T) {
	t.Parallel()
	ask := func(kind Kind, target cluster.NodeID) func(*planner, *record) {
		return func(run *planner, r *record) {
			run.send(run.st.node(3),
				requestMsg{7, Request{Kind: kind, Service: r.Name, Target: target}}.encode(at(1001)))
		}
	}
	for _, tc := range []struct {
		name   string
		before func(*planner, *record)
		want   string
	}{
		{"partly failed", func(_ *planner, r *record) { r.Flags |= api.FlagPartial }, "web starting on 2"},
		{"being moved", ask(Relocate, 3), "web starting on 2"},
		{"after the owner has joined again", func(run *planner, r *record) {
			run.send(run.st.node(1), joinMsg{life: 2, config: 1}.encode(at(1001)))
		}, "web starting on 2"},
		{"being stopped", ask(UserStop, 0), "web stopping on 1, heir 2 revoked"},
		{"being disabled", ask(Disable, 0), "web stopping on 1, heir 2 revoked"},
		{"failed", func(run *planner, r *record) {
			ask(UserStop, 0)(run, r)
			run.send(run.st.node(1), doneMsg{service: r.Name, epoch: r.Epoch}.encode(cmdDone, at(1001)))
		}, "web failed, heir 2 revoked"},
		{"the heir has lost quorum", func(run *planner, _ *record) {
			run.send(run.st.node(2), viewMsg{ring: 4, members: run.view.Members}.encode(at(1001)))
		}, "web started on 1, heir 2 revoked"},
	} {
		run, r := trio(t)
		run.send(run.st.node(1), aboutWeb(opAppoint, 2)(at(1001)))
		tc.before(run, r)
		run.send(run.st.node(2), aboutWeb(opClaim, 0)(at(1002)))
		if describe(r) != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, describe(r), tc.want)
		}
		if r.Owner == 2 && (r.LastOwner != 1 || r.Flags != 0 || r.Asker.Node != 0 || r.Target != 0) {
			t.Errorf("%s: something is left of the last owner: %+v", tc.name, r)
		}
	}
}

// The service db comes to a node after the heir of web was named. The heir knows that or not.
func TestHeir_Exclusive(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, web, db string
		dbOn          cluster.NodeID
		inherits      bool
	}{
		{"web is exclusive", "1", "0", 2, false},
		{"db is exclusive", "0", "1", 2, false},
		{"both are", "1", "1", 2, false},
		{"only a third service is", "0", "0", 2, true},
		{"db is elsewhere", "1", "1", 3, true},
	} {
		for _, late := range []bool{false, true} {
			r := newRig(t, 3, `<service name="db" autostart="0" exclusive="`+tc.db+
				`"/><service name="idle" autostart="0" exclusive="1"/>
				<service name="web" domain="d" exclusive="`+tc.web+`"/>`)
			r.watch()
			r.proc(2).deaf = late
			r.ask(3, Enable, "db", tc.dbOn)
			r.logOff(1)
			if r.runs["2: web"] != (tc.inherits || late) {
				t.Errorf("%s, late %v: the cores did %q", tc.name, late, r.did)
			}
			r.hear(2)
			r.fail(1)
			if r.runs["2: web"] != tc.inherits {
				t.Errorf("%s, late %v: in the end the cores did %q", tc.name, late, r.did)
			}
		}
	}
}

// Two owners have named the same heir, and fail together.
func TestHeir_ExclusiveAmongTakeovers(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5, `<service name="db" domain="d" exclusive="1"/><service name="web" domain="d"/>`)
	r.proc(1).deaf, r.proc(5).deaf = true, true // or they would revoke
	r.say(1, heirMsg{{opAppoint, "service:db", 3}}.encode)
	r.say(5, aboutWeb(opAppoint, 3))
	r.wantState(3, "db started on 1, heir 3", "web started on 5, heir 3")
	r.proc(3).leases.until = map[cluster.NodeID]time.Time{1: r.now.Add(heirLease), 5: r.now.Add(heirLease)}
	r.logOff(1)
	r.logOff(5)
	r.want("3: start db")
}

// The heir is told to start an exclusive service that it has begun to start already.
func TestHeir_ClaimsItsOwn(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, `<service name="web" domain="d" exclusive="1"/>`)
	r.watch()
	r.proc(2).deaf = true
	r.ask(3, UserStop, "web", 0)
	r.ask(3, Enable, "web", 2)
	r.logOff(1)
	r.hear(2)
	if len(r.queue) != 1 {
		t.Errorf("the heir has sent %d messages, want only its claim", len(r.queue))
	}
	r.tell(2, Watched(false))
	r.fail(1)
	r.wantState(3, "web started on 2")
	r.want("1: stop web", "2: start web")
	if last := r.proc(3).st.history; last[len(last)-2].Why != "n2 was its heir" {
		t.Errorf("the claim was not accepted: %+v", last)
	}
}

func TestHeir_WhichServicesHaveOne(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		change func(s *state, r *record)
		may    bool
	}{
		{"removed", func(_ *state, r *record) { r.Removed = true }, false},
		{"locked", func(s *state, _ *record) { s.locked = true }, false},
		{"central processing", func(s *state, _ *record) { s.policy.Central = true }, true},
		{"event scripts that are not in use", func(s *state, _ *record) { s.policy.Triggers = make([]trigger, 1) },
			true},
		{"event scripts", func(s *state, _ *record) { s.policy.Central, s.policy.Triggers = true, make([]trigger, 1) },
			false},
	} {
		run, r := trio(t)
		tc.change(run.st, r)
		if run.st.mayHaveHeir(r) != tc.may {
			t.Errorf("%s: it may have an heir: %v", tc.name, !tc.may)
		}
	}
}

func TestHeir_Choice(t *testing.T) {
	t.Parallel()
	on1 := func(name string) string { return `<service name="` + name + `" autostart="0"/>` }
	r := newRig(t, 3, on1("a")+on1("b")+on1("c")+`<service name="pinned" domain="only1"/>`)
	r.ask(1, Enable, "a", 1)
	r.ask(1, Enable, "b", 1)
	r.watch()
	r.wantState(1, "a started on 1, heir 3", "b started on 1, heir 2", "c disabled", "pinned started on 1")
	r.ask(1, Enable, "c", 3)
	r.wait(time.Second) // a busier node stays the heir
	r.wantState(1, "a started on 1, heir 3", "b started on 1, heir 2", "c started on 3, heir 2", "pinned started on 1")

	// An exclusive service needs its heir for itself. It shares a node only after a new configuration.
	r = newRig(t, 3, `<service name="a" domain="d"/><service name="b" domain="d"/>`)
	r.proc(1).st.policy.Services[0].Exclusive = 1
	if m := r.proc(1).reviewHeirs(); len(m) > 0 {
		t.Errorf("a node that nobody watches names heirs: %+v", m)
	}
	r.proc(1).succession.watched = true
	if m := r.proc(1).reviewHeirs(); len(m) != 2 || m[0].heir != 2 || m[1].heir != 3 {
		t.Errorf("the heirs are %+v", m)
	}
}

func TestHeir_Reviews(t *testing.T) {
	t.Parallel()
	r := withHeir(t, 3)
	r.tell(1, Watched(false))
	r.wait(appointEvery - 1)
	r.wantState(1, "web started on 1, heir 2")
	r.wait(1)
	r.wantState(1, "web started on 1")

	// An appointment that was dropped is made again.
	r.wait(time.Second)
	r.still = true
	r.tell(1, Watched(true))
	r.queue, r.still = nil, false
	machine{r.proc(1).Core}.Dropped(aboutWeb(opAppoint, 2)(at(1000)))
	r.wait(time.Second)
	r.wantState(1, "web started on 1, heir 2")
}

func TestHeir_SaysNothing(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func() *rig{
		"beside an older release": func() *rig {
			r := emptyRig(t, 3, web)
			r.opt.Newest = heirVersion - 1
			r.boot(1, 2, 3)
			return r
		},
		"after it has left": func() *rig {
			r := newRig(t, 3, web)
			r.tell(1, Shutdown{Keep: true})
			return r
		},
	} {
		r := prepare()
		r.still = true
		r.tell(1, Watched(true))
		if len(r.queue) > 0 {
			t.Errorf("the owner names an heir %s", name)
		}
	}
}

func TestHeir_Resigns(t *testing.T) {
	t.Parallel()
	r := withHeir(t, 3)
	p := r.proc(2)
	w := *p.st.records["service:web"]
	w.Revoked = true
	owned, failed := w, w
	owned.Owner, owned.Instance, failed.FailedOn = 2, p.self.Instance, 2
	// It may run the service, if the state says so in another way.
	for x, want := range map[*record]bool{&w: false, &owned: true, &failed: true} {
		if op, due := p.actAsHeir(&local{mayRun: true}, x); due != want || due && op != opResign {
			t.Errorf("%s, failed on %d: operation %d, due %v", describe(x), x.FailedOn, op, due)
		}
	}
}

func TestHeir_MayInherit(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Core, l *local){
		"":                             func(*Core, *local) {},
		"parts of it may run here":     func(_ *Core, l *local) { l.mayRun = true },
		"an agent of it runs here":     func(_ *Core, l *local) { l.job = &job{} },
		"the heir is shutting down":    func(c *Core, _ *local) { c.shutdown.asked = true },
		"a new configuration waits":    func(c *Core, _ *local) { c.conf.next = c.conf.current },
		"the services are locked":      func(c *Core, _ *local) { c.st.locked = true },
		"the heir is on standby":       func(c *Core, _ *local) { c.me().Standby = true },
		"its domain excludes the heir": func(c *Core, _ *local) { c.st.policy.Services[0].Domain = "only1" },
	} {
		p := withHeir(t, 3).proc(2)
		l := p.local("service:web")
		change(p.Core, l)
		if p.mayInherit(l, p.st.records[l.name]) != (name == "") {
			t.Errorf("%q: the heir may start it: %v", name, name != "")
		}
	}
}

const webNeedsDB = `<service name="db" domain="only3"/><service name="web" domain="d" depend="service:db"/>`

func TestHeir_Dependency(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5, webNeedsDB)
	r.watch()
	r.logOff(1)
	r.want("2: start web")

	r = newRig(t, 5, webNeedsDB)
	r.watch()
	r.quit(3, cluster.Died)
	r.logOff(1)
	r.want()

	// The heir does not wait with its report for a dependency that is still starting.
	p := r.proc(2)
	db, w := p.st.records["service:db"], p.st.records["service:web"]
	db.Owner, db.Instance, db.Task = 2, p.self.Instance, taskStart
	if p.dependencyStarts(w) {
		t.Error("it waits")
	}
}

// The heir uses its present configuration, and has forgotten an earlier stop that failed.
func TestHeir_StartsAfresh(t *testing.T) {
	t.Parallel()
	r := withHeir(t, 3)
	l := r.proc(2).local("service:web")
	l.node, l.stuck = nil, true
	r.logOff(1)
	r.want("2: start web")
}

// The claim comes back in the old ring: the report about the owner was false in some way.
func TestHeir_RingWorksAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, `<service name="db" domain="d"/>`+web)
	r.watch()
	r.ask(3, Freeze, "db", 0)
	r.fails["2: start web"] = true
	r.logOff(1)
	r.resume()
	r.ask(3, Unfreeze, "db", 0)
	r.wait(time.Second)
	r.want("2: start web", "2: stop web")
	clear(r.fails)
	r.fail(1)
	r.want("2: start web")
}

func TestHeir_RefusedWhileItStarts(t *testing.T) {
	t.Parallel()
	r := withHeir(t, 3)
	r.slow["2: start web"], r.proc(2).deaf = true, true
	r.ask(3, Disable, "web", 0)
	r.logOff(1)
	r.hear(2)
	r.fail(1)
	r.want("1: stop web", "2: start web", "2: kill start web", "2: stop web")
	r.wantState(3, "web disabled")
}

func TestHeir_StartAndStopFail(t *testing.T) {
	t.Parallel()
	r := withHeir(t, 3)
	r.fails["2: start web"], r.fails["2: stop web"] = true, true
	r.logOff(1)
	r.fail(1)
	r.want("2: start web", "2: stop web", "2: stop web")
	r.wantState(3, "web failed")
}

// The heir loses quorum before its claim comes back, and joins again.
func TestHeir_ClaimOfAnEarlierLife(t *testing.T) {
	t.Parallel()
	r := withHeir(t, 3)
	r.logOff(1)
	p := r.proc(2)
	p.beginInit()
	machine{p.Core}.Dropped(aboutWeb(opClaim, 0)(at(1000)))
	if p.takingOver("service:web") || p.takingOver("service:unknown") {
		t.Error("it is still taking over")
	}
}

func TestHeir_HintAfterAWhile(t *testing.T) {
	t.Parallel()
	const hint = "3: Service service:web waits for its heir n2, until that node answers or has been silent for 17s"
	r := toldToStart(t)
	r.wait(heirPatience - 1)
	r.wantLog(0, hint)
	r.wait(time.Minute)
	r.wantLog(1, hint)
}

func TestTakeover_String(t *testing.T) {
	t.Parallel()
	off := time.Unix(1000, 0)
	for noticed, want := range map[time.Duration]string{
		0: "2.0 s after", 2 * time.Second: "0.0 s before", 5 * time.Second: "3.0 s before",
	} {
		x := takeover{offAt: off, endedAt: off.Add(2 * time.Second), noticedAt: off.Add(noticed)}
		if got := x.String(); got != "taken over as heir, 2.00 s after the logoff, "+want+" the cluster noticed" {
			t.Errorf("noticed after %v: %s", noticed, got)
		}
	}
}

func TestHeir_VouchedForWithoutAWitness(t *testing.T) {
	t.Parallel()
	r := withHeir(t, 5)
	r.fail(1)
	r.quit(2, cluster.Died)
	r.wantState(3, "web started on 1, heir 2")
	r.ask(3, AssumeIdleRequest, "", 2)
	r.wantState(3, "web started on 1")
}

// The state has other plans when the claim is back. Only the heir's start is killed then.
func TestHeir_OtherPlans(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		owner cluster.NodeID
		task  task
		why   purpose
	}{{3, taskStart, forTakeover}, {2, taskStop, forTakeover}, {2, taskStop, forDisowned}} {
		r := withHeir(t, 3)
		r.slow["2: start web"] = true
		r.logOff(1)
		r.fail(1)
		p := r.proc(2)
		l, w := p.local("service:web"), p.st.records["service:web"]
		w.Owner, w.Task, l.job.why = tc.owner, tc.task, tc.why
		p.finishTakeover(l, w)
		if l.takeover != nil || l.job.kill != (tc.why == forTakeover) {
			t.Errorf("%+v: the takeover is %v, its job is killed: %v", tc, l.takeover, l.job.kill)
		}
	}
}
