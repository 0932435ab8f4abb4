package ocf_test

import (
	"testing"

	"github.com/haobox/haobox/internal/services/agents/agentstest"
)

func TestMain(m *testing.M) { agentstest.Main(m) }
