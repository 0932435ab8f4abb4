package proc

import (
	"slices"
	"testing"
)

// Before they are stopped, process 2 ends and process 3 forks 4. The tree then has the same size.
func TestStopTree_OneEndsAndOneForks(t *testing.T) {
	t.Parallel()
	var stopped []int
	list := func(int) []int {
		if slices.Contains(stopped, 3) {
			return []int{1, 3, 4}
		}
		return []int{1, 2, 3}
	}
	found := stopTree(1, list, func(pid int) { stopped = append(stopped, pid) })
	if !slices.Contains(found, 4) || !slices.Contains(stopped, 4) {
		t.Errorf("it found %v and stopped %v; want 4 in both", found, stopped)
	}
}
