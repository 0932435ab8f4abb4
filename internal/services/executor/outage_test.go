package executor

import (
	"testing"
	"time"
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
