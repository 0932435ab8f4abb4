package executor

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// The ring stands still after a check has failed, so the stop comes late.
func TestReview_BeforeALateStop(t *testing.T) {
	t.Parallel()
	const check = "1: status db"
	for _, tc := range []struct {
		name          string
		delay         time.Duration
		passesAgain   bool
		checks, stops int
	}{
		{"the reason has ended", 2 * freshFor, true, 1, 0},
		{"it still holds", 2 * freshFor, false, 2, 1},
		{"a stop that comes in time waits for no check", 0, false, 1, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, 2, `<service name="web" domain="d"><script name="db" file="/db"/></service>`+
				`<service name="app" domain="d" depend="service:web"><script name="app" file="/app"/></service>`)
			r.proc(1).deaf, r.fails[check] = true, true
			r.send(1, Check{Service: "service:web"})
			r.wait(tc.delay)
			r.fails[check] = !tc.passesAgain
			r.hear(1)
			r.wantState(1, "web started on 1", "app started on 1")
			if r.count(check) != tc.checks || r.count("1: stop db") != tc.stops ||
				r.shownAs("web").Failures.Count != 1 {
				t.Errorf("it has failed %v, and the cores did %q", r.shownAs("web").Failures, r.did)
			}
		})
	}
}

// The check may pass only because the dependents have stopped. That must not go on forever.
func TestReview_OnlyOnce(t *testing.T) {
	t.Parallel()
	const check = "1: status db"
	r := newRig(t, 2, `<service name="web" domain="d"><script name="db" file="/db"/></service>`)
	for stops := range 2 {
		r.proc(1).deaf, r.fails[check] = true, true
		r.send(1, Check{Service: "service:web"})
		r.wait(2 * freshFor)
		r.fails[check] = false
		r.hear(1)
		if r.count("1: stop db") != stops {
			t.Errorf("after %d failures, the cores did %q", stops+1, r.did)
		}
	}
}

// A review that finds nothing out neither cancels nor delays the recovery.
func TestReview_FindsNothingOut(t *testing.T) {
	t.Parallel()
	const check = "1: status a"
	r := newRig(t, 2, webWithScripts)
	r.proc(1).deaf, r.fails[check] = true, true
	r.send(1, Check{Service: "service:web"})
	r.wait(2 * freshFor)
	r.unknown[check] = true
	r.hear(1)
	if r.count("1: stop a") != 1 {
		t.Errorf("the cores did %q; the log:\n%s", r.did, strings.Join(r.log, "\n"))
	}
}

// The check that has failed is repeated, and not a shallower one that would pass.
func TestReview_SameDepth(t *testing.T) {
	t.Parallel()
	const check = "1: status db"
	r := newRig(t, 2, `<service name="web" domain="d"><fs name="db" device="/dev/x" mountpoint="/x">`+
		`<action name="status" depth="10" interval="5"/></fs></service>`)
	r.proc(1).deaf, r.fails[check] = true, true
	r.wait(5*time.Second + 2*freshFor)
	delete(r.calls, check)
	r.hear(1)
	if got := r.calls[check].Call.Depth; got != 10 || r.count("1: stop db") != 1 {
		t.Errorf("the second check has the depth %d, and the cores did %q", got, r.did)
	}
}

// Only a review of the same failure, by the service's owner, may refuse a stop.
func TestReview_Conditions(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name            string
		change          func(l *localService, r *state.Record)
		begins, refuses bool
	}{
		{"the stop is late", func(*localService, *state.Record) {}, true, true},
		{"no failed check", func(l *localService, _ *state.Record) { l.verdict.staleAt = time.Time{} }, false, true},
		{"it has stopped", func(l *localService, _ *state.Record) { l.setPossiblyRunning(false) }, false, true},
		{"a later stop", func(_ *localService, r *state.Record) { r.Epoch++ }, false, false},
		{"somebody wants it stopped", func(_ *localService, r *state.Record) { r.AfterStop = 0 }, false, false},
		{"another process owns it", func(_ *localService, r *state.Record) { r.OwnerInstance++ }, true, false},
	} {
		_, p, l, r := owner(t, webWithScripts)
		review := &job{service: l, epoch: r.Epoch}
		l.verdict = verdict{epoch: r.Epoch, staleAt: p.now}
		r.Epoch++
		r.State, r.Task, r.AfterStop = api.ServiceRecoverable, record.TaskStop, record.AfterStopRecover
		tc.change(l, r)
		begins := p.worker.beginReview(l, r)
		p.worker.reviewDone(review, 0)
		if refuses := l.Report().Code == state.CodeStays; begins != tc.begins || refuses != tc.refuses {
			t.Errorf("%s: the review begins: %v; the stop is refused: %v", tc.name, begins, refuses)
		}
	}
}

