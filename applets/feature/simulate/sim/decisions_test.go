package sim

import (
	"testing"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// TestBlackouts: people disable, freeze and use standby while nodes are away, and
// whole clusters lose their power.
func TestBlackouts(t *testing.T) {
	t.Parallel()
	all, rules := scenes(t), resource.Builtin()
	_, counts := play(t, 5000, 60, func(seed uint64, trace bool) *Result {
		s := all[seed%uint64(len(all))]
		return Run(Config{
			Conf: s.conf, Updates: s.updates, Rules: rules, Seed: seed, Faults: 5 * time.Minute, Trace: trace,
			Blackouts: 50,
		})
	})
	if counts["decisions"] == 0 && *allSeeds == 0 {
		t.Error("no decision was examined: the runs test nothing")
	}
}
