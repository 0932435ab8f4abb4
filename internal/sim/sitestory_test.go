package sim

import (
	"testing"

	"github.com/haobox/haobox/internal/config/resource"
)

// TestPromises runs the stories of two sites. No outcome is worse than status has promised, and promises of each kind
// are put to the test.
func TestPromises(t *testing.T) {
	t.Parallel()
	rules := resource.Builtin()
	_, counts := play(t, 5000, 200, func(seed uint64, trace bool) *Result { return SiteStory(rules, seed, trace) })
	wanted := []string{"boots behind the cut", "node: kept in part", "site: warned", "link: warned"}
	for _, f := range siteFaults {
		wanted = append(wanted, "fault: "+f.name, string(f.kind)+": "+verdictKept)
	}
	for _, what := range wanted {
		if counts[what] == 0 && *allSeeds == 0 {
			t.Errorf("no story had %q", what)
		}
	}
}
