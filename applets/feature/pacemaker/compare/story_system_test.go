//go:build linux && system

package compare

import (
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/testskip"
)

// TestStories plays the stories of TestOracle without booted nodes, as the check would.
func TestStories(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "crm_simulate")
	x := newTally(t)
	for _, b := range batches(t, 6, convert.Options{}) {
		theirs := must(newPacemaker(host.Env(), b.cib, b.imported))(t)
		t.Cleanup(theirs.close)
		c := theirs.control(nil, nil)
		scenes := b.record(func(e event) answer { return must(c.simulate(t.Context(), e))(t) })
		ours := must(newHaobox(theirs.nodes, b.imported, scenes[0].end.runs, 1_800_000_000))(t)
		r := must(ours.newSimulation())(t)
		t.Cleanup(r.close)
		if *seeds == 1 {
			t.Logf("%s", b.imported.Conf)
			r.log = t.Log
		}
		b.replay(t, x, scenes, func(s scene, _ []*story) answer { return must(r.simulate(s.event))(t) })
	}
}
