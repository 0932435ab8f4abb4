package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

const webWithUnits = `<service name="web" domain="d"><fs name="disk" device="/dev/x" mountpoint="/x"/>` +
	`<systemd name="a" unit="a"><systemd name="child" unit="child"/></systemd><systemd name="b" unit="b"/></service>`

func TestIntervention_WaitsAndStartsInPlace(t *testing.T) {
	t.Parallel()
	faults := map[resource.FaultClass]bool{resource.Requested: true, resource.Updating: false}
	for fault, checksSibling := range faults {
		r := newRig(t, 2, webWithUnits)
		clear(r.calls)
		r.fault, r.fails["1: status a"] = fault, true
		r.send(1, Check{Service: "service:web"})
		r.wait(2 * time.Minute)
		_, sibling := r.calls["1: status b"]
		_, child := r.calls["1: status child"]
		if sibling != checksSibling || child {
			t.Errorf("fault %d: the sibling is checked: %v; the child: %v", fault, sibling, child)
		}
		if h := r.shownAs("web").Health; !h.Requested || r.count("1: start a") != 0 {
			t.Errorf("fault %d: its health is %+v, and the cores did %q", fault, h, r.did)
		}
		r.fault = resource.Resumable
		r.wait(2 * time.Second)
		r.did = slices.DeleteFunc(r.did, func(line string) bool { return line == "1: status a" })
		r.want("1: start a")
		if s := r.shownAs("web"); s.Health.Outage || s.Failures.Count != 0 {
			t.Errorf("fault %d: afterwards it is %+v", fault, s)
		}
	}
}

func TestIntervention_StartFails(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, webWithUnits)
	r.fault, r.fails["1: status a"], r.slow["1: start a"] = resource.Resumable, true, true
	r.send(1, Check{Service: "service:web"})
	r.fault, r.fails["1: start a"] = resource.Lasting, true
	r.end("1: start a")
	r.wantState(1, "web started on 2")
}

func TestIntervention_NoStartOnceFrozen(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, webWithUnits)
	r.fault, r.fails["1: status a"], r.slow["1: status a"] = resource.Resumable, true, true
	r.send(1, Check{Service: "service:web"})
	r.ask(2, "freeze", "web", 0)
	r.end("1: status a")
	r.want("1: status a")
}

// The check passes, but has found another process than the last one.
func TestIntervention_NewProcess(t *testing.T) {
	t.Parallel()
	for failures, report := range []resource.Report{{Restarted: true}, {Crash: "it has ended"}} {
		r := newRig(t, 2, webWithUnits)
		watch := r.proc(1).checks.lastID
		r.slow["1: status a"] = true
		r.send(1, Check{Service: "service:web"})
		r.send(1, AgentEnded{ID: r.running["1: status a"], Report: report})
		r.want("1: status a")
		if got := r.shownAs("web").Failures.Count; int(got) != failures {
			t.Errorf("%+v: %d failures", report, got)
		}
		if r.proc(1).checks.lastID == watch {
			t.Errorf("%+v: no new grace period", report)
		}
	}
}

// stopByHand lets the checks on node 1 find that an administrator has stopped some units.
func (r *rig) stopByHand(units ...string) {
	r.t.Helper()
	r.fault = resource.Requested
	r.breaks(units...)
}

// The others hear of the stop at once. It is one outage, however many units and checks it concerns.
func TestIntervention_IsOneOutage(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, webWithUnits)
	r.stopByHand("a", "b")
	for _, wait := range []time.Duration{0, 2 * time.Second} {
		r.wait(wait)
		heard := r.proc(2).st.Node(1).Readiness.Outages
		if len(heard) != 1 || heard[0].Resource != "systemd:a" || len(r.proc(1).services.inOutage) != 1 {
			t.Errorf("after %v, the owner has %d outages, and the other node has heard of %+v",
				wait, len(r.proc(1).services.inOutage), heard)
		}
	}
}

// The unit is running again, so the service must not be shown as down while the rest of the check goes on.
func TestIntervention_FinishedRestartIsNotShown(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, webWithUnits)
	r.slow["1: status a"], r.slow["1: status b"] = true, true
	r.send(1, Check{Service: "service:web"})
	r.send(1, AgentEnded{ID: r.running["1: status a"], Report: resource.Report{Restarted: true}})
	r.send(1, Tick{})
	if h := r.shownAs("web").Health; h.Outage {
		t.Errorf("its health is %+v", h)
	}
}

// An outage that the state cannot keep would be sent again and again.
func TestIntervention_NobodyIsToldOnceTheServiceStops(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, webWithUnits)
	r.stopByHand("a")
	r.proc(1).st.Records["service:web"].State = api.ServiceStopping
	if got := r.proc(1).readiness.lastingOutages(); len(got) > 0 {
		t.Errorf("the owner reports %+v", got)
	}
}

// The history must not call it a fault, and the new server needs its whole grace period.
func TestIntervention_EndsAsARequest(t *testing.T) {
	t.Parallel()
	r, _, l, _ := owner(t, webWithUnits)
	r.stopByHand("a")
	r.still = true
	clear(r.fails)
	r.wait(2 * time.Second)
	if m := l.Report(); m.Code != state.CodeOutlasted || !m.Requested || l.outlastedIn != 0 {
		t.Errorf("it reports %+v, and has outlasted a fault in epoch %d", m, l.outlastedIn)
	}
}

func TestIntervention_IsNotBlamedForACrash(t *testing.T) {
	t.Parallel()
	r, _, l, _ := owner(t, webWithUnits)
	r.still, r.slow["1: status a"] = true, true
	r.stopByHand("b")
	r.send(1, AgentEnded{ID: r.running["1: status a"], Report: resource.Report{Crash: "it has ended"}})
	if m := l.Report(); m.Resource != "systemd:a" || m.Reason != "it has ended" {
		t.Errorf("it reports %+v", m)
	}
}

// Only a check that may wait begins an outage. The others ask how things are right now.
func TestIntervention_WhoNoticesIt(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, action string
		why          purpose
		want         bool
	}{
		{"the regular check", "status", forStatus, true},
		{"a probe", "status", forProbe, false},
		{"a repair in place", "start", forStatus, false},
	} {
		_, p, l, _ := owner(t, webWithUnits)
		step := &resource.Step{Call: resource.Call{Node: l.Tree().Children[1], Action: tc.action}}
		p.jobs.noteIntervention(&job{service: l, op: resource.Status, purpose: tc.why}, step,
			AgentEnded{Report: resource.Report{Restarted: true}})
		if l.outage.active() != tc.want {
			t.Errorf("%s: the outage is %+v", tc.name, l.outage)
		}
	}
}

func TestStart_StopsStraysBeforeTheMount(t *testing.T) {
	t.Parallel()
	for _, stuck := range []bool{false, true} {
		r := newRig(t, 2, webWithUnits)
		r.wait(time.Minute)
		r.fails["2: stop a"] = stuck
		r.ask(1, "relocate", "web", 2)
		stop, mount := slices.Index(r.did, "2: stop a"), slices.Index(r.did, "2: start disk")
		if stop < 0 || (mount < stop) != stuck {
			t.Errorf("the cores did %q", r.did)
		}
	}
}
