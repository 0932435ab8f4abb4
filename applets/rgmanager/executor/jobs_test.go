package executor

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// The file systems x and y start and stop side by side.
const webWithDisks = `<service name="web" domain="d"><fs name="x" device="/dev/x" mountpoint="/x"/>
	<fs name="y" device="/dev/y" mountpoint="/y"/></service>`

// webWithPart has the script a with some attributes, and the script b.
func webWithPart(attributes string) string {
	return `<service name="web" domain="d"><script name="a" file="/a" ` + attributes +
		`/><script name="b" file="/b"/></service>`
}

// wantKept checks what the next process of a node would find: the names, with "?" unless wholly started.
func (r *rig) wantKept(id cluster.NodeID, want ...string) {
	r.t.Helper()
	var got []string
	for _, k := range r.proc(id).kept {
		got = append(got, k.Name+map[bool]string{false: "?"}[k.Started])
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("node %d has saved %q, want %q", id, got, want)
	}
}

// breaks lets the next check of some resources of web fail on node 1.
func (r *rig) breaks(names ...string) {
	r.t.Helper()
	for _, name := range names {
		r.fails["1: status "+name] = true
	}
	r.send(1, Check{Service: "service:web"})
}

// The list for the next process is written before an agent starts anything.
func TestJobs_SavedBeforeAStart(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.slow["1: start web"] = true
	r.ask(1, "restart", "web", 0)
	r.wantKept(1, "service:web?")
	r.end("1: start web")
	r.wantKept(1, "service:web")
	r.proc(1).services.save()
	r.proc(1).services.insertSave()
	if len(r.proc(1).out) > 0 {
		t.Error("the same list is written again")
	}
}

func TestJobs_Migration(t *testing.T) {
	t.Parallel()
	for _, fails := range []bool{false, true} {
		r := withGuest(t)
		r.fails["1: migrate guest"], r.fails["2: status guest"] = fails, false
		r.send(1, Client{ID: 1, Request: state.Migrate{Service: "vm:guest", Node: 2}})
		if p := r.proc(1); (len(p.kept) > 0) != fails ||
			(p.services.get("vm:guest").Tree().State == resource.Started) != fails {
			t.Errorf("it fails: %v; node 1 takes %+v to be running", fails, p.kept)
		}
	}
}

func TestJobs_Repair(t *testing.T) {
	t.Parallel()
	const independent, optional = `__independent_subtree="1"`, `__independent_subtree="2"`
	for _, tc := range []struct {
		name, part string
		fails      string
		want       []string
		state      string
	}{
		{"the stop fails", independent, "1: stop a",
			[]string{"1: status a", "1: stop a", "1: stop b", "1: stop a", "1: stop web"}, "web failed"},
		{"a subtree that starts nowhere is left out", independent, "1: start a",
			[]string{"1: status a", "1: stop a", "1: start a", "1: stop a"}, "web started on 1"},
		{"all of it starts after a failure of both parts", optional, "1: status b",
			[]string{"1: status a", "1: status b", "1: stop b", "1: stop a", "1: stop web", "1: start web",
				"1: start a", "1: start b"},
			"web started on 1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 1, webWithPart(tc.part))
			r.fails[tc.fails] = true
			r.breaks("a")
			r.want(tc.want...)
			r.wantState(1, tc.state)
		})
	}
}

func TestJobs_OptionalPartCannotStop(t *testing.T) {
	t.Parallel()
	r, _, _, w := owner(t, webWithPart(`__independent_subtree="2" __max_restarts="1" __restart_expire_time="60"`))
	r.fails["1: stop a"] = true
	r.breaks("a")
	if w.Flags != api.FlagPartial {
		t.Errorf("the flags are %q", w.Flags.Names())
	}
	r.wantLog(1, "Failed to stop subtree script:a")
}

func TestJobs_ReasonOfAFailedCheck(t *testing.T) {
	t.Parallel()
	r, _, _, w := owner(t, webWithScripts)
	r.slow["1: stop web"] = true
	r.breaks("a")
	if w.FailureReason != "n1: it is broken" {
		t.Errorf("it is %q", w.FailureReason)
	}
}

