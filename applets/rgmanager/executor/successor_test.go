package executor

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// The service db comes to a node after the successor of web was named. The successor knows that or not.
func TestSuccessor_Exclusive(t *testing.T) {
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
			r.ask(3, "enable", "db", tc.dbOn)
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

// Two owners have named the same successor, and fail together.
func TestSuccessor_ExclusiveAmongTakeovers(t *testing.T) {
	t.Parallel()
	r := newRig(t, 5, `<service name="db" domain="d" exclusive="1"/><service name="web"/>`)
	r.proc(1).deaf, r.proc(5).deaf = true, true // or they would revoke
	r.say(1, state.SuccessorMsg{{Op: state.OpAppoint, Service: "service:db", Successor: 3}}.Encode)
	r.say(5, aboutWeb(state.OpAppoint, 3))
	r.wantState(3, "db started on 1, successor 3", "web started on 5, successor 3")
	until := r.now.Add(state.SuccessorLease)
	r.proc(3).leases.until = map[cluster.NodeID]time.Time{1: until, 5: until}
	r.logOff(1)
	r.logOff(5)
	r.want("3: start db")
}

// The successor is told to start an exclusive service that it has begun to start already.
func TestSuccessor_ClaimsItsOwn(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, `<service name="web" domain="d" exclusive="1"/>`)
	r.watch()
	r.proc(2).deaf = true
	r.ask(3, "stop", "web", 0)
	r.ask(3, "enable", "web", 2)
	r.logOff(1)
	r.hear(2)
	if len(r.queue) != 1 {
		t.Errorf("the successor has sent %d messages, want only its claim", len(r.queue))
	}
	r.send(2, HypervisorWatching(false))
	r.fail(1)
	r.wantState(3, "web started on 2")
	r.want("1: stop web", "2: start web")
	if last := r.proc(3).st.RecentDecisions(); last[len(last)-2].Why != "n2 was its successor" {
		t.Errorf("the claim was not accepted: %+v", last)
	}
}

func TestSuccessor_Choice(t *testing.T) {
	t.Parallel()
	on1 := func(name string) string { return `<service name="` + name + `" autostart="0"/>` }
	r := newRig(t, 3, on1("a")+on1("b")+on1("c")+`<service name="pinned" domain="only1"/>`)
	r.ask(1, "enable", "a", 1)
	r.ask(1, "enable", "b", 1)
	r.watch()
	r.wantState(1, "a started on 1, successor 3", "b started on 1, successor 2", "c disabled", "pinned started on 1")
	r.ask(1, "enable", "c", 3)
	r.wait(time.Second) // a busier node stays the successor
	r.wantState(1, "a started on 1, successor 3", "b started on 1, successor 2", "c started on 3, successor 2",
		"pinned started on 1")

	// An exclusive service needs its successor for itself. It shares a node only after a new configuration.
	r = newRig(t, 3, `<service name="a" domain="d"/><service name="b" domain="d"/>`)
	r.proc(1).st.Policy.Services[0].Exclusive = 1
	if m := r.proc(1).successors.appointmentChanges(); len(m) > 0 {
		t.Errorf("a node that nobody watches names successors: %+v", m)
	}
	r.proc(1).successors.hypervisorWatching = true
	if m := r.proc(1).successors.appointmentChanges(); len(m) != 2 || m[0].Successor != 2 || m[1].Successor != 3 {
		t.Errorf("the successors are %+v", m)
	}
}

func TestSuccessor_Reviews(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.send(1, HypervisorWatching(false))
	r.wait(appointEvery - 1)
	r.wantState(1, "web started on 1, successor 2")
	r.wait(1)
	r.wantState(1, "web started on 1")

	// An appointment that was dropped is made again.
	r.wait(time.Second)
	r.still = true
	r.send(1, HypervisorWatching(true))
	r.queue, r.still = nil, false
	replicaAdapter{r.proc(1).Core}.Dropped(aboutWeb(state.OpAppoint, 2)(state.Stamp{Version: state.Version}))
	r.wait(time.Second)
	r.wantState(1, "web started on 1, successor 2")
}

func TestSuccessor_NotAppointedAfterLeaving(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.send(1, Shutdown{Keep: true})
	r.still = true
	r.send(1, HypervisorWatching(true))
	if len(r.queue) > 0 {
		t.Error("the owner names a successor after it has left")
	}
}

func TestSuccessor_Resigns(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	p := r.proc(2)
	w := *p.st.Records["service:web"]
	w.Revoked = true
	owned, failed := w, w
	owned.Owner, owned.OwnerInstance, failed.StopFailedOn = 2, p.self.Instance, 2
	// It may run the service, if the state says so in another way.
	for x, want := range map[*state.Record]bool{&w: false, &owned: true, &failed: true} {
		l := &localService{}
		l.BeginStart()
		if op, due := p.successors.actAsSuccessor(l,
			x); due != want || due && op != state.OpResign {
			t.Errorf("%s, failed on %d: operation %d, due %v", x.Summary(), x.StopFailedOn, op, due)
		}
	}
}

