package scheduler

import "testing"

func TestSuccessor(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{name: "it stays though it runs more", service: Service{Successor: 1}, running: Running{1: {Services: 5}},
			want: 1, verdicts: []Verdict{BusierNode, BusierNode, Fits}},
		{name: "a better score replaces it", service: Service{Successor: 1, Domain: ordered(2, 1)},
			want: 2, verdicts: []Verdict{LowerPriority, Fits, LowerPriority}},
		{name: "it is refused", nodes: changed(onStandby, 1), service: Service{Successor: 1},
			want: 3, verdicts: []Verdict{OnStandby, BusierNode, Fits}},
	})
}
