//go:build linux && (integration || system)

package daemon

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
)

// TestSBD_Missing: a node without sbd does not join, and the other one knows why.
func TestSBD_Missing(t *testing.T) {
	t.Parallel()
	nodes := cmdtest.Nodes(t, `<cluster name="c" config_version="1"><fence_daemon post_join_delay="600"/><clusternodes>
<clusternode name="a" nodeid="1"/>
<clusternode name="b" nodeid="2"><fence><method name="1"><device name="pill"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="pill" agent="fence_sbd"/></fencedevices><rm/></cluster>`, "a", "b")
	a := nodes[0]
	for _, n := range []int{1, 0} {
		nodes[n].Start("fenced", "-D")
		nodes[n].Start("rgmanager", "-f")
	}
	a.Await("fence_sbd cannot fence b: sbd is not running", "haobox", "status")
	a.Await("sbd does not guard b", "haobox", "fence_sbd", "-o", "status", "-n", "b")
	a.AwaitLog("rgmanager", "Services cannot start until rgmanager is running on b")
	if out := nodes[1].Log("rgmanager"); strings.Contains(out, "I am node") {
		t.Errorf("safety rule: b has joined without sbd:\n%s", out)
	}
}
