package compare

import (
	"os"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestSimulation asks only haobox about Red Hat's group for Apache.
func TestSimulation(t *testing.T) {
	t.Parallel()
	c := must(cib.Parse("apache", must(os.ReadFile("../testdata/guides/apache.xml"))(t)))(t)
	h := must(newHaobox(c.Nodes, convert.Import(c, convert.Options{}), c.Running, 1_800_000_000))(t)
	here := instance{"VirtualIP", c.Running["VirtualIP"][0].Node}
	other := c.Nodes[0].Name
	if other == here.node {
		other = c.Nodes[1].Name
	}
	dies := fault{convert.FailedCheck, here}
	for name, tc := range map[string]struct {
		faults       []fault
		disk, server string
		fenced       int
	}{
		"once":         {[]fault{dies}, here.node, here.node + " (restarted)", 0},
		"cannot start": {[]fault{dies, {convert.FailedStart, here}}, other, other, 0},
		"cannot stop":  {[]fault{dies, {convert.FailedStop, here}}, other, other, 1},
	} {
		a := must(h.answer(event{faults: tc.faults}))(t)
		if a.words("my_fs") != tc.disk || a.words("Website") != tc.server || len(a.fenced) != tc.fenced {
			t.Errorf("%s: the disk is on %s, the server on %s, and fenced are %v",
				name, a.words("my_fs"), a.words("Website"), a.fenced)
		}
	}
}

func TestFIPS(t *testing.T) {
	if platformtest.InFIPSMode(t) && len(digest(&cib.Resource{})) != 32 {
		t.Error("the digest is not one of MD5")
	}
}
