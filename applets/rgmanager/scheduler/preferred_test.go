package scheduler

import "testing"

func TestPreferred(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{name: "it beats the score", service: Service{Preferred: 1, Domain: ordered(2)},
			want: 1, verdicts: []Verdict{LowerPriority, Fits, LowerPriority}},
		{name: "it beats the successor", service: Service{Preferred: 1, Successor: 2},
			want: 1, verdicts: []Verdict{BusierNode, BusierNode, Fits}},
		{name: "it is refused", service: Service{Preferred: 1, Domain: restricted(2)},
			want: 2, verdicts: []Verdict{NotInDomain, Fits, NotInDomain}},
		{name: "it is unknown", service: Service{Preferred: 9},
			want: 3, verdicts: []Verdict{BusierNode, BusierNode, Fits}},
	})
}
