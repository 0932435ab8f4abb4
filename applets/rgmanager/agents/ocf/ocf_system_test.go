//go:build linux && system

package ocf_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/testskip"
)

// TestReal_OCF runs Dummy of Debian's resource-agents, which keeps its state in a file.
func TestReal_OCF(t *testing.T) {
	testskip.IfForeign(t, "needs resource-agents")
	env, state := agentstest.RealEnv(t), filepath.Join(t.TempDir(), "state")
	address := resource.OCFAgent{Provider: "heartbeat", Type: "IPaddr2"}
	if r := address.Rule(t.Context(), env.Env.FS, env.Env.Runner); r == nil || r.Param("ip") == nil ||
		!r.Param("ip").Required {
		t.Errorf("the metadata of IPaddr2 does not ask for an address: %+v", r)
	}
	agentstest.Do(t, env, ocf.Agent(nil), agents.RGManager, "start", 0, "agent=heartbeat:IPaddr2")
	if !strings.Contains(env.Stdout.String(), "returned 6: IP address") {
		t.Errorf("no exit reason in\n%s", env.Stdout)
	}
	for _, step := range []struct {
		action string
		want   int
		runs   bool
	}{
		{"validate-all", agents.OK, false}, {"status", agents.NotRunning, false}, {"start", agents.OK, true},
		{"status", agents.OK, true},
		{"reload", agents.OK, true}, {"stop", agents.OK, false}, {"stop", agents.OK, false},
	} {
		got := agentstest.Do(t, env, ocf.Agent(nil), agents.RGManager, step.action, 0, "agent=heartbeat:Dummy",
			"state="+state)
		if _, err := os.Stat(state); got != step.want || (err == nil) != step.runs {
			t.Errorf("%s: %d, want %d; its file: %v\n%s", step.action, got, step.want, err, env.Stdout)
		}
	}
}
