package scheduler

import "testing"

func TestConfiguration(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{name: "another one", nodes: changed(outdated, 3), want: 2,
			verdicts: []Verdict{BusierNode, Fits, OtherConfig}},
		{name: "standby comes first", nodes: changed(func(n *Node) { onStandby(n); outdated(n) }, 3),
			want: 2, verdicts: []Verdict{BusierNode, Fits, OnStandby}},
	})
}
