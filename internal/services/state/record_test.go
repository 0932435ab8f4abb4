package state

import (
	"testing"

	"github.com/haobox/haobox/internal/cluster"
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

func TestRecord_AssignedTo(t *testing.T) {
	t.Parallel()
	r := Record{Service: Service{Owner: 1}, PendingProbes: []cluster.NodeID{2}}
	if !r.AssignedTo(1) || !r.AssignedTo(2) || r.AssignedTo(3) {
		t.Error("only the owner and the nodes that probe have work")
	}
}

func TestRecord_NothingOutlivesAnAttempt(t *testing.T) {
	t.Parallel()
	r := Record{Forced: 1, Rescored: true, BackAtOrigin: true, RetriesFailedStop: true, OwnRecovery: "disable"}
	r.resetAttempt()
	if r.Forced != 0 || r.Rescored || r.BackAtOrigin || r.RetriesFailedStop || r.OwnRecovery != "" {
		t.Errorf("%+v", r)
	}
}
