package scheduler

import "testing"

func TestStandby(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{name: "one node", nodes: changed(onStandby, 3), want: 2, verdicts: []Verdict{BusierNode, Fits, OnStandby}},
		{name: "all nodes", nodes: changed(onStandby, 1, 2, 3), verdicts: []Verdict{OnStandby, OnStandby, OnStandby}},
	})
}

func TestMayRestartOn(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		nodes []Node
		want  bool
	}{
		{"it is not the best node", healthy(3), true},
		{"it is gone, like all", changed(gone, 1, 2, 3), false},
		{"it is on standby", changed(onStandby, 1), false},
		{"all are on standby", changed(onStandby, 1, 2, 3), true},
		{"and have another configuration", changed(func(n *Node) { onStandby(n); outdated(n) }, 1, 2, 3), false},
	} {
		if MayRestartOn(tc.nodes, Service{}, nil, 1) != tc.want {
			t.Errorf("%s: want %v", tc.name, tc.want)
		}
	}
}

func TestMayRestartOn_OnlyStandbyIsExcused(t *testing.T) {
	t.Parallel()
	if MayRestartOn(healthy(1), Service{}, Running{1: {1, 1}}, 1) {
		t.Error("it may restart beside an exclusive service")
	}
}

func TestMayRestartOn_ConditionsCountOnStandby(t *testing.T) {
	t.Parallel()
	nodes := changed(onStandby, 1, 2, 3)
	for unmet, want := range map[uint8]bool{0: true, 1: false} {
		if MayRestartOn(nodes, Service{Rate: rates(Rating{Unmet: unmet})}, nil, 1) != want {
			t.Errorf("with %d false conditions: want %v", unmet, want)
		}
	}
	if MayRestartOn(nodes, Service{Domain: restricted(2)}, nil, 1) {
		t.Error("it may restart outside of its restricted domain")
	}
}
