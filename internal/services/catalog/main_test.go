package catalog

import (
	"testing"

	"github.com/haobox/haobox/internal/services/agents/agentstest"
	"github.com/haobox/haobox/internal/services/agents/nfs"
	"github.com/haobox/haobox/internal/services/agents/storage"
)

func TestMain(m *testing.M) {
	agentstest.Main(m, storage.FS, storage.ClusterFS, storage.NetFS, nfs.Server)
}
