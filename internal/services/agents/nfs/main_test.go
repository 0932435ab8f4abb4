package nfs_test

import (
	"testing"

	"github.com/haobox/haobox/internal/services/agents/agentstest"
	"github.com/haobox/haobox/internal/services/agents/nfs"
	"github.com/haobox/haobox/internal/services/agents/storage"
)

func TestMain(m *testing.M) { agentstest.Main(m, nfs.Server, storage.NetFS) }
