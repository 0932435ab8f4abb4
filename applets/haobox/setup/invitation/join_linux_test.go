package invitation

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestJoin_NoQuorumDisk: a machine that cannot see the quorum disk is refused before anything changes.
func TestJoin_NoQuorumDisk(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t).Env
	j := Joiner{Machine: setup.Machine{Node: &configapply.Node{Env: env, QuorumDisk: device.Checker{FS: env.FS}}}}
	conf := `<cluster><clusternodes><clusternode name="n1" nodeid="1"/></clusternodes><quorumd label="q"/></cluster>`
	_, err := j.check(t.Context(), route{}, Visit{},
		Offered{Inviter: "n1", Files: setup.Files{Conf: []byte(conf)}}, nil)
	if err == nil || !strings.Contains(err.Error(), "no disk has the label q: attach the disk") {
		t.Errorf("got %v", err)
	}
}

// TestJoin_DamagedConfig: a cluster.conf that cannot be parsed is not reported as one that lacks the node.
func TestJoin_DamagedConfig(t *testing.T) {
	t.Parallel()
	_, err := Joiner{Host: "n1"}.configWith(setup.Files{Conf: []byte("<cluster")}, "n1")
	if err == nil || !strings.HasPrefix(err.Error(), "read the cluster.conf that n1 has sent: ") {
		t.Errorf("got %v", err)
	}
}
