//go:build linux && (integration || system)

package status

import (
	"maps"
	"net/http"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestFacts_NodeLeavesMeanwhile: a node stops in order while the daemons are asked. If the facts
// call it offline, they must also say that it has left, or luci would report a lost token.
func TestFacts_NodeLeavesMeanwhile(t *testing.T) {
	t.Parallel()
	nodes := cmdtest.Nodes(t, `<cluster name="c" config_version="1"><cman two_node="1" expected_votes="1"/>
<fence_daemon post_join_delay="600"/>
<clusternodes><clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/></clusternodes><rm/></cluster>`, "a",
		"b")
	a, b := nodes[0], nodes[1]
	a.Start("fenced", "-D", "--join")
	leaving := b.Start("fenced", "-D", "--join")
	a.Start("rgmanager", "-f")
	a.Await("member count 2", "fence_tool", "ls")
	b.Await("member count 2", "fence_tool", "ls") // only who knows that it has joined leaves
	a.Await("b 2 Online", "clustat")

	// The question for the members waits on its way until b has gone.
	asked, gone := make(chan struct{}), make(chan struct{})
	asker := platformtest.NewEnv(t)
	asker.FS = host.NewFS(b.Root + "/asker")
	maps.Copy(asker.Vars, a.Vars)
	if err := os.MkdirAll(b.Root+"/asker/run/haobox", 0o755); err != nil {
		t.Fatal(err)
	}
	cmdtest.Tap(t, b.Root+"/asker/run/haobox/fenced.sock", a.Socket("fenced"), func(*http.Request) {})
	cmdtest.Tap(t, b.Root+"/asker/run/haobox/rgmanager.sock", a.Socket("rgmanager"), func(*http.Request) {
		close(asked)
		select {
		case <-gone:
		case <-t.Context().Done():
		}
	})
	views := make(chan []api.FenceNode, 1)
	go func() {
		f, _ := Facts(t.Context(), asker.Env, cmdtest.Patience)
		views <- f.Nodes
	}()
	<-asked
	leaving.Signal(syscall.SIGTERM)
	a.Await("b 2 Offline", "clustat")
	a.Await("member count 1", "fence_tool", "ls")
	close(gone)

	got := <-views
	if !slices.ContainsFunc(got, func(n api.FenceNode) bool {
		return n.Name == "b" && n.State == api.NodeLeft
	}) {
		t.Errorf("b is offline, and fenced says %+v", got)
	}
}
