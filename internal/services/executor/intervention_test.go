package executor

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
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
	if r.proc(1).RunsElsewhere("service:web") || !r.proc(2).RunsElsewhere("service:web") {
		t.Error("only the standby may stop a unit that a package has started")
	}
	r.ask(2, "freeze", "web", 0)
	r.end("1: status a")
	r.want("1: status a")
	if r.proc(2).RunsElsewhere("service:web") {
		t.Error("the standby may stop the unit of a frozen service")
	}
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