func TestSuccessor_MayTakeOver(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Core, l *localService){
		"":                               func(*Core, *localService) {},
		"parts of it may run here":       func(_ *Core, l *localService) { l.BeginStart() },
		"an agent of it runs here":       func(_ *Core, l *localService) { l.job = &job{} },
		"the successor is shutting down": func(c *Core, _ *localService) { c.shutdown.requested = true },
		"a new configuration waits":      func(c *Core, _ *localService) { c.conf.next = c.conf.current },
		"the services are locked":        func(c *Core, _ *localService) { c.st.Locked = true },
		"the successor is on standby":    func(c *Core, _ *localService) { c.me().Standby = true },
		"its domain excludes the node":   func(c *Core, _ *localService) { c.st.Policy.Services[0].Domain = "only1" },
	} {
		p := withSuccessor(t, 3).proc(2)
		l := p.services.get("service:web")
		change(p.Core, l)
		if p.successors.mayTakeOver(l, p.st.Records[l.Name()]) != (name == "") {
			t.Errorf("%q: the successor may start it: %v", name, name != "")
		}
	}
}

const webNeedsDB = `<service name="db" domain="only3"/><service name="web" domain="d" depend="service:db"/>`

func TestSuccessor_Dependency(t *testing.T) {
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

	// The successor does not wait with its report for a dependency that is still starting.
	p := r.proc(2)
	db, w := p.st.Records["service:db"], p.st.Records["service:web"]
	db.Owner, db.OwnerInstance, db.Task = 2, p.self.Instance, record.TaskStart
	if p.successors.dependencyStarts(w) {
		t.Error("it waits")
	}
}

// A dependency with a health check is not known to serve while the ring stands still.
func TestSuccessor_DependencyMustServe(t *testing.T) {
	t.Parallel()
	for check, want := range map[string]bool{"": true, `<healthcheck url="tcp://:80"/>`: false} {
		_, p, _, w := owner(t, `<service name="db" domain="d">`+check+`</service>`+
			`<service name="web" domain="d" depend="service:db"/>`)
		p.services.get("service:db").takeover = &takeover{}
		if p.successors.dependencyRuns(w) != want {
			t.Errorf("%q: want %t", check, want)
		}
	}
}

func TestSuccessor_ReportsTheDependencyFirst(t *testing.T) {
	t.Parallel()
	_, p, l, w := owner(t, strings.Replace(webNeedsDB, "only3", "d", 1))
	w.Task, l.takeover = record.TaskStart, &takeover{noticedAt: p.now}
	for _, task := range []record.Task{record.TaskStart, record.NoTask} {
		p.st.Records["service:db"].Task = task
		p.successors.finishTakeover(l, w)
		if l.HasReport() != (task == record.NoTask) {
			t.Errorf("while db has the task %d, the report is %+v", task, l.Report())
		}
	}
}

// The successor uses its present configuration, and has forgotten an earlier stop that failed.
func TestSuccessor_StartsAfresh(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	l := r.proc(2).services.get("service:web")
	l.setTree(nil)
	l.EndStop(false, false)
	r.logOff(1)
	r.want("2: start web")
}

// The claim comes back in the old ring: the report about the owner was false in some way.
func TestSuccessor_RingWorksAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, `<service name="db" domain="d"/>`+web)
	r.watch()
	r.ask(3, "freeze", "db", 0)
	r.fails["2: start web"] = true
	r.logOff(1)
	r.resume()
	r.ask(3, "unfreeze", "db", 0)
	r.wait(time.Second)
	r.want("2: start web", "2: stop web")
	clear(r.fails)
	r.fail(1)
	r.want("2: start web")
}

func TestSuccessor_RefusedWhileItStarts(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.slow["2: start web"], r.proc(2).deaf = true, true
	r.ask(3, "disable", "web", 0)
	r.logOff(1)
	r.hear(2)
	r.fail(1)
	r.want("1: stop web", "2: start web", "2: kill start web", "2: stop web")
	r.wantState(3, "web disabled")
}

func TestSuccessor_StartAndStopFail(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.fails["2: start web"], r.fails["2: stop web"] = true, true
	r.logOff(1)
	r.fail(1)
	r.want("2: start web", "2: stop web", "2: stop web")
	r.wantState(3, "web failed")
}

// The successor loses quorum before its claim comes back, and joins again.
func TestSuccessor_ClaimOfAnEarlierLife(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.logOff(1)
	p := r.proc(2)
	p.joiner.beginInit()
	replicaAdapter{p.Core}.Dropped(aboutWeb(state.OpClaim, 0)(state.Stamp{Version: state.Version}))
	if p.services.takingOver("service:web") || p.services.takingOver("service:unknown") {
		t.Error("it is still taking over")
	}
}

func TestSuccessor_HintAfterAWhile(t *testing.T) {
	t.Parallel()
	const hint = "3: Service service:web is waiting for its successor n2 to answer, for up to 23 s"
	r := toldToStart(t)
	r.wait(successorPatience - 1)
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
		if got := x.String(); got != "taken over early, 2.00 s after the logoff, "+want+" the cluster noticed" {
			t.Errorf("noticed after %v: %s", noticed, got)
		}
	}
}