// status_child_max limits the checks that run at a time. Other agents do not count.
func TestJobs_StatusChildMax(t *testing.T) {
	t.Parallel()
	for agent, want := range map[string][]string{
		"1: status d": {"1: status d"}, "1: stop d": {"1: stop d", "1: status a"},
	} {
		r, p, _, _ := owner(t, webWithScripts+`<service name="db" domain="d"><script name="d" file="/d"/></service>`)
		p.conf.current.Config.RM.StatusChildMax = 1
		r.slow[agent], r.slow["1: status a"] = true, true
		r.send(1, Check{Service: "service:db"})
		if len(r.running) == 0 {
			r.ask(1, "stop", "db", 0)
		}
		r.send(1, Check{Service: "service:web"})
		r.want(want...)
	}
}

// A failure that is expected is not worth a line in the log.
func TestJobs_Silent(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3, webWithDisks+guest)
	r.fails["1: status guest"], r.fails["2: status guest"], r.fails["3: status guest"] = true, true, true
	r.boot(1, 2, 3)
	r.send(1, Check{Service: "service:web"})
	for line, want := range map[string]bool{
		"2: stop x": true, "2: status guest": true, "1: check-parallel x": true, "1: start x": false,
		"1: status x": false,
	} {
		if a, ran := r.calls[line]; !ran || a.FailureExpected != want {
			t.Errorf("%q ran: %v, is silent: %v", line, ran, a.FailureExpected)
		}
	}
}

func TestJobs_SuccessorNamesTheNodeThatIsOff(t *testing.T) {
	t.Parallel()
	r := withSuccessor(t, 3)
	r.logOff(1)
	if r.calls["2: start web"].ProvenOffOwner != "n1" {
		t.Errorf("%+v", r.calls["2: start web"])
	}
}

// A service that has never run here cannot be stuck here.
func TestJobs_FirstStopFails(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3, web)
	r.fails["2: stop web"] = true
	r.boot(1, 2, 3)
	if r.proc(2).services.get("service:web").StopFailed() {
		t.Error("it is stuck")
	}
}

func TestJobs_NoAnswerMeansOneByOne(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithDisks)
	r.unknown["1: check-parallel x"], r.slow["1: stop y"] = true, true
	r.ask(1, "stop", "web", 0)
	r.want("1: stop y")
}

func TestJobs_Abandoned(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		op              resource.Op
		started, really bool
	}{{resource.Status, true, true}, {resource.Status, false, false}, {resource.CondStop, true, false}} {
		_, p, l, _ := owner(t, webWithScripts)
		l.Tree().All(func(n *resource.Node) { n.NeedStop = true; n.Recheck() })
		p.pause.active = true
		l.EndStart(tc.started) // so its agent waits
		p.jobs.begin(l, tc.op, forUpdate, record.NoTask, "")
		j := l.job
		p.jobs.abandon(j)
		if _, more := j.operation.Next(); more || l.job != nil || l.Started() != tc.really || len(p.jobs.running) > 0 {
			t.Errorf("%+v: it goes on: %v, %v; the service is started: %v", tc, more, l.job != nil, l.Started())
		}
		if slices.Contains(p.out, Action(KillAgent{})) {
			t.Errorf("%+v: an agent is killed that does not run", tc)
		}
	}
}

func TestJobs_AbandonedJobRepeatsNothing(t *testing.T) {
	t.Parallel()
	r, p, l, _ := owner(t, webWithDisks)
	r.unknown["1: start x"], r.slow["1: start y"], r.slow["1: kill"] = true, true, true
	r.ask(1, "restart", "web", 0)
	r.did = nil
	p.jobs.abandon(l.job)
	r.wait(2 * time.Second)
	r.want("1: kill start y")
}

