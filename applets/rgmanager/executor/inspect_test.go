package executor

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// In each case the service has run on node 1, and an agent on node 2 finds the mark of node 1.
func TestConfirmInactive(t *testing.T) {
	t.Parallel()
	// starting makes node 2 begin to start the resource, at a request of that kind.
	starting := func(r *rig, kind string) {
		r.slow["2: start vg"] = true
		r.ask(2, kind, "db", 2)
	}
	enabled := func(r *rig) {
		r.ask(2, "disable", "db", 0)
		starting(r, "enable")
	}
	// leave takes node 1 out of the cluster in order.
	leave := func(r *rig) {
		r.send(1, Shutdown{})
		r.quit(1, cluster.Left)
		r.sendAll(NodeSafe{Node: 1, Ring: r.ring.Seq, Left: true})
		r.sendAll(r.nextRing([]cluster.NodeID{2, 3})...)
	}
	for _, tc := range []struct {
		name string
		// status is the exit status of the check on node 1, or -1 if none may run.
		status       int
		unknown      bool
		withoutFence bool
		before       func(r *rig)
		want         api.Result
	}{
		{name: "a member finds it stopped", status: notRunning, before: enabled, want: api.ResultOK},
		{name: "also after a move", status: notRunning, before: func(r *rig) { starting(r, "relocate") },
			want: api.ResultOK},
		{name: "somebody has started it there by hand", status: 0, before: enabled, want: api.ResultFail},
		{name: "the check fails there", status: 1, before: enabled, want: api.ResultFail},
		{name: "the check finds nothing out", status: notRunning, unknown: true, before: enabled,
			want: api.ResultFail},
		{name: "by hand, while the service runs there", status: -1, before: func(*rig) {}, want: api.ResultFail},
		{name: "by hand, while the service is disabled", status: -1,
			before: func(r *rig) { r.ask(2, "disable", "db", 0) }, want: api.ResultFail},
		{name: "its stop has failed", status: -1, want: api.ResultFail, before: func(r *rig) {
			r.fails["1: stop vg"] = true
			r.ask(2, "disable", "db", 0)
			r.ask(2, "disable", "db", 0)
			clear(r.runs) // the administrator takes the risk
			starting(r, "enable")
		}},
		{name: "a member without rgmanager", status: -1, want: api.ResultAgain, before: func(r *rig) {
			enabled(r)
			r.quit(1, cluster.Died)
		}},
		{name: "a node that has failed", status: -1, before: func(r *rig) { r.fail(1) }, want: api.ResultFencePending},
		{name: "a node that is fenced", status: -1, before: func(r *rig) { r.fail(1); r.fence(1) },
			want: api.ResultOK},
		{name: "a node that was fenced and is back", status: -1,
			before: func(r *rig) { r.fail(1); r.fence(1); r.boot(1) }, want: api.ResultFail},
		{name: "without quorum", status: -1, before: func(r *rig) { r.fail(1); r.fence(1); r.fail(3) },
			want: api.ResultAgain},
		{name: "a node that has handed it over and left", status: -1, want: api.ResultOK, before: func(r *rig) {
			r.slow["2: start vg"] = true
			leave(r)
		}},
		{name: "a node that left before the service was enabled", status: -1, want: api.ResultFail,
			before: func(r *rig) {
				r.ask(2, "disable", "db", 0)
				leave(r)
				starting(r, "enable")
			}},
		{name: "a node that left and was fenced", status: -1, want: api.ResultOK, before: func(r *rig) {
			r.ask(2, "disable", "db", 0)
			leave(r)
			r.fence(1)
		}},
		{name: "a failed node without a fence method", status: -1, withoutFence: true, want: api.ResultOK,
			before: func(r *rig) {
				r.ask(2, "disable", "db", 0)
				r.fail(1)
			}},
		{name: "but not while it has a service", status: -1, withoutFence: true, before: func(r *rig) { r.fail(1) },
			want: api.ResultFencePending},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := emptyRig(t, 3, `<service name="db" domain="d"><lvm name="vg" vg_name="vg"/></service>`)
			if !tc.withoutFence {
				const fence = `<fence><method name="1"><device name="z"/></method></fence>`
				r.conf = strings.Replace(r.conf, `nodeid="1"/>`, `nodeid="1">`+fence+`</clusternode>`, 1)
			}
			r.boot(1, 2, 3)
			r.wantState(2, "db started on 1")
			tc.before(r)
			r.replies, r.slow["1: status vg"] = nil, true
			r.send(2, ConfirmInactive{ID: 1000, Resource: "lvm:vg", Node: 1})
			id := r.running["1: status vg"]
			if (id != 0) != (tc.status >= 0) {
				t.Fatalf("node 1 checks: %v; the replies are %+v", id != 0, r.replies)
			}
			if id != 0 {
				r.send(1, AgentEnded{ID: id, Exit: tc.status, Unknown: tc.unknown})
			}
			if len(r.replies) != 1 || r.replies[0].ID != 1000 || r.replies[0].Result != tc.want ||
				r.replies[0].Reason == "" {
				t.Errorf("the replies are %+v, want %v with a reason", r.replies, tc.want)
			}
		})
	}
}

func TestConfirmInactive_UnknownNode(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, web)
	r.send(2, ConfirmInactive{ID: 1000, Resource: "lvm:vg"})
	if len(r.replies) != 1 || r.replies[0].Result != api.ResultNoNode {
		t.Errorf("the replies are %+v", r.replies)
	}
}
