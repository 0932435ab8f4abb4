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

// TestSBD_ConfiguredLater: rgmanager does not look for sbd while none is configured, so a reload must make it begin.
func TestSBD_ConfiguredLater(t *testing.T) {
	t.Parallel()
	const without = `<cluster name="c" config_version="1">
		<clusternodes><clusternode name="a" nodeid="1"/></clusternodes>
<fencedevices><fencedevice name="pill" agent="fence_sbd"/></fencedevices><rm/></cluster>`
	with := strings.NewReplacer(`version="1"`, `version="2"`, `nodeid="1"/>`,
		`nodeid="1"><fence><method name="1"><device name="pill"/></method></fence></clusternode>`).Replace(without)
	a := cmdtest.Nodes(t, without, "a")[0]
	a.Start("rgmanager", "-f")
	a.AwaitLog("rgmanager", "I am node")
	a.Write("run/haobox/cluster.conf", with)
	a.AwaitLog("rgmanager", "fence_sbd cannot fence this node: sbd is not running")
}
