package executor

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/state"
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
		w.State, w.StopFailedOn, w.Heir, p.st.Node(2).Standby = tc.state, 1, 2, true
		p.st.Version, p.sync.agreed.Version = tc.from, tc.to
		p.agree()
		w = p.st.Records[w.Name]
		if got := words(w.StopFailedOn != 0, "may run", p.st.Node(2).Standby, "standby", w.Heir != 0,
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
	machine{p.Core}.Agreed(cluster.Agreement{Outside: true, Silent: []cluster.Member{{Node: 2}}})
	r.step(p, Tick{})
	r.want("1: leave", "1: exit 1")
	r.wantLog(1, "rgmanager of n2 is an older release")
}

func TestOlder_StatesDiffer(t *testing.T) {
	t.Parallel()
	r, p, _, _ := owner(t, web)
	r.proc(3).st.Locked = true
	r.wait(CompareEvery + time.Second)
	if p.Differed() != 1 || r.proc(3).st.Locked {
		t.Errorf("%d differences; node 3 keeps its own state: %v", p.Differed(), r.proc(3).st.Locked)
	}
	r.wantLog(1, "1: The services as rgmanager of n3 knows them differ")
}

// Beside an older release, a second stop that has failed is reported by a join. That must name all that runs here.
func TestOlder_SecondStopFails(t *testing.T) {
	t.Parallel()
	const others = `<service name="db" domain="d"/><service name="far" domain="only2"/>`
	for _, tc := range []struct {
		name   string
		change func(c *Core, l *local, web, db *state.Record)
		want   string
	}{
		{"as usual", func(*Core, *local, *state.Record, *state.Record) {}, "2 [service:db] [] [service:web]"},
		{"db runs in part", func(_ *Core, _ *local, _, db *state.Record) { db.Flags = api.FlagPartial },
			"2 [service:db] [service:db] [service:web]"},
		{"db is busy", func(c *Core, _ *local, _, db *state.Record) { db.Task = state.TaskStop; delete(c.locals, db.Name) }, ""},
		{"a join is on its way", func(c *Core, _ *local, _, _ *state.Record) { c.sent["join"] = true }, ""},
		{"it is the first stop", func(_ *Core, _ *local, web, _ *state.Record) { web.RetriesFailedStop = false }, ""},
		{"it is no stop", func(_ *Core, _ *local, web, _ *state.Record) { web.Task = state.TaskStart }, ""},
		{"it has worked", func(_ *Core, l *local, _, _ *state.Record) { l.message.OK = true }, ""},
		{"it has not ended", func(_ *Core, l *local, _, _ *state.Record) { l.report = 0 }, ""},
	} {
		_, p, l, w := owner(t, web+others)
		p.st.Silent, w.Task, w.RetriesFailedStop = []cluster.NodeID{2}, state.TaskStop, true
		p.report(l, state.CmdDone, w.Epoch, false, 0)
		tc.change(p.Core, l, w, p.st.Records["service:db"])
		got := ""
		p.failAnew()
		if len(p.out) > 0 {
			_, _, r, _ := state.Open(p.out[0].(Send).Payload[len(p.rep.Command(nil)):])
			m, _ := state.DecodeJoin(r)
			got = fmt.Sprint(m.Serial, m.Running, m.Partial, m.Failed)
		}
		if got != tc.want || (p.join.life == 2) != (got != "") {
			t.Errorf("%s: %q, want %q; the life is %d", tc.name, got, tc.want, p.join.life)
		}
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
