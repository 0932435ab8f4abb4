package configapply

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster"
)

func TestFenceDomain_Failed(t *testing.T) {
	t.Parallel()
	type nodes = []cluster.NodeID
	for _, tc := range []struct {
		name    string
		domain  FenceDomain
		members []int
		want    []int
	}{
		{"all are members", FenceDomain{Members: nodes{1, 2, 3}}, []int{1, 2, 3}, nil},
		{"two have stopped in order", FenceDomain{Members: nodes{1}}, []int{1}, nil},
		{"fenced has seen a split", FenceDomain{Members: nodes{1}, Victims: nodes{2, 3}}, []int{1}, []int{2, 3}},
		{"fenced has not seen it yet", FenceDomain{Members: nodes{1, 2, 3}}, []int{1}, []int{2, 3}},
		{"it has seen the first of two failures", FenceDomain{Members: nodes{1, 2}, Victims: nodes{3}}, []int{1},
			[]int{3, 2}},
		{"a victim is back", FenceDomain{Members: nodes{1}, Victims: nodes{2}}, []int{1, 2}, []int{2}},
	} {
		if diff := cmp.Diff(tc.want, tc.domain.failed(tc.members)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}
