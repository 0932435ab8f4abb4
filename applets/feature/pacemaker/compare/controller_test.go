package compare

import (
	"os"
	"testing"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/internal/cib"
)

func TestController_CountsEachDeathOnce(t *testing.T) {
	t.Parallel()
	p := &pacemaker{CIB: must(cib.Parse("paf", must(os.ReadFile("../testdata/guides/paf.xml"))(t)))(t)}
	primary := instance{"pgsqld", "srv1"}
	c := p.control(cib.Placement{primary.resource: {{Node: primary.node, Promoted: true}}}, nil)
	for _, death := range []string{"first", "second"} {
		c.world.begin(event{faults: []fault{{convert.FailedCheck, primary}}})
		if !c.monitor() {
			t.Errorf("the %s death is not noticed", death)
		}
		for _, verb := range []string{"demote", "stop", "start", "promote"} {
			c.act(action{verb: verb, instance: primary})
			if c.monitor() {
				t.Errorf("the %s death counts again after %s", death, verb)
			}
		}
	}
}
