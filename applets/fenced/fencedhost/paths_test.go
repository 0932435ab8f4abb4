//go:build linux

package fencedhost

import (
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/statuspage"
)

// TestPathWatch: each change of a path calls for proofs, but only a fault that lasts is a problem.
func TestPathWatch(t *testing.T) {
	t.Parallel()
	var w pathWatch
	closed := map[string]error{"ZVM": syscall.ECONNREFUSED}
	first := map[string]error{"ZVM": guestwatch.SomeDownError{0}}
	second := map[string]error{"ZVM": guestwatch.SomeDownError{1}}
	for i, step := range []struct {
		faults           map[string]error
		changed, problem bool
	}{
		{nil, false, false}, {closed, true, false}, {closed, false, false}, {nil, true, false},
		{closed, true, false}, {closed, false, false}, {closed, false, true}, {nil, true, false},
		{second, true, false}, {second, false, false}, {second, false, false},
		{first, true, false}, {nil, true, false},
	} {
		now := time.Unix(1, 0).Add(time.Duration(i) * reachAgain)
		changed := w.update(now, now, step.faults)
		problems := selfcheck.Devices("n3", w.devices())
		problem := len(problems) == 1 && problems[0].Kind == statuspage.KindFencePathLost
		unreachable := selfcheck.Unreachable(w.devices()) != nil
		if changed != step.changed || problem != step.problem || problem != unreachable {
			t.Errorf("step %d: changed is %v, with %v", i, changed, problems)
		}
	}
}
