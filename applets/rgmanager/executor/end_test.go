package executor_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/internal/cluster"
)

// TestShutdown_EveryMoment ends an rgmanager by a signal at any moment of its life,
// with the engine there, gone before or after, silent, or without quorum. It ends
// each time, as soon as its agents and the limits allow.
func TestShutdown_EveryMoment(t *testing.T) {
	t.Parallel()
	const services = `<service name="s"><script name="s" file="/s"/></service><service name="t">` +
		`<script name="t" file="/t"/></service>`
	faults := map[string]func(p *play){
		"":                  func(*play) {},
		"the engine goes":   func(p *play) { p.sim.Lose(p.id("a")) },
		"quorum is lost":    func(p *play) { p.sim.Crash(p.id("b")); p.sim.Crash(p.id("c")) },
		"the others go off": func(p *play) { p.sim.Partition([]cluster.NodeID{p.id("a")}) },
	}
	for name, fault := range faults {
		for _, bare := range []bool{false, true} {
			for _, keep := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/bare=%v/keep=%v", name, bare, keep), func(t *testing.T) {
					t.Parallel()
					for seed := range uint64(25) {
						r := rand.New(rand.NewPCG(seed, 1))
						after := func(most time.Duration) time.Duration { return time.Duration(r.Int64N(int64(most))) }
						p := &play{
							t: t, broken: map[string]bool{}, fails: map[string]int{}, guest: map[string]string{},
							slow: map[string]time.Duration{}, version: 1, clones: newClones(),
						}
						p.do([]string{"nodes", "a", "b", "c"})
						p.parse("", services)
						p.slow["script:s a"], p.slow["script:t a"] = after(5*time.Second), after(5*time.Second)
						p.do([]string{"start", "b", "c"})
						p.bare = bare
						p.sim.Start(p.id("a"))
						p.sim.Run(after(3 * time.Second))
						p.start("a")
						a := p.procs["a"]
						first, second := func() { a.Step(executor.Shutdown{Keep: keep}) }, func() { fault(p) }
						if r.IntN(2) == 0 {
							first, second = second, first
						}
						p.sim.Run(after(15 * time.Second))
						first()
						p.sim.Run(after(3 * time.Second))
						if !a.dead {
							second()
						}
						p.sim.Run(executor.LeaveLimit + executor.StopLimit)
						if !a.dead {
							t.Fatalf("seed %d: it still runs\n%s", seed, p.out.String())
						}
					}
				})
			}
		}
	}
}