func TestSuccessor_VouchedForWithoutAWitness(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 5)
	r.fail(1)
	r.quit(2, cluster.Died)
	r.wantState(3, "web started on 1, successor 2")
	r.request(3, state.AssumeIdle{Node: 2})
	r.wantState(3, "web started on 1")
}

// The state has other plans when the claim is back. Only the successor's start is killed then.
func TestSuccessor_OtherPlans(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		owner cluster.NodeID
		task  record.Task
		why   purpose
	}{{3, record.TaskStart, forTakeover}, {2, record.TaskStop, forTakeover}, {2, record.TaskStop, forDisowned}} {
		r := withSuccessor(t, 3)
		r.slow["2: start web"] = true
		r.logOff(1)
		r.fail(1)
		p := r.proc(2)
		l, w := p.services.get("service:web"), p.st.Records["service:web"]
		w.Owner, w.Task, l.job.purpose = tc.owner, tc.task, tc.why
		p.successors.finishTakeover(l, w)
		if l.takeover != nil || l.job.abandoned != (tc.why == forTakeover) {
			t.Errorf("%+v: the takeover is %v, its job is killed: %v", tc, l.takeover, l.job.abandoned)
		}
	}
}

func TestSuccessor_IsRevokedOnce(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.fail(2)
	r.wait(time.Second)
	if m := r.proc(1).successors.appointmentChanges(); len(m) > 0 {
		t.Errorf("the owner still sends %+v", m)
	}
}

// Otherwise the state would choose the next primary by the old pair.
func TestSuccessor_SendsItsPairBeforeItResigns(t *testing.T) {
	t.Parallel()
	b := newBench(t, 2, 1)
	b.r.Successor, b.r.Revoked = 1, true
	b.knows("n1", "")
	if _, resigns := b.successors.actAsSuccessor(b.role, b.r); resigns {
		t.Error("it resigns")
	}
}

func TestSuccessor_HoldsUpNoStopBesideIt(t *testing.T) {
	t.Parallel()
	_, p, l, _ := owner(t, web+`<service name="test" require="!service:web"/>`)
	test := p.st.Records["service:test"]
	l.takeover = &takeover{}
	for task, want := range map[record.Task]bool{record.TaskStart: true, record.TaskStop: false} {
		test.Task = task
		if p.successors.awaitsTakeover(test) != want {
			t.Errorf("task %d waits: %t", task, !want)
		}
	}
}

// May node 2 take web over, given its relation to db?
func TestSuccessor_Relations(t *testing.T) {
	t.Parallel()
	const depend, apart, after = `depend="service:db"`, `require="!service:db"`, `after="service:db"`
	removed := func(c *Core, db *localService) { delete(c.st.Records, db.Name()) }
	for _, tc := range []struct {
		relation, name string
		want           bool
		change         func(c *Core, db *localService)
	}{
		{depend, "is removed", true, removed},
		{depend, "starts", false, func(c *Core, db *localService) {
			c.st.Records[db.Name()].State = api.ServiceStarting
		}},
		{apart, "may run here", false, func(_ *Core, db *localService) { db.BeginStart() }},
		{apart, "is removed", true, removed},
		{apart, "is unknown here", true, func(c *Core, db *localService) { delete(c.services.locals, db.Name()) }},
		{after, "is being taken over", false, func(_ *Core, db *localService) {
			db.takeover, db.job = &takeover{}, &job{}
		}},
		{after, "was taken over", true, func(_ *Core, db *localService) { db.takeover = &takeover{} }},
		{after, "has another job", true, func(_ *Core, db *localService) { db.job = &job{} }},
	} {
		p := newRig(t, 3, `<service name="db" domain="only3"/><service name="web" `+tc.relation+`/>`).proc(2)
		tc.change(p.Core, p.services.get("service:db"))
		if got := p.successors.dependencyRuns(p.st.Records["service:web"]); got != tc.want {
			t.Errorf("%s, which %s: %t", tc.relation, tc.name, got)
		}
	}
}

func TestSuccessor_ForgetsTheProofAfterItsClaim(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.logOff(1)
	r.fail(1)
	r.boot(1)
	if r.proc(2).away(1) {
		t.Error("node 1 is back, and is shown as off")
	}
}

// The report of a takeover says what has gone wrong, and is sent in the same step.
func TestSuccessor_Report(t *testing.T) {
	t.Parallel()
	for _, started := range []bool{true, false} {
		_, p, l, w := owner(t, webWithPart(critical))
		l.takeover, w.Task = &takeover{noticedAt: p.now}, record.TaskStart
		l.Tree().Children[0].State = resource.Disabled
		if !started {
			l.EndStop(false, false)
		}
		p.agenda.touch(l)
		p.worker.advance()
		if !l.ReportInFlight() || l.Report().OK != started || (l.Report().Lack.Subtrees == "script:a") != started {
			t.Errorf("started %t: %+v is on its way: %t", started, l.Report(), l.ReportInFlight())
		}
	}
}
