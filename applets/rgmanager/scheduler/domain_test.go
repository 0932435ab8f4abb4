package scheduler

import (
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// The domain has the nodes 1, 2 and 3 of four. Node 1 is preferred, and the other two are equal.
func TestDomain_Scores(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		domain *Domain
		gone   ids
		owner  cluster.NodeID
		want   [4]int32
	}{
		{"no domain", nil, ids{3}, 1, [4]int32{3, 3, 0, 3}},
		{"unordered", &Domain{}, nil, 0, [4]int32{3, 3, 3, 1}},
		{"restricted", &Domain{Restricted: true}, nil, 0, [4]int32{3, 3, 3, 0}},
		{"no member is online", &Domain{}, ids{1, 2, 3}, 0, [4]int32{0, 0, 0, 3}},
		{"no member of a restricted one", &Domain{Restricted: true}, ids{1, 2, 3}, 0, [4]int32{}},
		{"ordered", &Domain{Ordered: true}, nil, 2, [4]int32{3, 2, 2, 1}},
		{"the preferred node is away", &Domain{Ordered: true}, ids{1}, 0, [4]int32{0, 3, 3, 1}},
		{"no failback", &Domain{Ordered: true, NoFailback: true}, nil, 2, [4]int32{2, 3, 2, 1}},
		{"no failback from the preferred node", &Domain{Ordered: true, NoFailback: true}, nil, 1,
			[4]int32{3, 2, 2, 1}},
		{"no failback, and the owner is away", &Domain{Ordered: true, NoFailback: true}, ids{2}, 2,
			[4]int32{3, 0, 2, 1}},
		{"no failback, unordered", &Domain{NoFailback: true}, nil, 2, [4]int32{2, 3, 3, 1}},
	} {
		if tc.domain != nil {
			tc.domain.Nodes = []DomainNode{{1, 1}, {2, 2}, {3, 2}}
		}
		nodes := healthy(4)
		for _, id := range tc.gone {
			gone(&nodes[id-1])
		}
		var got [4]int32
		for i, c := range Place(nodes, Service{Domain: tc.domain, Owner: tc.owner}, nil).Candidates {
			got[i] = c.Score
		}
		if got != tc.want {
			t.Errorf("%s: the scores are %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestDomain_Refusals(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{name: "restricted", service: Service{Domain: restricted(1)},
			want: 1, verdicts: []Verdict{Fits, NotInDomain, NotInDomain}},
		{name: "its only node is gone", nodes: changed(gone, 1), service: Service{Domain: restricted(1)},
			verdicts: []Verdict{NotMember, NotInDomain, NotInDomain}},
	})
}
