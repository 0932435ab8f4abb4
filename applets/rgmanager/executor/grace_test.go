package executor

import (
	"testing"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// A resource in its grace period is checked at once, and then often until it passes. Its start has not held before.
func TestGrace_ChecksUntilItPasses(t *testing.T) {
	t.Parallel()
	const start, check = "1: start a", "1: status a"
	r := newRig(t, 2, `<service name="web" domain="d"><script name="a" file="/a"/></service>`)
	starting := func(call string) {
		t.Helper()
		if r.running[call] == 0 {
			t.Fatalf("%q is not under way; the cores did %q", call, r.did)
		}
		id := r.running[call]
		delete(r.running, call)
		r.send(1, AgentEnded{ID: id, Report: resource.Report{Starting: true}})
	}
	r.slow[start] = true
	r.ask(1, "restart", "web", 0)
	r.slow[check] = true
	starting(start)
	if !r.calls[check].MayWait {
		t.Error("the first check would slow other starts down")
	}
	for _, pause := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
		starting(check)
		if r.proc(1).services.get("service:web").Tree().PassedSince(time.Time{}) {
			t.Error("an excused check counts as passed")
		}
		r.wait(pause)
	}
	if r.calls[check].MayWait {
		t.Error("a later check has to wait for other starts")
	}
	r.end(check)
	before := r.count(check)
	r.wait(20 * time.Second)
	if r.count(check) != before {
		t.Errorf("it is still checked often: %q", r.did)
	}
	r.wantState(1, "web started on 1")
}