func TestJobs_HeldOnce(t *testing.T) {
	t.Parallel()
	r, p, _, _ := owner(t, webWithDisks)
	r.unknown["1: stop x"], r.unknown["1: stop y"] = true, true
	r.ask(1, "stop", "web", 0)
	r.wait(time.Second)
	if len(p.jobs.held) != 1 {
		t.Errorf("%d jobs wait", len(p.jobs.held))
	}
}

// How long an agent that finds nothing out is repeated, and what counts then.
func TestUnknown_Limits(t *testing.T) {
	t.Parallel()
	const failure, forever = 1, 24 * time.Hour
	for _, tc := range []struct {
		action string
		why    purpose
		mayRun bool
		limit  time.Duration
		exit   int
	}{
		{"start", forTask, false, RepeatStart, failure},
		{"stop", forTask, true, RepeatStop, failure},
		{"recover", forStatus, true, RepeatStart, failure},
		{"status", forAdopt, true, RepeatStart, resource.ExitUnknown},
		{"status", forAdopt, false, RepeatStop, failure},
		{"status", forProbe, false, forever, failure},
	} {
		_, p, l, _ := owner(t, web)
		l.setPossiblyRunning(tc.mayRun)
		call := resource.Call{Node: l.Tree(), Action: tc.action}
		x := &run{job: &job{service: l, purpose: tc.why}, step: &resource.Step{Call: call, Exit: failure}}
		began := p.now
		for past, want := range []bool{true, true, tc.limit == forever} {
			p.now = began.Add([]time.Duration{0, tc.limit - 1, tc.limit}[past])
			if p.jobs.repeat(x) != want {
				t.Errorf("%+v: it is repeated after %v: %v", tc, p.now.Sub(began), !want)
			}
		}
		if x.step.Exit != tc.exit {
			t.Errorf("%+v: it ends with %d", tc, x.step.Exit)
		}
	}
}

func TestUnknown_Alarms(t *testing.T) {
	t.Parallel()
	r, p, l, _ := owner(t, webWithScripts)
	call := func(i int, action string) resource.Call {
		return resource.Call{Node: l.Tree().Children[i], Action: action}
	}
	a := call(0, "status")
	b := call(1, "status")
	stop := &run{job: &job{service: l}, step: &resource.Step{Call: call(0, "stop")}}
	for i, d := range []time.Duration{0, AlarmAfter - 1, 1} {
		r.pause(d)
		p.now, p.pause.total = r.now, 0 // The pause only keeps the real checks away.
		p.jobs.repeat(stop)
		if i > 0 {
			p.jobs.unchecked(l, &b)
		}
		p.jobs.unchecked(l, &a)
		r.step(p, Tick{})
		r.wantLog(i/2, "Still cannot stop script:a")
		r.wantLog(i/2, "Still cannot check script:a")
	}
}

// One shortage costs the limit once. After an agent has worked, the next one has its own.
func TestUnknown_NewLimit(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, webWithScripts)
	r.unknown["1: stop b"], r.unknown["1: stop web"] = true, true
	r.ask(1, "stop", "web", 0)
	r.wait(RepeatStop + time.Minute)
	r.wantState(1, "web stopping on 1")
	r.wantLog(1, "Cannot stop service:web now")
}

// An agent that only says whether it may run in parallel does not prove that a shortage is over.
func TestUnknown_NoNewLimitAfterAQuery(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, strings.Replace(webWithDisks, "</service>", `<script name="a" file="/a"/></service>`, 1))
	r.unknown["1: stop a"], r.unknown["1: stop x"], r.unknown["1: stop y"] = true, true, true
	r.ask(1, "stop", "web", 0)
	r.wait(RepeatStop + time.Minute)
	r.wantState(1, "web failed")
}

