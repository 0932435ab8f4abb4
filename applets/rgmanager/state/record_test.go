package state

import (
	"testing"
)

func TestRecord_DueAt(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.web.DueAt() }, []rule{
		{"an undecided refresh", story(isUndecided, moveIn(1)), "1009"},
		{"a stopped service", story(isStopped, retryIn(2), moveIn(1)), "1002"},
		{"a busy one", story(isStopped, isBusy, retryIn(2)), "0"},
		{"a disabled one", story(isDisabled, retryIn(2), moveIn(3)), "0"},
		{"a subtree", story(lacksSubtree, retryIn(2)), "1002"},
		{"before a move", story(lacksSubtree, retryIn(2), moveIn(3)), "1002"},
		{"after a move", story(lacksSubtree, retryIn(2), moveIn(1)), "1001"},
		{"only a move", story(lacksSubtree, moveIn(1)), "1001"},
		{"during a repair", story(lacksSubtree, isBusy, retryIn(2), moveIn(3)), "0"},
	})
}
