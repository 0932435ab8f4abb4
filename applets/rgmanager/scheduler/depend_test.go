package scheduler

import "testing"

func TestDependency(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name          string
		dependency    Dependency
		starts, stops bool
	}{
		{"met", DependencyMet, true, false},
		{"on a lost node", DependencyUnknown, false, false},
		{"down", DependencyDown, false, true},
	} {
		if got := tc.dependency.AllowsStart(); got != tc.starts {
			t.Errorf("%s: %+v", tc.name, got)
		}
		if tc.dependency.ForcesStop(false) != tc.stops || tc.dependency.ForcesStop(true) {
			t.Errorf("%s: want a stop: %v, and none if it is soft", tc.name, tc.stops)
		}
	}
}