// Node 1 misses its guest, and node 2 is asked to look for it.
func TestProbe_Begins(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		change func(c *Core, l *localService, r *state.Record)
		want   string
	}{
		{"as usual", func(*Core, *localService, *state.Record) {}, "looks"},
		{"it has looked", func(_ *Core, l *localService, r *state.Record) { l.BeginProbe(r.Epoch) }, ""},
		{"an earlier report is on its way",
			func(_ *Core, l *localService, _ *state.Record) {
				l.QueueReport(state.ReportMsg{Kind: state.ReportDone})
			}, ""},
		{"it has just been removed", func(c *Core, _ *localService, _ *state.Record) { clear(c.conf.tree) }, "looks"},
		{"it is not in the configuration", func(c *Core, l *localService, _ *state.Record) {
			l.setTree(nil)
			clear(c.conf.tree)
		},
			"not here"},
	} {
		p := withGuest(t).proc(2)
		l, w := p.services.get("vm:guest"), p.st.Records["vm:guest"]
		w.Task, w.Epoch = record.TaskProbe, w.Epoch+1
		tc.change(p.Core, l, w)
		got := ""
		p.prober.runProbe(l, w)
		if l.job != nil {
			got = "looks"
		} else if l.Report().Kind == state.ReportProbed && !l.Report().OK && slices.Contains(p.agenda.touched, l) {
			got = "not here"
		}
		if got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

// "Not known" is not "not here".
func TestProbe_NoLimitWhileNothingIsKnown(t *testing.T) {
	t.Parallel()
	r := withGuest(t)
	r.fails["1: status guest"], r.unknown["2: status guest"] = true, true
	r.send(1, Check{Service: "vm:guest"})
	r.wait(2 * ProbeLimit)
	if slices.Contains(r.did, "1: stop guest") {
		t.Errorf("the cores did %q", r.did)
	}
}

func TestProbe_LimitEndsOnlyTheLook(t *testing.T) {
	t.Parallel()
	r := withGuest(t)
	r.slow["2: start guest"] = true
	r.send(1, Client{ID: 1, Request: state.Restart{Service: "vm:guest"}})
	r.send(1, Client{ID: 2, Request: state.Disable{Service: "vm:guest"}})
	r.fails["1: status guest"] = true
	r.send(2, Client{ID: 3, Request: state.Enable{Service: "vm:guest"}})
	r.did = nil
	r.wait(ProbeLimit)
	r.want()
}

// Only the failure of a guest waits, and only for a node of the cluster whose rgmanager is away.
func TestProbe_Unsearchable(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		edit  func(*Core, *state.Node)
		waits bool
	}{
		"it is about to join": {func(_ *Core, n *state.Node) { n.Member = true }, true},
		"it has ended":        {func(*Core, *state.Node) {}, true},
		"it is working":       {func(_ *Core, n *state.Node) { n.Member, n.Joined = true, true }, false},
		"the node only votes": {func(_ *Core, n *state.Node) { n.Instance = 0 }, false},
		"the node has left":   {func(c *Core, _ *state.Node) { c.engine.members = c.engine.members[:1] }, false},
	} {
		for _, guest := range []bool{true, false} {
			_, p, _, w := owner(t, web)
			n := p.st.Node(2)
			p.st.PolicyOf(w).Migratory, n.Member, n.Joined = guest, false, false
			tc.edit(p.Core, n)
			if waits := p.reports.unsearchable(w) != 0; waits != (tc.waits && guest) {
				t.Errorf("%s, guest %v: it waits: %v", name, guest, waits)
			}
		}
	}
}

func TestProbe_OnlyAFailedCheckWaitsForJoiners(t *testing.T) {
	t.Parallel()
	p := withGuest(t).proc(1)
	l, w := p.services.get("vm:guest"), p.st.Records["vm:guest"]
	p.st.Node(2).Joined, w.Task = false, record.TaskStop
	l.FailCheck(state.ReportMsg{})
	l.QueueReport(state.ReportMsg{Kind: state.ReportDone, Epoch: w.Epoch, OK: true})
	p.reports.send(l, w)
	if !l.ReportInFlight() {
		t.Error("the end of a stop is held back")
	}
}

func TestProbe_EndsWhenTheRefreshNoLongerAsks(t *testing.T) {
	t.Parallel()
	r, _, _, w := owner(t, webWithScripts)
	r.slow["1: status a"] = true
	r.request(1, state.Refresh{Service: w.Name})
	w.PendingProbes = nil
	r.send(1, Tick{})
	r.want("1: status a", "1: kill status a")
}

