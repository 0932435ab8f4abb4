package executor

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const webWithScripts = `<service name="web" domain="d"><script name="a" file="/a"/>` +
	`<script name="b" file="/b"/></service>`

// owner returns node 1 of three, with what it knows about its service web.
func owner(t *testing.T, services string) (*rig, *proc, *localService, *state.Record) {
	t.Helper()
	r := newRig(t, 3, services)
	p := r.proc(1)
	return r, p, p.services.get("service:web"), p.st.Records["service:web"]
}

func TestWork_WantedReports(t *testing.T) {
	t.Parallel()
	_, p, l, started := owner(t, web)
	for _, tc := range []struct {
		name   string
		change func(r *state.Record)
		want   []state.ReportKind
	}{
		{"started", func(*state.Record) {},
			[]state.ReportKind{state.ReportCheckFailed, state.ReportPartial, state.ReportChanged}},
		{"frozen", func(r *state.Record) { r.Flags = api.FlagFrozen }, []state.ReportKind{state.ReportPartial}},
		{"partly failed", func(r *state.Record) { r.Flags, r.Lack.Subtrees = api.FlagPartial, "script:a" },
			[]state.ReportKind{state.ReportCheckFailed, state.ReportChanged}},
		{"busy", func(r *state.Record) { r.Task = record.TaskConvalesce }, []state.ReportKind{state.ReportDone}},
		{"not started", func(r *state.Record) { r.State = api.ServiceRecoverable }, nil},
		{"told something since", func(r *state.Record) { r.Epoch++ }, nil},
		{"another node's", func(r *state.Record) { r.Owner = 2 }, nil},
		{"an earlier process's", func(r *state.Record) { r.OwnerInstance++ }, nil},
		{"looked for here", func(r *state.Record) { r.Owner, r.PendingProbes = 2, []cluster.NodeID{1} },
			[]state.ReportKind{state.ReportProbed}},
	} {
		r := *started
		tc.change(&r)
		for _, cmd := range []state.ReportKind{state.ReportDone, state.ReportCheckFailed, state.ReportPartial,
			state.ReportChanged, state.ReportProbed} {
			l.QueueReport(state.ReportMsg{Kind: cmd, Epoch: started.Epoch, Lack: resource.Lack{Subtrees: "script:a"}})
			if p.reports.wanted(l, &r) != slices.Contains(tc.want, cmd) || p.reports.wanted(l, nil) {
				t.Errorf("%s: report %d is wanted: %v", tc.name, cmd, p.reports.wanted(l, &r))
			}
		}
	}
}

func TestWork_OutdatedJobs(t *testing.T) {
	t.Parallel()
	_, p, _, started := owner(t, web)
	busy, gone := *started, *started
	busy.Task, gone.Owner = record.TaskStop, 2
	for i, tc := range []struct {
		j    job
		r    *state.Record
		want bool
	}{
		{job{purpose: forStatus}, started, false},
		{job{purpose: forStatus}, &busy, true},
		{job{purpose: forUpdate}, &busy, false},
		{job{purpose: forTask, op: resource.Start}, &busy, false},
		{job{purpose: forTask, op: resource.Start}, &gone, true},
		{job{purpose: forTask, op: resource.Start}, nil, true},
		{job{purpose: forTask, op: resource.Stop}, &gone, false},
		{job{purpose: forProbe, op: resource.StatusInquiry}, &gone, false},
	} {
		if p.worker.outdated(&tc.j, tc.r) != tc.want {
			t.Errorf("case %d: the job is outdated: %v", i, !tc.want)
		}
	}
}

func TestWork_StopEndsACheck(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, webWithScripts)
	r.slow["1: status a"] = true
	r.send(1, Check{Service: "service:web"})
	r.ask(3, "stop", "web", 0)
	r.want("1: status a", "1: kill status a", "1: stop b", "1: stop a", "1: stop web")
}

// The state changes under node 1, as after a time in which it was cut off.
func TestWork_Disowned(t *testing.T) {
	t.Parallel()
	const stop, reboot = "1: stop web", "1: reboot"
	for _, tc := range []struct {
		name   string
		change func(p *proc, l *localService, r *state.Record)
		want   []string
	}{
		{"another node has it", func(_ *proc, _ *localService, r *state.Record) { r.Owner, r.OwnerInstance = 2, 2 },
			[]string{stop, reboot}},
		{"an earlier process has it", func(_ *proc, _ *localService, r *state.Record) { r.OwnerInstance++ },
			[]string{stop}},
		{"it is not known", func(p *proc, _ *localService, r *state.Record) { delete(p.st.Records, r.Name) },
			[]string{stop}},
		{"it is disabled", func(_ *proc, _ *localService, r *state.Record) {
			r.Owner, r.State = 0, api.ServiceDisabled
		},
			[]string{stop}},
		{"after a failure here", func(_ *proc, _ *localService, r *state.Record) {
			r.Owner, r.State, r.StopFailedOn = 0, api.ServiceDisabled, 1
			r.Appointment = record.Appointment{Successor: 1}
		}, []string{stop}},
		{"it has failed elsewhere", func(_ *proc, _ *localService, r *state.Record) {
			r.Owner, r.State, r.StopFailedOn = 0, api.ServiceFailed, 2
		},
			[]string{stop}},
		{"it has failed here", func(_ *proc, _ *localService, r *state.Record) {
			r.Owner, r.State, r.StopFailedOn = 0, api.ServiceFailed, 1
		},
			nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r, p, l, w := owner(t, web)
			r.fails[stop], r.still = true, true
			tc.change(p, l, w)
			r.send(1, HypervisorWatching(false))
			r.want(tc.want...)
			if l.Started() {
				t.Error("it still counts as started")
			}
		})
	}
}

