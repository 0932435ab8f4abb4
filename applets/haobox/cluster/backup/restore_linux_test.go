package backup

import (
	"errors"
	"path"
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestRestoreReportsDamagedRunningConfig(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	if err := env.FS.MkdirAll(path.Dir(config.RunningPath), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := env.FS.WriteFile(config.RunningPath, []byte("<cluster"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := &Restore{local: clusterops.Local{Node: &configapply.Node{Env: env.Env}}}
	if err := r.prepareApply(t.Context(), cluster.Status{}); !errors.Is(err, localnode.ErrConfig) {
		t.Errorf("got %v, want the fault of the file", err)
	}
}