// A probe that hangs holds up no stop, unless the service is an instance.
func TestJobs_WaitForNoProbe(t *testing.T) {
	t.Parallel()
	r, p, l, _ := owner(t, webWithScripts)
	r.slow["1: status a"] = true
	r.request(1, state.Refresh{Service: l.Name()})
	if p.jobs.clearWayOrWait(&job{service: l, op: resource.Stop}) {
		t.Error("the stop waits")
	}
	p.Close()
}

func TestJobs_Handover(t *testing.T) {
	t.Parallel()
	b := newBench(t, 1, 2)
	for name, tc := range map[string]struct {
		job  job
		want string
	}{
		"a stop in order":   {job{service: b.role, op: resource.Stop, purpose: forTask}, pgClone},
		"a takeover":        {job{service: b.role, op: resource.Start, purpose: forTakeover}, pgClone},
		"an emergency stop": {job{service: b.role, op: resource.Stop, purpose: forDisowned}, ""},
		"the instance":      {job{service: b.l, op: resource.Stop, purpose: forTask}, ""},
	} {
		if got := b.jobs.database(&tc.job); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestJobs_KindsOfChecks(t *testing.T) {
	t.Parallel()
	const script = `<script name="a" file="/a"/></service>`
	for _, tc := range []struct {
		service         string
		why             purpose
		started, frozen bool
		want            string
	}{
		{"service:web", forStatus, true, true, ""},
		{"service:web", forAdopt, true, false, "adopting"},
		{"service:web", forAdopt, false, false, ""},
		{"service:web", forAdopt, true, true, "adopting, probe"},
		{"service:web@n1", forAdopt, true, true, "adopting"},
	} {
		copies := words(strings.Contains(tc.service, "@"), ` copies="all"`)
		r := newRig(t, 1, `<service name="web"`+copies+`>`+script)
		p := r.proc(1)
		l := p.services.get(tc.service)
		l.EndStart(tc.started)
		p.disk.settings = state.Settings{{What: state.SettingFrozen, Name: l.Name(), On: tc.frozen}}
		step := &resource.Step{Call: resource.Call{Node: l.Tree().Children[0], Action: "status"}}
		j := &job{service: l, purpose: tc.why}
		j.runs = []*run{{job: j, step: step}}
		p.jobs.issue(j)
		a := p.out[0].(RunAgent)
		if got := words(a.Adopting, "adopting", a.Call.Probe, "probe"); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

// Each agent here claims a transient fault. Progress is what puts off the reboot in an emergency.
func TestJobs_WhatTheEndOfAnAgentShows(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		op     resource.Op
		action string
		end    AgentEnded
		want   string
	}{
		{resource.Stop, "stop", AgentEnded{}, "progress"},
		{resource.Stop, "stop", AgentEnded{Exit: 1}, "culprit"},
		{resource.Start, resource.PrepareStart, AgentEnded{Exit: 1}, ""},
		{resource.Status, "status", AgentEnded{}, ""},
		{resource.Status, "status", AgentEnded{Exit: 1}, "culprit, transient"},
		{resource.Status, "status", AgentEnded{Exit: 1, Unknown: true}, ""},
	} {
		_, p, l, _ := owner(t, web)
		j := &job{service: l, op: tc.op}
		x := &run{job: j, step: &resource.Step{Call: resource.Call{Node: l.Tree(), Action: tc.action}}}
		tc.end.ID, tc.end.Report.Fault, p.emergency = p.newRunID(), resource.Transient, emergency{}
		p.jobs.running[tc.end.ID], j.runs = x, []*run{x, {id: p.newRunID()}} // the second one keeps the job open
		p.jobs.runEnded(tc.end)
		got := words(!p.emergency.since.IsZero(), "progress", j.culprit != "", "culprit",
			x.step.Fault == resource.Transient, "transient")
		if got != tc.want {
			t.Errorf("%s with %+v: got %q, want %q", tc.action, tc.end, got, tc.want)
		}
	}
}