func TestWork_NoNewJob(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Core){
		"":                              func(*Core) {},
		"the services are left running": func(c *Core) { c.shutdown.keepServices = true },
	} {
		_, p, l, w := owner(t, web)
		w.State, w.Task, w.AfterStop, w.Epoch = api.ServiceStopping, record.TaskStop, record.AfterStopStay, w.Epoch+1
		change(p.Core)
		p.worker.workOn(l)
		if (l.job != nil) != (name == "") {
			t.Errorf("%q: a stop begins: %v", name, l.job != nil)
		}
	}
}

func TestWork_Checks(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, webWithScripts+`<service name="db" domain="d"><script name="d" file="/d"/></service>`)
	r.wait(time.Second)
	r.slow["1: status a"], r.slow["1: status b"], r.slow["2: status b"] = true, true, true
	r.send(2, Check{Service: "service:web"})
	r.send(1, Check{Service: "service:web", Resource: "script:none"})
	r.want()
	r.send(1, Check{Service: "service:web", Resource: "script:b"})
	r.want("1: status b")
	r.fails["1: status b"], r.still = true, true
	r.end("1: status b")
	r.wait(time.Minute)
	r.want()
	if len(r.queue) == 0 { // no check follows one that failed
		t.Error("the failure is not reported")
	}

	r = newRig(t, 3, webWithScripts)
	r.ask(1, "freeze", "web", 0)
	r.slow["1: status a"] = true
	r.wait(time.Minute)
	r.want()
}

// After a pause or without quorum, a job does not go on to its next agent.
func TestWork_Permitted(t *testing.T) {
	t.Parallel()
	all := []purpose{forTask, forInit, forAdopt, forDisowned, forWatch}
	for _, tc := range []struct {
		name   string
		change func(c *Core)
		want   []purpose
	}{
		{"at work", func(*Core) {}, all[:4]},
		{"without quorum", func(c *Core) { c.engine.quorum.Quorate = false }, all[1:4]},
		{"with the quorum of an earlier ring", func(c *Core) { c.engine.quorum.Ring.Seq-- }, all[1:4]},
		{"between two rings", func(c *Core) { c.engine.view.Transitional = true }, nil},
		{"after a pause", func(c *Core) { c.pause.active = true }, nil},
		{"in an emergency", func(c *Core) { c.stopper.begin("test") }, nil},
		{"in an adoption", func(c *Core) {
			c.disk.settings = inAdoption(t, 1, web).choices[1]
		}, nil},
		{"beside other versions", func(c *Core) { c.group.agreed.Outside = true }, all},
	} {
		_, p, _, _ := owner(t, web)
		tc.change(p.Core)
		for _, why := range all {
			if got := p.jobs.permitted(&job{purpose: why, op: resource.Start}); got != slices.Contains(tc.want, why) {
				t.Errorf("%s: a job of purpose %d may go on: %v", tc.name, why, got)
			}
		}
	}
}

// A service that is left out of a step must have nothing to do with this node.
func TestWork_Agenda(t *testing.T) {
	t.Parallel()
	var a agenda
	for i, ev := range []cluster.Event{cluster.Message{}, cluster.Quorum{}, cluster.Message{}} {
		a.note(Engine{ev})
		if a.all != (i > 0) {
			t.Errorf("after event %d, all services are looked at: %v", i, a.all)
		}
	}
	for name, change := range map[string]func(l *localService, r *state.Record){
		"":                    func(*localService, *state.Record) {},
		"it is the successor": func(_ *localService, r *state.Record) { r.Successor = 2 },
		"it may run here":     func(l *localService, _ *state.Record) { l.BeginStart() },
		"a report waits": func(l *localService, _ *state.Record) {
			l.QueueReport(state.ReportMsg{Kind: state.ReportProbed})
		},
	} {
		p := newRig(t, 3, web).proc(2)
		r := p.st.Records["service:web"]
		change(p.services.get(r.Name), r)
		if p.services.involved(r) != (name != "") {
			t.Errorf("%q: node 2 is involved: %v", name, name == "")
		}
	}
}

