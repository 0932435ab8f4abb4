package scheduler

import "testing"

func TestTried(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{name: "two nodes", service: Service{Tried: ids{2, 3}},
			want: 1, verdicts: []Verdict{Fits, TriedBefore, TriedBefore}},
		{name: "a node that has gone since", nodes: changed(gone, 3), service: Service{Tried: ids{3}},
			want: 2, verdicts: []Verdict{BusierNode, Fits, NotMember}},
	})
}
