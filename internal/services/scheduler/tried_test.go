package scheduler

import "testing"

func TestTried(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{name: "two nodes", service: Service{Tried: ids{2, 3}},
			want: 1, verdicts: []Verdict{Fits, TriedBefore, TriedBefore}},
		{name: "a node that has gone since", nodes: changed(gone, 3), service: Service{Tried: ids{3}},
			want: 2, verdicts: []Verdict{BusierNode, Fits, NotMember}},
		// The tried node is still the best of the domain, so the other two are equal.
		{name: "the preferred node of a domain", service: Service{Domain: ordered(1, 2, 3), Tried: ids{1}},
			want: 3, verdicts: []Verdict{TriedBefore, BusierNode, Fits}},
	})
}
