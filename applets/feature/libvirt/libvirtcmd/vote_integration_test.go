//go:build linux && (integration || system)

package libvirtcmd

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/cmdtest"
)

const fourNodes = `<cluster name="c" config_version="1"><fence_daemon clean_start="1"/><clusternodes>
<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/>
<clusternode name="n3" nodeid="3"/><clusternode name="n4" nodeid="4"/>
</clusternodes></cluster>`

// fenceDomain starts fenced on four nodes, and returns the first one when it takes reports.
func fenceDomain(t *testing.T) *cmdtest.Node {
	t.Helper()
	nodes := cmdtest.Nodes(t, fourNodes, "n1", "n2", "n3", "n4")
	for _, n := range nodes {
		n.Start("fenced", "-D", "--join")
	}
	nodes[0].Await("wait state none members 1 2 3 4", "fence_tool", "ls")
	return nodes[0]
}

// TestVote: what fenced hears of a command line.
func TestVote(t *testing.T) {
	n := fenceDomain(t)
	watched := func(t *testing.T) bool {
		nodes, err := api.GetFenceNodes.Call(t.Context(), api.NewClient(n.Env(t).FS))
		if err != nil {
			t.Fatal(err)
		}
		return nodes[0].Watched
	}
	for _, tc := range []struct {
		args, fault string
		logged      []string
		watched     bool
		// fresh starts another cluster, which nothing watches yet.
		fresh bool
	}{
		{args: "off n4", logged: []string{"haobox vote reports n4 as off"}},
		{args: "failed stranger", fault: "is neither a node nor"},
		{args: "off", fault: "needs the name of a node"},
		{args: "dead n1", fault: `unknown verb "dead"`},
		{args: "", fault: "use one of"},
		{args: "--virsh off n1", fault: "use one of"},
		{args: "watch", watched: true},
		{args: "--virsh", fresh: true, fault: "virsh has exited", watched: true,
			logged: []string{"libvirt reports n2 as failed", "libvirt reports n3 as off"}},
	} {
		if tc.fresh {
			n = fenceDomain(t)
		}
		t.Run(tc.args, func(t *testing.T) {
			env := n.Env(t)
			err := haobox.Program{Commands: Feature.Commands}.Run(t.Context(), env.WithStdin(virshEvents),
				append([]string{"haobox", "vote"}, strings.Fields(tc.args)...))
			if (err == nil) != (tc.fault == "") || err != nil && !strings.Contains(err.Error(), tc.fault) ||
				env.Stderr.String() != "" {
				t.Errorf("error %v, want one with %q; standard error: %q", err, tc.fault, env.Stderr.String())
			}
			for _, line := range tc.logged {
				n.AwaitLog("fenced", line)
			}
			if got := watched(t); got != tc.watched {
				t.Errorf("watched: %v, want %v", got, tc.watched)
			}
		})
	}
}
