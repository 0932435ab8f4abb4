package executor

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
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

// A busy service has no next owner to ask. The move must not fall to the node that was asked last.
func TestRequests_RefusedWhileBusy(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, `<service name="web" domain="d"><script name="a" file="/a"/></service>`)
	r.slow["2: validate-all a"], r.fails["2: validate-all a"], r.slow["1: status a"] = true, true, true
	r.ask(1, "relocate", "web", 0)
	r.request(1, state.Refresh{Service: "service:web"})
	r.replies = nil
	r.end("2: validate-all a")
	if len(r.replies) != 1 || r.replies[0].Result != api.ResultRestored {
		t.Errorf("the replies are %+v, want a refusal", r.replies)
	}
	r.end("1: status a")
	r.wantState(1, "web started on 1")
}
