//go:build linux

package lifecycle

import (
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform/platformtest"
)

// A machine without a corosync.conf may be wiped, and one whose file cannot be read may not.
func TestCheckLeave_UnreadableCorosyncConf(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	h := Handlers{Node: clusterops.Local{Node: &configapply.Node{Env: env.Env}}}
	if _, err := h.CheckLeave(t.Context(), Departure{Extent: forGood}); err != nil {
		t.Errorf("without the file: %v", err)
	}
	if err := env.FS.MkdirAll(corosyncconf.Path, 0o755); err != nil { // Not even root can read that.
		t.Fatal(err)
	}
	if _, err := h.CheckLeave(t.Context(), Departure{Extent: forGood}); err == nil {
		t.Error("a machine whose corosync.conf cannot be read may be wiped")
	}
}
