package executor

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/state"
)

// For a node outside the cluster there is fence_ack_manual.
func TestRequests_IdleOutsideTheCluster(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.fail(3)
	r.request(1, state.AssumeIdle{Node: 3})
	if len(r.replies) != 1 || r.replies[0].Result != api.ResultNoNode || r.proc(1).st.Node(3).ServicesKnown {
		t.Errorf("the replies are %+v", r.replies)
	}
}
