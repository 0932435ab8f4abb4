package adopt

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// Without the CIB, only a Pacemaker that no longer runs may be stopped.
func TestCheckMayStop_WithoutCIB(t *testing.T) {
	t.Parallel()
	const refusal = "cannot tell whether Pacemaker is still in maintenance mode"
	for state, want := range map[string]string{
		"active": refusal, "activating": refusal, "deactivating": "<nil>", "inactive": "<nil>", "failed": "<nil>",
	} {
		env := platformtest.NewEnv(t)
		env.Runner.Programs = map[string]platformtest.Program{
			"cibadmin":  {Result: platform.Result{ExitCode: 102}},
			"systemctl": {Stdout: "ActiveState=" + state + "\n"},
		}
		r := &run{Machine: setup.Machine{Node: &configapply.Node{Env: env.Env}}}
		if err := r.checkMayStop(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v; want %q", state, err, want)
		}
	}
}
