//go:build linux

package lifecycle

import (
	"path"
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestReadmit_LeavesAStoppedNodeAlone runs where systemctl fails, so no unit of the cluster is active or enabled. The
// lab case zvm-restarts-on-another-cpc has the nodes that do start.
func TestReadmit_LeavesAStoppedNodeAlone(t *testing.T) {
	t.Parallel()
	const conf = `<cluster name="c" config_version="1"><clusternodes>` +
		`<clusternode name="n1" nodeid="1"/></clusternodes></cluster>`
	for _, asked := range []bool{false, true} {
		env := platformtest.NewEnv(t)
		env.Vars[localnode.NodeVariable] = "n1"
		if err := env.FS.MkdirAll(path.Dir(config.Path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := env.FS.WriteFile(config.Path, []byte(conf), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := stayout.Record(env.FS, &stayout.Reason{Text: "the cluster has moved on"}); err != nil {
			t.Fatal(err)
		}
		h := Handlers{Node: clusterops.Local{Node: &configapply.Node{Env: env.Env}}}
		if out, err := h.Readmit(t.Context(), Decision{Start: asked}); out.Started != asked {
			t.Errorf("with Start %v: got %+v and %v", asked, out, err)
		}
	}
}
