package scheduler

import "testing"

func TestScore(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{name: "it counts before the number", service: Service{Domain: ordered(1, 2)},
			want: 1, verdicts: []Verdict{Fits, LowerPriority, LowerPriority}},
		{name: "and before the load", service: Service{Domain: ordered(2)}, running: Running{2: {Services: 9}},
			want: 2, verdicts: []Verdict{LowerPriority, Fits, LowerPriority}},
	})
}

func TestRankByPriority(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{
			name:    "the second node follows the first",
			service: Service{Domain: ordered(1, 2, 3), Tried: ids{1}},
			want:    2, verdicts: []Verdict{TriedBefore, Fits, LowerPriority},
		},
		{
			name:    "only in an ordered domain",
			service: Service{Domain: &Domain{Nodes: ordered(1, 2, 3).Nodes}},
			want:    3, verdicts: []Verdict{BusierNode, BusierNode, Fits},
		},
		{
			name:    "and not without one",
			service: Service{},
			want:    3, verdicts: []Verdict{BusierNode, BusierNode, Fits},
		},
	})
}
