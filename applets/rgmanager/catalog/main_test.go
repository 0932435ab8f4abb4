package catalog

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/nfs"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
)

func TestMain(m *testing.M) {
	agentstest.Main(m, storage.FS, storage.ClusterFS, storage.NetFS, nfs.Server)
}
