package scheduler

import "testing"

func TestLoad(t *testing.T) {
	t.Parallel()
	checkPlacements(t, []placeCase{
		{name: "the fewest services", running: Running{1: {Services: 2}, 2: {Services: 1}, 3: {Services: 2}},
			want: 2, verdicts: []Verdict{BusierNode, Fits, BusierNode}},
		{name: "then the highest number", want: 3, verdicts: []Verdict{BusierNode, BusierNode, Fits}},
		{name: "the service itself does not count", service: Service{Owner: 3}, running: Running{3: {Services: 1}},
			want: 3, verdicts: []Verdict{BusierNode, BusierNode, Fits}},
		{name: "nor does an owner that is unknown", service: Service{Owner: 9},
			want: 3, verdicts: []Verdict{BusierNode, BusierNode, Fits}},
	})
}

func TestRunning_AddAndRemove(t *testing.T) {
	t.Parallel()
	running := Running{}
	running.Add(Service{Owner: 1})
	running.Add(Service{Owner: 1, Exclusive: 7})
	running.Add(Service{Owner: 1, IsInstance: true})
	both := running[1]
	running.Remove(Service{Owner: 1, Exclusive: 7})
	if both != (Load{2, 1}) || running[1] != (Load{1, 0}) {
		t.Errorf("%+v, then %+v", both, running[1])
	}
}
