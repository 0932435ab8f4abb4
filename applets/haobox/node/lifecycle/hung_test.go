//go:build linux

package lifecycle

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestStopHung_KillsOnlyOnRequest runs where systemctl fails, so nothing can be stopped. The lab case
// node-stop-while-corosync-hangs has the rest.
func TestStopHung_KillsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c"><clusternodes>`+
		`<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		node      string
		yes       bool
		want, ran string
	}{
		{"n2", true, "corosync has not answered for 30 s on this node: run this on another member", "[]"},
		{"n1", false, "needs confirmation: Warning: corosync has not answered", "[]"},
		{"n1", true, "kill corosync: ", "[[systemctl kill -s KILL corosync]]"},
	} {
		env := platformtest.NewEnv(t)
		env.Vars[localnode.NodeVariable] = "n1"
		j := job{Local: clusterops.Local{Node: &configapply.Node{Env: env.Env}}, conf: config.Decode(doc), hung: true}
		table := rpc.Table{StopNode.Handle(func(ctx context.Context, in NodeRequest) (Result, error) {
			return j.stopHung(ctx, in.Node, untilStart)
		})}
		dialog := rpc.Dialog{Answers: rpc.Answers{Yes: tt.yes}}
		_, err := StopNode.Run(t.Context(), table, NodeRequest{Node: tt.node}, dialog)
		if ran := fmt.Sprint(env.Runner.Started()); !strings.Contains(fmt.Sprint(err), tt.want) || ran != tt.ran {
			t.Errorf("%+v: got %v after %s", tt, err, ran)
		}
	}
}