// A repair is a start, and waiting delays a recovery. Each case says which of them a job may do.
func TestOutage_Remedies(t *testing.T) {
	t.Parallel()
	type change = func(c *Core, l *localService, r *state.Record)
	var (
		same    change = func(*Core, *localService, *state.Record) {}
		stopped change = func(_ *Core, l *localService, _ *state.Record) { l.setPossiblyRunning(false) }
		others  change = func(_ *Core, _ *localService, r *state.Record) { r.Owner = 2 }
		frozen  change = func(c *Core, l *localService, r *state.Record) {
			r.Flags = api.FlagFrozen
			c.jobs.disk.settings = state.Settings{{What: state.SettingFrozen, Name: l.Name(), On: true}}
		}
	)
	const now, later, never = resource.RepairNow, resource.RepairLater, resource.RepairNever
	for _, tc := range []struct {
		name   string
		op     resource.Op
		why    purpose
		change change
		repair resource.RepairPermit
		waits  bool
	}{
		{"a check by the owner", resource.Status, forStatus, same, now, true},
		{"by a former owner", resource.Status, forStatus, others, later, true},
		{"of a frozen service", resource.Status, forStatus, frozen, later, true},
		{"of one that has stopped", resource.Status, forStatus, stopped, never, false},
		{"an adoption", resource.Status, forAdopt, same, later, true},
		{"a probe", resource.Status, forProbe, same, never, false},
		{"a review", resource.Status, forReview, same, never, false},
		{"a check without a state", resource.Status, forWatch, others, now, true},
		{"that of a frozen service", resource.Status, forWatch, frozen, never, true},
		{"a start", resource.Start, forTask, same, now, false},
	} {
		_, p, l, r := owner(t, webWithScripts)
		tc.change(p.Core, l, r)
		j, n := &job{op: tc.op, purpose: tc.why, service: l}, l.Tree().Children[0]
		p.jobs.noteOutage(j, &resource.Step{Call: resource.Call{Node: n}, Fault: resource.Transient})
		repair, waits := p.jobs.mayRepair(j, n, false), l.outage.resource != ""
		if repair != tc.repair || waits != tc.waits {
			t.Errorf("%s: repair %v, want %v; it waits: %v", tc.name, repair, tc.repair, waits)
		}
	}
}

// A switch takes the link from both nodes. The failure arrives when the ring has formed again, without the other node.
func TestOutage_NobodyCouldDoBetter(t *testing.T) {
	t.Parallel()
	const check = "1: status db"
	lacks := func(resource string) func(*rig) {
		return func(r *rig) {
			r.send(2, ReadinessChecked{Shortfalls: []api.Shortfall{{Service: "service:web", Resource: resource}}})
		}
	}
	for _, tc := range []struct {
		name, domain string
		fault        resource.FaultClass
		before       func(*rig)
		gone, stops  bool
	}{
		{"the other node is gone", "d", resource.Transient, func(*rig) {}, true, false},
		{"it lacks the same", "d", resource.Transient, lacks("script:db"), false, false},
		{"it lacks something else", "d", resource.Transient, lacks("fs:x"), false, true},
		{"it is ready", "d", resource.Transient, func(*rig) {}, false, true},
		{"it may never run it", "only1", resource.Transient, lacks("script:db"), false, true},
		{"the fault does not pass", "d", resource.Lasting, lacks("script:db"), false, true},
	} {
		r := newRig(t, 2, `<service name="web" domain="`+tc.domain+`"><script name="db" file="/db"/></service>`)
		r.fails[check], r.fault = true, tc.fault
		r.still = true
		tc.before(r)
		r.send(1, Check{Service: "service:web"})
		r.wait(12 * time.Second)
		if tc.gone {
			r.size = 1 // One node of a pair has quorum.
			r.fail(2)
		}
		r.resume()
		r.wait(time.Minute)
		r.fails[check] = false
		r.wait(time.Minute)
		if stops := r.count("1: stop db") > 0; stops != tc.stops {
			t.Errorf("%s: stops is %v; the log:\n%s", tc.name, stops, strings.Join(r.log, "\n"))
		}
	}
}

