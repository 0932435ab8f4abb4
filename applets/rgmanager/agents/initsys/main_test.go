package initsys_test

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
)

func TestMain(m *testing.M) { agentstest.Main(m) }
