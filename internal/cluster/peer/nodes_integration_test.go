//go:build linux && (integration || system)

package peer_test

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

const threeNodes = `<cluster name="c" config_version="1"><logging to_syslog="no"/><clusternodes>
<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/><clusternode name="n3" nodeid="3"/>
</clusternodes><fencedevices>
<fencedevice name="d" agent="fence_zvmip" ipaddr="127.0.0.1" login="u" passwd="hush"/></fencedevices></cluster>`

func clientOn(t *testing.T, n *cmdtest.Node) peer.Client {
	env := platformtest.NewEnv(t)
	maps.Copy(env.Vars, n.Vars)
	env.Env.FS, env.Env.Clock = host.NewFS(n.Root), platform.SystemClock{}
	conf, err := localnode.RunningConfig(env.Env)
	if err != nil {
		t.Fatal(err)
	}
	return peer.Client{Env: env.Env, Conf: conf}
}

func TestClient(t *testing.T) {
	t.Parallel()
	nodes := cmdtest.Nodes(t, threeNodes, "n1", "n2", "n3")
	n1, n2, c := nodes[0], nodes[1], clientOn(t, nodes[0])
	n2.Worker()
	ask := func(what, node string, want error) {
		t.Helper()
		if _, err := peer.GetCredentials.Call(t.Context(), c.Node(node), rpc.None{}); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", what, err, want)
		}
	}
	ask("by the passwords", "n2", nil)
	ask("without a worker", "n3", rpc.ErrUnreachable)
	stack := localnode.StackOf(c.Env)
	second, third := stack.PeerSocket("n2"), stack.PeerSocket("n3")
	if err := os.Symlink(second, third); err != nil {
		t.Fatal(err)
	}
	ask("another node at the address", "n3", rpc.ErrUnreachable)
	n2.Write(corosyncconf.KeyPath, strings.Repeat("a", 256))
	ask("passwords where there is a key", "n2", peer.ErrOtherSecret)
	n1.Write(corosyncconf.KeyPath, strings.Repeat("b", 256))
	ask("another key", "n2", peer.ErrOtherSecret)
	n1.Write(localnode.StagedKeyPath, strings.Repeat("a", 256))
	ask("a staged key that is left over", "n2", peer.ErrOtherSecret)
	n1.Write(localnode.StagedIDPath, localnode.KeyID([]byte(strings.Repeat("a", 256))))
	ask("a node that is ahead in a change of the key", "n2", nil)
	c.Conf.Name = "other"
	ask("another cluster with the same key", "n2", peer.ErrOtherCluster)
	nodes[2].Write(config.Path, strings.Replace(threeNodes, ` passwd="hush"`, "", 1))
	c = clientOn(t, nodes[2])
	ask("no secret", "n2", localnode.ErrNoSecret)
}

func TestCallMembers(t *testing.T) {
	t.Parallel()
	nodes := cmdtest.Nodes(t, threeNodes, "n1", "n2", "n3")
	c := clientOn(t, nodes[0])
	nodes[2].Worker()
	ask := func(n2 error) error {
		r := peer.CallMembers(t.Context(), c, c.Others(t.Context()), peer.GetCredentials, rpc.None{})
		if !errors.Is(r[0].Err, n2) || !errors.Is(r[1].Err, cluster.ErrNotMember) {
			return fmt.Errorf("the results are %v", r)
		}
		return nil
	}
	if err := ask(cluster.ErrNotMember); err != nil {
		t.Errorf("in a stopped cluster, %v", err)
	}
	nodes[0].Start("fenced", "-D")
	nodes[1].Start("fenced", "-D")
	cmdtest.Eventually(t, func() error { return ask(nil) })
	for _, r := range peer.CallAll(t.Context(), c, []string{"n1", "n3"}, peer.GetCredentials, rpc.None{}) {
		if r.Out.Node != r.Node {
			t.Errorf("%s answers as %q: %v", r.Node, r.Out.Node, r.Err)
		}
	}
}
