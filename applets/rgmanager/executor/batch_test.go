package executor

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
)

// wave returns a node whose starts of web and db are both running.
func wave(t *testing.T) (r *rig, ends AgentsEnded) {
	r = emptyRig(t, 1, web+`<service name="db"/>`)
	r.slow["1: start web"], r.slow["1: start db"] = true, true
	r.boot(1)
	return r, AgentsEnded{{ID: r.running["1: start web"]}, {ID: r.running["1: start db"]}}
}

// The next process knows of a start before the cluster does, also if several have ended.
func TestBatch_OneSaveBeforeAllReports(t *testing.T) {
	t.Parallel()
	r, ends := wave(t)
	var order []string
	for _, a := range r.proc(1).Step(r.now, ends) {
		switch a := a.(type) {
		case Save:
			order = append(order, "save")
			if len(a.Services) != 2 || !a.Services[0].Started || !a.Services[1].Started {
				t.Errorf("it saves %+v", a.Services)
			}
		case Send:
			order = append(order, "send")
		}
	}
	if !slices.Equal(order, []string{"save", "send", "send"}) {
		t.Errorf("the step does %v", order)
	}
}

// The report of a start makes the node look at that service, and at no other.
func TestBatch_ReportConcernsOneService(t *testing.T) {
	t.Parallel()
	r, ends := wave(t)
	p := r.proc(1)
	r.send(1, ends[0])
	r.still = true
	r.send(1, ends[1])
	web, db := p.services.get("service:web"), p.services.get("service:db")
	web.EndJob()
	db.EndJob() // a look finds it out again
	r.resume()
	if !web.CheckDueAt().IsZero() || db.CheckDueAt().IsZero() || db.HasReport() {
		t.Errorf("the next check of web is at %v, that of db at %v; its report is %d",
			web.CheckDueAt(), db.CheckDueAt(), db.Report().Kind)
	}
}

func TestBatch_EndsWithAReboot(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, web+`<service name="db"/>`)
	r.slow["1: stop web"], r.slow["1: stop db"] = true, true
	r.loseQuorum(1)
	r.send(1, AgentsEnded{{ID: r.running["1: stop web"], Exit: 1}, {ID: r.running["1: stop db"], Exit: 1}})
	r.want("1: stop db", "1: stop web", "1: reboot")
}

func TestBatch_MessageAboutOneService(t *testing.T) {
	t.Parallel()
	type looksAt struct{ all, service, successors bool }
	for _, tc := range []struct {
		name   string
		change func(l *localService, r *state.Record)
		want   looksAt
	}{
		{"it runs here", func(*localService, *state.Record) {}, looksAt{service: true}},
		{"it has a successor", func(_ *localService, r *state.Record) { r.Successor = 2 },
			looksAt{service: true, successors: true}},
		{"it must stop", func(_ *localService, r *state.Record) { r.Task = record.TaskStop }, looksAt{service: true}},
		{"it has left", func(_ *localService, r *state.Record) { r.Owner = 2 }, looksAt{service: true}},
		{"it is not here", func(l *localService, r *state.Record) {
			r.Owner = 2
			l.setPossiblyRunning(false)
		}, looksAt{}},
	} {
		_, p, l, w := owner(t, web)
		tc.change(l, w)
		p.services.noteAffected(state.Effects{SoleAffected: w})
		got := looksAt{all: p.agenda.all, service: slices.Contains(p.agenda.touched, l),
			successors: p.agenda.successors}
		if got != tc.want {
			t.Errorf("%s: the node looks at %+v, want %+v", tc.name, got, tc.want)
		}
	}
}
