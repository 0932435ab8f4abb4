package cluster_test

import (
	"cmp"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// All nodes must agree on which member is the lowest.
func TestMember_Compare(t *testing.T) {
	t.Parallel()
	sorted := []cluster.Member{{Node: 1, Instance: 5}, {Node: 1, Instance: 1 << 31}, {Node: 2, Instance: 1},
		{Node: 3, Instance: 1}}
	for i, a := range sorted {
		for j, b := range sorted {
			if got := a.Compare(b); cmp.Compare(got, 0) != cmp.Compare(i, j) {
				t.Errorf("%v against %v: %d", a, b, got)
			}
		}
	}
}

func TestStatus_Node(t *testing.T) {
	t.Parallel()
	s := cluster.Status{
		Nodes: []cluster.NodeStatus{{Node: cluster.Node{ID: 1, Name: "a"}}, {Node: cluster.Node{ID: 3, Name: "c"}}},
	}
	for id, want := range []string{"", "a", "", "c"} {
		if n, ok := s.Node(cluster.NodeID(id)); n.Name != want || ok != (want != "") {
			t.Errorf("node %d: %+v, %v", id, n, ok)
		}
	}
}

func TestQuorumNeeded(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name                     string
		expected, total, members int
		twoNode                  bool
		want                     int
	}{
		{"half is not enough", 4, 2, 2, false, 3},
		{"an odd number", 5, 1, 1, false, 3},
		{"more votes than expected", 2, 6, 6, false, 4},
		{"two nodes", 1, 2, 2, true, 1},
		{"a third one ends that mode", 1, 3, 3, true, 2},
	} {
		if got := cluster.QuorumNeeded(tc.expected, tc.total, tc.twoNode, tc.members); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}
