package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
)

// changeLimit is how long the other services may take to run again: a fencing, some
// agents, and one retry.
const changeLimit = record.RetryAfter + time.Minute

// TestChanges: new configurations arrive while one service is busy for minutes, or frozen.
// That service holds up no other one, and a frozen one is not touched.
func TestChanges(t *testing.T) {
	t.Parallel()
	rules := resource.Builtin()
	play(t, 3000, 60, func(seed uint64, trace bool) *Result {
		w := newWorld(Config{Rules: rules, Seed: seed, Trace: trace, Settle: DefaultSettle}, 2)
		w.cfg.Conf = changed(t, w, 1)
		w.cfg.Updates = []*config.Config{changed(t, w, 2), changed(t, w, 3)}
		return w.runProtected(playChange)
	})
}

// changed returns a version of a cluster.conf in which some services and scripts differ.
func changed(t *testing.T, w *world, version int) *config.Config {
	text := fmt.Sprintf(`<cluster name="c" config_version="%d"><totem token="3000"/><clusternodes>`, version)
	for id := 1; id <= 3; id++ {
		text += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"/>`, id)
	}
	text += "</clusternodes><rm>"
	for i := range 4 + version {
		text += fmt.Sprintf(`<service name="s%d" nfslock="%d"><script name="s%[1]d" file="/s%[1]d-%[3]d"/></service>`,
			i, w.rng.IntN(4)/3, w.rng.IntN(2))
	}
	return decode(t, text+"</rm></cluster>")
}

func playChange(w *world) {
	pass := func(d time.Duration) { w.run(w.elapsed() + d) }
	w.build()
	for _, h := range w.hosts {
		h.boot()
	}
	pass(3 * time.Minute)
	busy := w.anyService()
	h, outages, frozen := w.host(busy.node), busy.stats.Outages, w.chance(30)
	if frozen {
		w.sendRequest(h, state.Freeze{Service: busy.name})
	} else {
		// its stop is tried again and again
		h.shortageUntil[busy.name+"/"+busy.checked[0]] = w.sim.Now() + executor.RepeatStop
		w.sendRequest(h, state.Restart{Service: busy.name, Force: true})
	}
	for range w.cfg.Updates {
		pass(w.between(time.Second, 10*time.Second))
		w.update()
	}
	pass(w.upTo(10 * time.Second))
	if o := w.anyHost(); o != h {
		o.off("it crashed, and stays off")
	}
	for _, s := range w.services {
		if s != busy && w.chance(50) {
			w.breakPart(s)
		}
	}
	pass(changeLimit)
	if i := slices.IndexFunc(w.services, func(s *service) bool { return s != busy && s.node == 0 }); i >= 0 {
		w.violation("held up", "%s does not run while %s is busy on %s", w.services[i].name, busy.name, h.name)
	}
	if frozen && busy.stats.Outages > outages {
		w.violation("decided", "%s was stopped while it was frozen", busy.name)
	}
	for _, o := range w.hosts {
		o.boot()
	}
	w.repair()
	w.settle()
	w.check.checkRecovered()
	w.finish()
}
