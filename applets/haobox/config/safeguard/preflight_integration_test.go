//go:build linux && (integration || system)

package safeguard

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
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

const oneNode = `<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1">
	<fence><method name="m"><device name="d"/></method></fence></clusternode></clusternodes>
	<fencedevices><fencedevice name="d" agent="true"/></fencedevices><rm/></cluster>`

func decode(t *testing.T, text string) *config.Config {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

// A preflight waits for an rgmanager that is starting. It neither skips its checks nor refuses the change at once.
func TestPreflight_WhileRGManagerStarts(t *testing.T) {
	t.Parallel()
	const services = `<rm><service name="web"><script name="s" file="/missing"/></service></rm>`
	next := strings.Replace(oneNode, "<rm/>", services, 1)
	change := configapply.Candidate{Old: decode(t, oneNode), New: decode(t, next)}
	n1 := cmdtest.Nodes(t, oneNode, "n1")[0]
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
	expect("after 15 s, rgmanager is waiting for this node to join the fence domain")

	env.Clock = pauseHook{env.Clock, func() {
		n1.Start("fenced", "-D", "--join")
		n1.AwaitLog("rgmanager", "Fence domain joined")
	}}
	expect("/missing does not exist")
}

// Until rgmanager has checked its own node, it does not know which services are running. That does not mean "none".
func TestExpect_WhileRGManagerStarts(t *testing.T) {
	t.Parallel()
	const services = `<rm><service name="web"><script name="s" file="/slow"/></service></rm>`
	old := strings.Replace(oneNode, "<rm/>", services, 1)
	n1 := cmdtest.Nodes(t, old, "n1")[0]
	n1.Write("/slow", "#!/bin/sh\nwhile [ -e "+n1.Root+"/hold ]; do sleep 0.05; done\n")
	n1.Write("/hold", "")
	env := platformtest.NewEnv(t).Env
	env.FS = host.NewFS(n1.Root)
	var said []string
	change := configapply.Candidate{
		Old: decode(t, old), New: decode(t, strings.Replace(old, `name="s"`, `name="t"`, 1)),
		Progress: func(line string) { said = append(said, line) },
	}
	check := func(when string, wantUnknown bool) {
		t.Helper()
		_, err := Checks{}.Expect(t.Context(), env, change.Old, change.New)
		if (err != nil) != wantUnknown {
			t.Errorf("%s, Expect returns the error %v", when, err)
		}
	}

	check("without rgmanager", false)
	n1.Start("rgmanager", "-f")
	n1.Await("to join the fence domain", "clustat", "-s", "web")
	check("before the fence domain is joined", true)
	n1.Start("fenced", "-D", "--join")
	n1.AwaitLog("rgmanager", "Executing /slow stop")
	check("while rgmanager checks its node", true)

	env.Clock = pauseHook{env.Clock, func() {
		_ = env.FS.Remove("/hold") // Without that, the next line fails.
		n1.Await("service:web n1 started", "clustat", "-s", "web")
	}}
	Checks{}.Preflight(t.Context(), env, change)
	check("after the preflight", false)
	if len(said) != 1 || !strings.Contains(said[0], "for rgmanager to finish starting") {
		t.Errorf("the preflight says %q", said)
	}
}
