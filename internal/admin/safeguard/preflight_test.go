//go:build linux

package safeguard

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// pauseHook is a clock that calls a function in each pause.
type pauseHook struct {
	platform.Clock
	onPause func()
}

func (c pauseHook) Sleep(ctx context.Context, d time.Duration) error {
	c.onPause()
	return c.Clock.Sleep(ctx, d)
}

// A preflight waits for an rgmanager that is starting. It neither skips its checks nor refuses the change at once.
func TestPreflight_WhileRGManagerStarts(t *testing.T) {
	t.Parallel()
	const old = `<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1">
		<fence><method name="m"><device name="d"/></method></fence></clusternode></clusternodes>
		<fencedevices><fencedevice name="d" agent="true"/></fencedevices><rm/></cluster>`
	const services = `<rm><service name="web"><script name="s" file="/missing"/></service></rm>`
	decode := func(text string) *config.Config {
		doc, err := config.Parse("cluster.conf", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		return config.Decode(doc)
	}
	change := rollout.Candidate{Old: decode(old), New: decode(strings.Replace(old, "<rm/>", services, 1))}
	n1 := cmdtest.Nodes(t, old, "n1")[0]
	env := platformtest.NewEnv(t).Env
	env.FS = host.NewFS(n1.Root)
	expect := func(problem string) {
		t.Helper()
		found := Checks{}.Preflight(t.Context(), env, change)
		if len(found.Problems) != 1 || !strings.Contains(found.Problems[0], problem) {
			t.Errorf("the preflight finds %+v, want the problem %q", found, problem)
		}
	}

	n1.Start("rgmanager", "-f")
	n1.Await("to join the fence domain", "clustat", "-s", "web")
	expect("after 15s, rgmanager is waiting for this node to join the fence domain")

	env.Clock = pauseHook{env.Clock, func() {
		n1.Start("fenced", "-D", "--join")
		n1.AwaitLog("rgmanager", "Fence domain joined")
	}}
	expect("there is no /missing")
}
