//go:build linux && (integration || system)

package ondemand_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

const checkConf = `<cluster name="c" config_version="1"><cman two_node="1" expected_votes="1"/>
<logging to_syslog="no"/><fence_daemon clean_start="1" fence_proof="0"/>
<clusternodes><clusternode name="n1" nodeid="1"/>
<clusternode name="n2" nodeid="2"><fence><method name="m"><device name="d"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="d" agent=%q/></fencedevices></cluster>`

// TestCheckAll_StopsForAVictim: a check that fenced cannot end must not stay in the way of fencing.
func TestCheckAll_StopsForAVictim(t *testing.T) {
	t.Parallel()
	agent := filepath.Join(t.TempDir(), "fence_hang")
	err := platformtest.WriteFile(agent, "#!/bin/sh\n: >\"$0.ran\"\nexec sleep 1000\n", 0o755)
	if err != nil {
		t.Fatal(err)
	}
	nodes := cmdtest.Nodes(t, fmt.Sprintf(checkConf, agent), "n1", "n2")
	// This fenced never fences, or its agent would hang too and outlive the test.
	nodes[0].Start("fenced", "-D", "-q", "--join", "-f", "-1", "-j", "-1")
	second := nodes[1].Start("fenced", "-D", "-q", "--join")
	nodes[0].Await("member count 2", "fence_tool", "ls")

	env := platformtest.NewEnv(t).Env
	env.FS, env.Runner, env.Clock = host.NewFS(nodes[0].Root), proc.Runner{}, platform.SystemClock{}
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), cmdtest.Patience)
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := ondemand.NewChecker(env, conf, ondemand.CheckOptions{}).CheckAll(ctx)
		ended <- err
	}()
	cmdtest.Eventually(t, func() error {
		_, err := os.Stat(agent + ".ran")
		return err
	})
	second.Signal(syscall.SIGKILL)
	err = <-ended
	if !errors.Is(err, context.Canceled) {
		t.Errorf("the check ends with %v, want it canceled", err)
	}
}