// withGuest returns three nodes, of which node 1 runs a guest. Its checks fail elsewhere.
func withGuest(t *testing.T) *rig {
	t.Helper()
	r := emptyRig(t, 3, guest)
	r.fails["1: status guest"], r.fails["2: status guest"], r.fails["3: status guest"] = true, true, true
	r.boot(1, 2, 3)
	delete(r.fails, "1: status guest")
	r.did = nil
	return r
}

func TestWork_LookEnds(t *testing.T) {
	t.Parallel()
	r := withGuest(t)
	r.fails["1: status guest"], r.slow["2: status guest"] = true, true
	r.send(1, Check{Service: "vm:guest"})
	r.wait(ProbeLimit)
	if !slices.Contains(r.did, "2: kill status guest") {
		t.Errorf("the cores did %q", r.did)
	}
}

func TestWork_GuestArrives(t *testing.T) {
	t.Parallel()
	for _, configured := range []bool{true, false} {
		p := withGuest(t).proc(2)
		l, w := p.services.get("vm:guest"), p.st.Records["vm:guest"]
		w.Flags = api.FlagFrozen
		if !configured {
			w.Flags = 0
			l.setTree(nil)
		}
		p.worker.monitor(l, w)
		p.services.insertSave()
		if want := (api.SavedService{Name: l.Name(), Started: true, Epoch: w.Epoch}); !slices.Equal(p.services.saved,
			[]api.SavedService{want}) {
			t.Errorf("the next process finds %+v", p.services.saved)
		}
		if configured && l.Tree().State != resource.Started {
			t.Errorf("its resource is %v", l.Tree().State)
		}
		l.Degrade()
		p.worker.monitor(l, w)
		if l.Started() {
			t.Error("it has arrived twice")
		}
	}
}

func TestWork_WhichTreeIsUsed(t *testing.T) {
	t.Parallel()
	r, p, l, w := owner(t, web)
	l.setTree(nil)
	r.send(1, Check{Service: l.Name()})
	r.ask(1, "restart", "web", 0)
	r.want("1: start web")
	clear(p.conf.tree)
	r.ask(1, "restart", "web", 0)
	r.want("1: stop web", "1: start web")
	l.setTree(nil)
	w.State, w.Task, w.AfterStop, w.Epoch = api.ServiceStopping, record.TaskStop, record.AfterStopRemove, w.Epoch+1
	p.worker.beginTask(l, w)
	if l.PossiblyRunning() {
		t.Error("a service without a tree is not stopped")
	}
}

func TestWork_NothingToCheck(t *testing.T) {
	t.Parallel()
	_, p, l, w := owner(t, web)
	l.Tree().Actions = nil
	l.EndJob()
	p.worker.monitor(l, w)
	if l.job != nil || l.CheckDueAt().Before(p.now.Add(time.Hour)) {
		t.Errorf("the first check is due at %v", l.CheckDueAt())
	}
	p.services.scheduleCheck(l)
	if l.CheckDueAt().Before(p.now.Add(time.Hour)) {
		t.Errorf("the next check is due at %v", l.CheckDueAt())
	}
	_, p, l, _ = owner(t, webWithScripts)
	l.Degrade()
	p.services.check(Check{Service: l.Name()})
	if l.CheckRequested() {
		t.Error("a service that is not started is to be checked")
	}
}

func TestWork_StopsWhatTheStateDoesNotList(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, "")
	l := r.proc(1).services.get("service:web")
	l.BeginStart()
	l.setTree(parse(t, r.confText(1, web)).Set.Tree[0])
	// only a report is left of this one
	r.proc(1).services.get("service:gone").QueueReport(state.ReportMsg{Kind: state.ReportDone})
	r.send(1, HypervisorWatching(false))
	r.want("1: stop web")
}

// A start uses the newest tree. That inherits from an older one only what a failed stop may have left running.
func TestWork_StartTakesTheNewestTree(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(l *localService, newest *resource.Node){
		"":                  func(*localService, *resource.Node) {},
		"it is stopped":     func(l *localService, _ *resource.Node) { l.setPossiblyRunning(false) },
		"it had no tree":    func(l *localService, _ *resource.Node) { l.setTree(nil) },
		"it has the newest": func(l *localService, newest *resource.Node) { l.setTree(newest) },
	} {
		r, p, l, w := owner(t, webWithScripts)
		set := parse(t, r.confText(2, webWithC)).Set
		resource.Inherit(p.conf.current.Set, set)
		newest, before := set.Tree[0], *set.Tree[0].Children[0]
		p.conf.tree[l.Name()], w.Task = newest, record.TaskStart
		change(l, newest)
		p.worker.beginTask(l, w)
		inherits := !reflect.DeepEqual(before, *newest.Children[0])
		if l.Tree() != newest || inherits != (name == "") {
			t.Errorf("%q: it has the newest tree: %t; that inherits: %t", name, l.Tree() == newest, inherits)
		}
	}
}