// Only the regular check of the owner may wait without a limit.
func TestOutage_WhoIsStranded(t *testing.T) {
	t.Parallel()
	_, p, l, r := owner(t, web)
	p.st.Node(2).Member, p.st.Node(3).Member = false, false
	waits := func(why purpose) bool { return p.jobs.stranded(&job{service: l, purpose: why}, l.Tree()) }
	check, adoption := waits(forStatus), waits(forAdopt)
	r.OwnerInstance++
	if former := waits(forStatus); !check || adoption || former {
		t.Errorf("a check waits: %t; an adoption: %t; a former owner: %t", check, adoption, former)
	}
}

// The repeated checks of an outage do not fill the log, and the next start is not blamed for it.
func TestOutage_EndsWithAStop(t *testing.T) {
	t.Parallel()
	const check = "1: status a"
	r := newRig(t, 1, webWithScripts)
	r.fails[check], r.fault = true, resource.Transient
	r.send(1, Check{Service: "service:web"})
	r.wait(time.Second)
	quiet := r.calls[check].FailureExpected
	r.fails[check] = false
	r.ask(1, "restart", "web", 0)
	if o := r.proc(1).services.get("service:web").outage; !quiet || o != (outage{}) {
		t.Errorf("the checks were quiet: %t; after the restart the outage is %+v", quiet, o)
	}
}

// Until the report of a failure has arrived, the state says "started". The owner's status must not look settled.
func TestStatus_ReportOnItsWay(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, `<service name="web" domain="d"><script name="db" file="/db"/></service>`)
	r.still, r.fails["1: status db"] = true, true
	r.send(1, Check{Service: "service:web"})
	if s := r.shownAs("web"); s.Busy() == "" {
		t.Errorf("it is shown as %+v", s)
	}
}

// The cluster may go on waiting only for the resource whose outage still lasts. Its check is then repeated soon.
func TestOutage_WhatIsReported(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		attributes, out string
		fault           resource.FaultClass
		want            string
	}{
		{"", "script:a", resource.Transient, "report, outage, lasts, repeated"},
		{"", "script:a", resource.Lasting, "report"},
		{"", "script:b", resource.Transient, "report"},
		{`__max_failures="5" __failure_expire_time="1h"`, "script:a", resource.Transient, "lasts"},
	} {
		r := newRig(t, 1, webWithPart(tc.attributes))
		l := r.proc(1).services.get("service:web")
		r.still, r.fault, l.outage.resource = true, tc.fault, tc.out
		r.breaks("a")
		r.wait(12 * time.Second)
		reported, m, lasts := l.HasReport(), l.Report(), l.outage.resource != ""
		l.DropReport()
		r.did, r.proc(1).agenda.all = nil, true
		r.wait(2 * time.Second)
		got := words(reported, "report", m.Outage, "outage", lasts, "lasts", m.Outage && r.did != nil, "repeated")
		if got != tc.want || l.verdict.staleAt.IsZero() == reported {
			t.Errorf("%+v: got %q, with the verdict %v", tc, got, l.verdict)
		}
	}
}

func TestOutage_OutlastsAnUnfinishedCheck(t *testing.T) {
	t.Parallel()
	r, _, l, _ := owner(t, webWithPart(""))
	r.still, r.slow["1: status b"], l.outage.resource = true, true, "script:a"
	r.breaks("b")
	l.Tree().Children[0].Recheck() // b may fail only because a has changed since its check.
	r.end("1: status b")
	if l.HasReport() {
		t.Errorf("it reports %+v", l.Report())
	}
}
