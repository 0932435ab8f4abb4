//go:build linux

package membership

import (
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// TestWaitsFor: who waits for quorum learns who is missing, and what helps.
func TestWaitsFor(t *testing.T) {
	t.Parallel()
	node := func(id cluster.NodeID, name string, state cluster.NodeState) cluster.NodeStatus {
		return cluster.NodeStatus{Node: cluster.Node{ID: id, Name: name}, State: state}
	}
	two := cluster.Status{
		TwoNode: true, Total: 1, Needed: 1,
		Nodes: []cluster.NodeStatus{node(1, "n1", cluster.NodeMember), node(2, "n2", cluster.NodeDead)},
	}
	three := cluster.Status{Total: 1, Needed: 2, Nodes: append(two.Nodes[:2:2], node(3, "n3", cluster.NodeDead))}
	for _, tc := range []struct {
		name   string
		status cluster.Status
		linked []cluster.NodeID
		want   string
	}{
		{"two nodes", two, []cluster.NodeID{1}, "waiting for quorum: all nodes must be online for the first start; " +
			`missing: n2. "haobox status" shows how to continue`},
		{"a stranger", two, []cluster.NodeID{1, 2},
			"waiting for quorum: all nodes must be online for the first start; missing: n2. n2 is reachable, " +
				"but its corosync does not join this one: does it have a different byte order, " +
				"version or configuration?"},
		{"three nodes", three, nil,
			`waiting for quorum, 1 of 2 votes; missing: n2, n3. "haobox status" shows how to continue`},
	} {
		if got := waitsFor(tc.status, strangers(tc.status, tc.linked)); got != tc.want {
			t.Errorf("%s:\n got %s\nwant %s", tc.name, got, tc.want)
		}
	}
}
