package sim

import (
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
)

// TestSkip: the daemons live through a fault and its repair, but not through the day after it.
func TestSkip(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name        string
		fault       func(*world)
		least, most time.Duration // that the daemons see
		runs        bool
	}{
		{"nothing", func(*world) {}, 0, time.Minute, true},
		{"a crash", func(w *world) { w.hosts[0].panics() }, 20 * time.Second, longGap, true},
		{"a fault that does not show", func(w *world) { w.noteFaultDuration(time.Hour) }, time.Hour,
			2 * time.Hour, true},
		{"restart_expire_time", func(w *world) { w.failureMemory = time.Hour }, time.Hour, 2 * time.Hour, true},
		{"a person stops the service", func(w *world) {
			w.sendRequest(w.hosts[0], state.Stop{Service: "service:web"})
		}, DefaultSettle, 2 * DefaultSettle, false},
	} {
		w := newWorld(Config{Conf: decode(t, withFences(confs()[1], 0)), Rules: resource.Builtin(), Fencing: true,
			Settle: DefaultSettle}, 0)
		w.build()
		for _, h := range w.hosts {
			h.boot()
		}
		w.run(time.Minute)
		tc.fault(w)
		done := false
		w.skipTo(24*time.Hour, func() { done = true })
		w.until(48*time.Hour, func() bool { return done })
		seen, runs := w.sim.Now()-time.Minute, w.service("service:web").node != 0
		if w.elapsed() != 24*time.Hour || seen < tc.least || seen > tc.most || runs != tc.runs {
			t.Errorf("%s: the story is at %v, the daemons saw %v, web runs: %v", tc.name, w.elapsed(), seen, runs)
		}
		w.finish()
	}
}
