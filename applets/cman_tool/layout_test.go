//go:build linux

package cmantool

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/goldentest"
)

func compareLayout(t *testing.T, name, got string) {
	t.Helper()
	goldentest.Compare(t, filepath.Join("testdata", "layout", name+".golden"), got)
}

// example is the cluster of cman_tool(8) as far as corosync 3 has it.
func example() cluster.Status {
	at := time.Date(2010, 5, 4, 10, 13, 36, 0, time.UTC)
	return cluster.Status{
		Engine: "corosync", Cluster: "zc", ConfigVersion: 3, Local: 1, Ring: cluster.RingID{Node: 1, Seq: 1<<32 + 8},
		Quorate:  true,
		Expected: 3, Total: 3, Needed: 2, DeviceVotes: 1, DeviceName: "/dev/sdb1",
		Nodes: []cluster.NodeStatus{
			{Node: cluster.Node{ID: 1, Name: "CNODE1"}, State: cluster.NodeMember, Votes: 1, Expected: 3,
				Addresses: []string{"10.0.0.1", "10.1.0.1"}, Incarnation: 100, JoinedAt: at},
			{Node: cluster.Node{ID: 2, Name: "CNODE2"}, State: cluster.NodeDead, Votes: 1, Expected: 3,
				Addresses: []string{"10.0.0.2"}},
			{Node: cluster.Node{ID: 3, Name: "CNODE3"}, State: cluster.NodeLeaving, Votes: 2, Expected: 3},
			{Node: cluster.Node{ID: 4, Name: "CNODE4"}, State: cluster.NodeJoining},
			{Node: cluster.Node{ID: 5, Name: "CNODE5"}, State: 9},
		},
	}
}

func TestStatusText(t *testing.T) {
	t.Parallel()
	s := example()
	compareLayout(t, "status", statusText(s, nil))
	s.Quorate, s.TwoNode, s.DeviceName, s.DeviceVotes, s.Needed = false, true, "", 0, 1
	compareLayout(t, "status_blocked", statusText(s, nil))
	compareLayout(t, "status_nothing", statusText(cluster.Status{}, nil))

	for name, want := range map[string]bool{s.Cluster: true, "another": false} {
		cfg := &config.Config{Name: name, Cman: config.Cman{ClusterID: 77}}
		if got := statusText(s, cfg); strings.Contains(got, "Cluster Id: 77\n") != want {
			t.Errorf("with cluster_id 77 in the file of cluster %s:\n%s", name, got)
		}
	}
}

func TestNodesText(t *testing.T) {
	t.Parallel()
	for name, o := range map[string]nodesOptions{
		"nodes":           {},
		"nodes_addresses": {Addresses: true},
		"nodes_one":       {Names: []string{"CNODE2"}},
		"nodes_unknown":   {Names: []string{"nobody"}},
		"nodes_fields":    {Format: []string{"id", "name", "type", "addr", "votes", "exp", "state", "nonsense"}},
	} {
		o.Zone = time.UTC
		compareLayout(t, name, nodesText(example(), o))
	}
}
