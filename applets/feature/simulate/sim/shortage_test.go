package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// TestShortages: nodes run short of processes, or those who know are silent. As
// long as nothing else happens no healthy service is given up, moved or
// restarted; together with all other faults the usual rules hold.
func TestShortages(t *testing.T) {
	t.Parallel()
	all, rules := scenes(t), resource.Builtin()
	var judged atomic.Int64
	sum, _ := play(t, 600, 100, func(seed uint64, _ bool) *Result {
		s := all[seed/2%uint64(len(all))]
		cfg := Config{
			Conf: s.conf, Rules: rules, Seed: seed, Faults: 2 * time.Minute, Every: 4 * time.Second, Trace: true,
			Shortages: 100,
		}
		alone := seed%2 == 0
		if !alone {
			// Without people, who move guests by hand: such a guest is looked for on
			// a node that joins for JoinLimit only, whatever holds the node up.
			cfg.Shortages, cfg.Calm = 25, true
		}
		r := Run(cfg)
		// A node that boots late is fenced first, and services go back to it.
		if !alone ||
			slices.ContainsFunc(r.Lines, func(l Line) bool {
				return l.Fault && strings.HasSuffix(l.Text, " is fenced")
			}) {
			return r
		}
		judged.Add(1)
		for _, x := range r.Services {
			if x.Outages > 0 || x.Moves > 0 {
				r.Violations = append(r.Violations,
					fmt.Sprintf("%s was given up: %d outages, %d moves", x.Name, x.Outages, x.Moves))
			}
		}
		return r
	})
	if *allSeeds == 0 && (sum.Faults < sum.Seeds || int(judged.Load()) < sum.Seeds/5) {
		t.Errorf("%d faults in %d runs, of which %d could show that a service is given up",
			sum.Faults, sum.Seeds, judged.Load())
	}
}
