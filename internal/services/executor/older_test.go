package executor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// When the group goes back to an older version, all members forget what that one does not have.
func TestOlder_Forgets(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		from, to uint8
		state    api.ServiceState
		want     string
	}{
		{3, 2, api.ServiceDisabled, "may run, standby"},
		{3, 1, api.ServiceDisabled, ""},
		{3, 1, api.ServiceFailed, "may run"},
		{1, 1, api.ServiceDisabled, "may run, standby, heir"},
	} {
		_, p, _, w := owner(t, web)
		w.State, w.FailedOn, w.Heir, p.st.node(2).Standby = tc.state, 1, 2, true
		p.st.version, p.sync.agreed.Version = tc.from, tc.to
		p.agree()
		w = p.st.records[w.Name]
		if got := words(w.FailedOn != 0, "may run", p.st.node(2).Standby, "standby", w.Heir != 0,
			"heir"); got != tc.want {
			t.Errorf("%+v: %q", tc, got)
		}
	}
}

// Beside a release that says nothing of itself, a process without a common version cannot wait for one.
func TestOlder_NoCommonVersion(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3, web)
	p := r.newProc(1)
	machine{p.Core}.Agreed(cluster.Agreement{Outside: true, Silent: members(2)})
	r.step(p, Tick{})
	r.want("1: leave", "1: exit 1")
	r.wantLog(1, "rgmanager of n2 is an older release")
}

func TestOlder_StatesDiffer(t *testing.T) {
	t.Parallel()
	r, p, _, _ := owner(t, web)
	r.proc(3).st.locked = true
	r.wait(CompareEvery + time.Second)
	if p.Differed() != 1 || r.proc(3).st.locked {
		t.Errorf("%d differences; node 3 keeps its own state: %v", p.Differed(), r.proc(3).st.locked)
	}
	r.wantLog(1, "1: The services as rgmanager of n3 knows them differ")
}

// Node 1 has an older release, and reports a stop on which only that one has decided.
func TestOlder_OwnStop(t *testing.T) {
	stopped := func(id cluster.NodeID, ahead uint64, ok bool, changes ...func(w *world)) func(*world) {
		return func(w *world) {
			w.st.silent = []cluster.NodeID{1, 2}
			for _, f := range changes {
				f(w)
			}
			w.from(id, func(s stamp) []byte {
				return doneMsg{service: w.web.Name, epoch: w.web.Epoch + ahead, ok: ok}.encode(cmdDone, s)
			})
		}
	}
	disabled := func(w *world) { w.web.State, w.web.Owner, w.web.FailedOn = api.ServiceDisabled, 0, 1 }
	missed := func(w *world) { w.guest(); w.checkFails() }
	const stays, waits = "web disabled, may run on 1", "web started on 1, asks [2 3]"
	checkRules(t, []rule{
		{"of a disabled service", stopped(1, 1, true, disabled), "web disabled"},
		{"it has failed again", stopped(1, 1, false, disabled), stays},
		{"another node reports it", stopped(2, 1, true, disabled), stays},
		{"it is an old report", stopped(1, 0, true, disabled), stays},
		{"the node is not older", stopped(1, 1, true, disabled, func(w *world) { w.st.silent = nil }), stays},
		{"the service is failed", stopped(1, 1, true, disabled, func(w *world) { w.web.State = api.ServiceFailed }),
			"web failed, may run on 1"},
		{"it is being enabled", stopped(1, 1, true, disabled, func(w *world) { w.guest(); w.ask(Enable, 3) }),
			"web disabled, asks [1 2], may run on 1"},
		{"of a missed guest", stopped(1, 1, true, missed), "web starting on 1"},
		{"by another node than its owner", stopped(2, 1, true, missed), waits},
		{"of one that is to be started", stopped(1, 1, true, missed, func(w *world) { w.web.LookFor = 2 }), waits},
		{"of one that is well", stopped(1, 1, true), "web started on 1"},
	})
}

// Beside an older release, a second stop that has failed is reported by a join. That must name all that runs here.
func TestOlder_SecondStopFails(t *testing.T) {
	t.Parallel()
	const others = `<service name="db" domain="d"/><service name="far" domain="only2"/>`
	for _, tc := range []struct {
		name   string
		change func(c *Core, l *local, web, db *record)
		want   string
	}{
		{"as usual", func(*Core, *local, *record, *record) {}, "2 [service:db] [] [service:web]"},
		{"db runs in part", func(_ *Core, _ *local, _, db *record) { db.Flags = api.FlagPartial },
			"2 [service:db] [service:db] [service:web]"},
		{"db is busy", func(c *Core, _ *local, _, db *record) { db.Task = taskStop; delete(c.locals, db.Name) }, ""},
		{"a join is on its way", func(c *Core, _ *local, _, _ *record) { c.sent["join"] = true }, ""},
		{"it is the first stop", func(_ *Core, _ *local, web, _ *record) { web.WasFailed = false }, ""},
		{"it is no stop", func(_ *Core, _ *local, web, _ *record) { web.Task = taskStart }, ""},
		{"it has worked", func(_ *Core, l *local, _, _ *record) { l.message.ok = true }, ""},
		{"it has not ended", func(_ *Core, l *local, _, _ *record) { l.report = 0 }, ""},
	} {
		_, p, l, w := owner(t, web+others)
		p.st.silent, w.Task, w.WasFailed = []cluster.NodeID{2}, taskStop, true
		p.report(l, cmdDone, w.Epoch, false, 0)
		tc.change(p.Core, l, w, p.st.records["service:db"])
		got := ""
		p.failAnew()
		if len(p.out) > 0 {
			_, _, r, _ := open(p.out[0].(Send).Payload[len(p.rep.Command(nil)):])
			m, _ := decodeJoin(r)
			got = fmt.Sprint(m.life, m.running, m.partial, m.failed)
		}
		if got != tc.want || (p.join.life == 2) != (got != "") {
			t.Errorf("%s: %q, want %q; the life is %d", tc.name, got, tc.want, p.join.life)
		}
	}
}

// Only a node that is gone can hide a guest.
func TestOlder_Hidden(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.st.silent, w.st.node(2).Safe, w.st.node(2).Gone = []cluster.NodeID{3}, false, cluster.Failed
	if w.st.hidden() {
		t.Error("a member hides it")
	}
}

// Without a common version, a process still checks what is started here.
func TestOlder_Watch(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(c *Core, l *local){
		"":                  func(*Core, *local) {},
		"no check is due":   func(c *Core, l *local) { l.due = c.now.Add(1) },
		"it is not started": func(_ *Core, l *local) { l.started = false },
		"a job runs":        func(_ *Core, l *local) { l.job = &job{} },
		"it has no tree":    func(_ *Core, l *local) { l.node = nil },
	} {
		_, p, l, _ := owner(t, webWithScripts)
		l.node.Children[0].Recheck()
		l.due, p.sync.agreed.Outside, p.agenda.touched = p.now, true, []*local{l}
		change(p.Core, l)
		p.watch()
		if (len(p.jobs.running) > 0) != (name == "") || slices.Contains(p.agenda.touched, l) {
			t.Errorf("%q: %d checks run; left to do: %v", name, len(p.jobs.running), p.agenda.touched)
		}
	}
}
