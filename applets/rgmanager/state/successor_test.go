package state

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func TestSuccessor_IgnoredAppointments(t *testing.T) {
	t.Parallel()
	two, three := cluster.Member{Node: 2, Instance: 2}, cluster.Member{Node: 3, Instance: 3}
	for name, do := range map[string]func(run *planner){
		"of an unknown node": func(run *planner) {
			run.send(run.st.Node(1), successorMsgFor(OpAppoint, 9).Encode(at(1001)))
		},
		"for an unknown service": func(run *planner) {
			run.send(run.st.Node(1), SuccessorMsg{{OpAppoint, "service:gone", 2}}.Encode(at(1001)))
		},
		"of a node that is off": func(run *planner) {
			see(run, 8, cluster.Failed, cluster.Member{Node: 1, Instance: 1}, three)
			run.send(run.st.Node(3), SafeMsg{Node: two.Node, Ring: 8}.Encode(at(1001)))
			run.send(run.st.Node(1), successorMsgFor(OpAppoint, two.Node).Encode(at(1001)))
		},
	} {
		run, r := trio(t)
		do(run)
		if run.err != nil || r.Successor != 0 {
			t.Errorf("%s: %s, error %v", name, r.Summary(), run.err)
		}
	}
	run, _ := trio(t)
	run.send(run.st.Node(1), successorMsgFor(opCount, 2).Encode(at(1001)))
	if run.err == nil {
		t.Error("an unknown operation is accepted")
	}
}

// A process that has been replaced is no witness, and a successor releases only its own appointments.
func TestSuccessor_AppointmentOutlivesOthers(t *testing.T) {
	t.Parallel()
	one := cluster.Member{Node: 1, Instance: 1}
	two := cluster.Member{Node: 2, Instance: 2}
	three := cluster.Member{Node: 3, Instance: 3}
	run, r := trio(t)
	run.send(run.st.Node(1), successorMsgFor(OpAppoint, 2).Encode(at(1001)))
	see(run, 4, cluster.Died, one, three)
	run.send(&Node{ID: 1, Instance: 9}, SuccessorMsg{}.Encode(at(1002)))
	if r.Successor != 2 {
		t.Error("another process of the owner's node has ended the will")
	}
	run, r = trio(t)
	run.send(run.st.Node(1), successorMsgFor(OpAppoint, 2).Encode(at(1001)))
	see(run, 4, cluster.Left, two, three)
	if r.Successor != 2 {
		t.Error("the will has ended because another node left")
	}
}

func TestSuccessor_Claims(t *testing.T) {
	t.Parallel()
	ask := func(kind string, target cluster.NodeID) func(*planner, *Record) {
		return func(run *planner, r *Record) {
			run.send(run.st.Node(3),
				RequestMsg{ID: 7, Request: NewServiceRequest(kind, r.Name, Options{Node: target})}.Encode(at(1001)))
		}
	}
	for _, tc := range []struct {
		name   string
		before func(*planner, *Record)
		want   string
	}{
		{"partly failed", func(_ *planner, r *Record) { r.Flags |= api.FlagPartial }, "web starting on 2"},
		{"being moved", ask("relocate", 3), "web starting on 2"},
		{"after the owner has joined again", func(run *planner, r *Record) {
			run.send(run.st.Node(1), JoinMsg{Serial: 2, ConfigVersion: 1}.Encode(at(1001)))
		}, "web starting on 2"},
		{"being stopped", ask("stop", 0), "web stopping on 1, successor 2 revoked"},
		{"being disabled", ask("disable", 0), "web stopping on 1, successor 2 revoked"},
		{"failed", func(run *planner, r *Record) {
			ask("stop", 0)(run, r)
			run.send(run.st.Node(1), ReportMsg{Kind: ReportDone, Service: r.Name, Epoch: r.Epoch}.Encode(at(1001)))
		}, "web failed, successor 2 revoked"},
		{"the successor has lost quorum", func(run *planner, _ *Record) {
			run.send(run.st.Node(2), ViewMsg{Ring: 4, Members: run.view.Members}.Encode(at(1001)))
		}, "web started on 1, successor 2 revoked"},
	} {
		run, r := trio(t)
		run.send(run.st.Node(1), successorMsgFor(OpAppoint, 2).Encode(at(1001)))
		tc.before(run, r)
		run.send(run.st.Node(2), successorMsgFor(OpClaim, 0).Encode(at(1002)))
		if r.Summary() != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, r.Summary(), tc.want)
		}
		if r.Owner == 2 && (r.LastOwner != 1 || r.Flags != 0 || r.Serving.From.Node != 0 || r.Target != 0) {
			t.Errorf("%s: something is left of the last owner: %+v", tc.name, r)
		}
	}
}

func TestSuccessor_WhichServicesHaveOne(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		change func(s *State, r *Record)
		may    bool
	}{
		{"removed", func(_ *State, r *Record) { r.Removed = true }, false},
		{"locked", func(s *State, _ *Record) { s.Locked = true }, false},
		{"central processing", func(s *State, _ *Record) { s.Policy.Central = true }, true},
		{"event scripts that are not in use", func(s *State, _ *Record) { s.Policy.Triggers = make([]trigger, 1) },
			true},
		{"event scripts",
			func(s *State, _ *Record) { s.Policy.Central, s.Policy.Triggers = true, make([]trigger, 1) },
			false},
	} {
		run, r := trio(t)
		tc.change(run.st, r)
		if run.st.Successors.MayHaveSuccessor(r) != tc.may {
			t.Errorf("%s: it may have a successor: %v", tc.name, !tc.may)
		}
	}
}

func TestProof_OnlyTheOwnerAppoints(t *testing.T) {
	t.Parallel()
	run, r := trio(t)
	for _, other := range []Node{{ID: 2, Instance: 2}, {ID: 2, Instance: 1}, {ID: 1, Instance: 9}} {
		run.send(&other, successorMsgFor(OpAppoint, 3).Encode(at(1001)))
		if r.Successor != 0 {
			t.Fatalf("process %d of node %d has appointed a successor", other.Instance, other.ID)
		}
	}
	run.send(run.st.Node(1), successorMsgFor(OpAppoint, 3).Encode(at(1001)))
	if r.Appointment != (record.Appointment{Successor: 3, AppointedBy: 1}) {
		t.Errorf("after the owner's appointment the will is %+v", r.Appointment)
	}
}

func successorMsgFor(op SuccessorOp, successor cluster.NodeID) SuccessorMsg {
	return SuccessorMsg{{op, "service:web", successor}}
}

func TestSuccessor_Changes(t *testing.T) {
	op := func(from cluster.NodeID, op SuccessorOp, successor cluster.NodeID) step {
		return sends(from, successorMsgFor(op, successor))
	}
	died := func(w *world) { w.goes(2, cluster.Died) }
	view := func(w *world) { sends(1, ViewMsg{Ring: w.view.Ring.Seq, Quorate: true, Members: w.view.Members})(w) }
	takesSlot := constrained(resource.Constraints{Uses: slot()})
	rival := story(withSlots, takesSlot, another("db", 0, takesSlot, onlyOn(2)))
	successor := func(steps ...step) step { return story(op(1, OpAppoint, 2), story(steps...)) }
	const stays = webRuns + ", successor 2"
	checkRules(t, []rule{
		{"there is only one", successor(op(1, OpAppoint, 3)), stays},
		{"a node that was just cut off may have heard it", story(nodeFails(2), successor()), stays},
		{"it is revoked", successor(op(1, OpRevoke, 0)), stays + " revoked"},
		{"there is none to revoke", op(1, OpRevoke, 0), webRuns},
		{"it resigns, and frees its share", successor(rival, op(2, OpResign, 0)), webRuns + "; db starting on 2"},
		{"another node cannot", successor(op(3, OpResign, 0), op(3, OpClaim, 0)), stays},
		{"it is dismissed", successor(rival, op(1, OpDismiss, 2)),
			webRuns + "; db starting on 2 | its successor does not respond: no longer waiting for lnx2"},
		{"only by name, and by its appointer", successor(op(1, OpDismiss, 3), op(3, OpDismiss, 2)), stays},
		{"which must be working", successor(notJoined(1), op(1, OpDismiss, 2)), stays},
		{"it leaves", successor(nodeLeft(2)), webRuns},
		{"after it was refused", successor(op(1, OpRevoke, 0), nodeLeft(2)), stays + " revoked"},
		{"it says that it does not run the service", successor(sends(2, ReleaseMsg{"service:web"})), webRuns},
		{"another node says so", successor(sends(3, ReleaseMsg{"service:web", "service:none"})), stays},
		{"the appointer sees its rgmanager end", successor(died, view), webRuns},
		{"or names it after that", story(died, successor()), webRuns},
		{"that of another node", story(op(1, OpAppoint, 3), died, view), webRuns + ", successor 3"},
		{"it is off", successor(nodeFails(2), sends(3, SafeMsg{Node: 2, Ring: 8})), webRuns},
		{"another node is", story(op(1, OpAppoint, 3), nodeFails(2), sends(3, SafeMsg{Node: 2, Ring: 8})),
			webRuns + ", successor 3"},
		{"a person vouches for it", successor(died, orders(AssumeIdle{Node: 2})), webRuns + "; = Success"},
		{"its claim is followed by its report", successor(op(2, OpClaim, 0), ends(true)),
			"web started on 2 | before the token timeout: lnx2 was its successor"},
		{"a disabled service cannot be claimed", successor(isDisabled, op(2, OpClaim, 0)),
			"web disabled, successor 2 revoked"},
		{"nor one without room", successor(another("db", 2, isExclusive), op(2, OpClaim, 0)),
			stays + " revoked; db started on 2"},
		{"a claim cancels a start that must not be beside it",
			successor(another("db", 0, requires(apartFrom("web")), asks("enable", 2)),
				op(2, OpClaim, 0)),
			"web starting on 2; db recoverable on 2, tried [2]"},
		{"its new process has yet to say what it runs", successor(func(w *world) {
			see(w.planner, 8, cluster.Failed, members(1)[0], cluster.Member{Node: 2, Instance: 9}, members(3)[0])
		}, view), stays},
		{"a revocation frees no capacity", successor(withSlots, another("db", 0, takesSlot), op(1, OpRevoke, 0)),
			stays + " revoked; db stopped"},
	})
}

func TestSuccessor_KindsOfServices(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.st.Successors.MayHaveSuccessor(w.web) }, []rule{
		{"a frozen one", isFrozen, "false"},
		{"a guest", isGuest, "false"},
		{"an instance", isInstance, "false"},
		{"the role of an OCF agent", relates(Relations{Roles: []Role{{Of: pg}}}), "false"},
		{"a synchronous role", relates(Relations{Roles: []Role{{Of: pg, Synchronous: true}}}), "true"},
	})
}

func TestSuccessor_Plan(t *testing.T) {
	planned := func(w *world) any { return w.st.Successors.PlanSuccessors(1, []*Record{w.web})[w.web.Name] }
	checkAnswers(t, planned, []rule{
		{"the best other node", inDomain(1, 3), "3"},
		{"the present successor stays", successorIs(2), "2"},
	})
}

// Node 2 has begun to take db over, if there is such a service.
func TestSuccessor_MayTakeOver(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		return w.st.Successors.MayTakeOver(w.web, w.st.Node(2), func(name string) bool { return name == "service:db" })
	}, []rule{
		{"two services share a node", another("db", 1), "true"},
		{"not with an exclusive one", another("db", 1, isExclusive), "false"},
		{"that stays where it is", another("other", 3, isExclusive), "true"},
		{"the node is on standby", onStandby(2), "false"},
		{"it is unknown", func(w *world) { w.st.Nodes = w.st.Nodes[:1] }, "false"},
		{"all are exclusive", story(isExclusive, another("db", 1, isExclusive)), "false"},
	})
}

func TestSuccessor_ClaimKeepsTheLastOwner(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.web.LastOwner }, []rule{{"the appointer has booted",
		story(successorIs(2), func(w *world) { w.st.Node(1).JoinSerial = 0 }, joins(1, JoinMsg{}),
			sends(2, successorMsgFor(OpClaim, 0))), "1"}})
}

func TestSuccessor_LeavesRoomForOthers(t *testing.T) {
	uses := func(w *world) { w.pol().Uses = slot(); withSlots(w) }
	other := func(owner cluster.NodeID, steps ...step) step { return another("db", owner, story(steps...), uses) }
	planned := func(w *world) any { return w.st.Successors.PlanSuccessors(1, []*Record{w.web})[w.web.Name] }
	checkAnswers(t, planned, []rule{
		{"another service has lost its owner", story(uses, other(2, isLost)), "0"},
		{"or is stopping", story(uses, other(2, asks("restart", 0))), "0"},
		{"the present successor stays", story(uses, successorIs(3), other(2, isLost)), "3"},
		{"web needs no room", other(2, isLost), "3"},
		{"a stopped one would fit", story(uses, other(0)), "0"},
		{"but is a spare instance", story(uses, other(0, relates(Relations{InstanceOf: dns, InstanceOn: 2}))), "3"},
		{"may still be running", story(uses, other(0, func(w *world) { w.web.StopFailedOn = 2 })), "3"},
		{"or lacks its dependency", story(uses, another("app", 0, uses, needsDisabled)), "3"},
	})
}

func TestSuccessor_ReleaseIsNews(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	successorIs(2)(w)
	w.goes(2, cluster.Died)
	sends(1, ViewMsg{Ring: 8, Quorate: true, Members: w.view.Members})(w)
	if w.web.Successor != 0 || w.st.out.NoneAffected {
		t.Errorf("%s; no service is affected: %v", w, w.st.out.NoneAffected)
	}
}

// Each node has one slot. Other services have those of nodes 1 and 3, and the successor of one has reserved that of
// node 2.
func TestSuccessor_EnableWaitsForReservedRoom(t *testing.T) {
	takesSlot := constrained(resource.Constraints{Uses: slot()})
	full := story(withSlots, takesSlot, isDisabled, another("db", 3, takesSlot),
		another("app", 1, takesSlot, successorIs(2)))
	enable := func(w *world) { w.request(Enable{Service: w.web.Name, ByDomain: true}) }
	resign := sends(2, SuccessorMsg{{Op: OpResign, Service: "service:app"}})
	type outcome struct {
		state   api.ServiceState
		waiting bool
	}
	checkFields(t, func(w *world) outcome {
		return outcome{state: w.web.State, waiting: w.web.Serving.Request != nil}
	}, []ruleOf[outcome]{
		{"it waits", story(full, enable), outcome{state: api.ServiceStopped, waiting: true}},
		{"and starts", story(full, enable, resign), outcome{state: api.ServiceStarting, waiting: true}},
		{"not in a locked cluster", story(full, enable, func(w *world) { w.request(Lock{}) }),
			outcome{state: api.ServiceStopped}},
		{"nor after a person has disabled it", story(full, enable, asks("disable", 0)),
			outcome{state: api.ServiceDisabled}},
		{"stopped it", story(full, enable, asks("stop", 0)), outcome{state: api.ServiceStopped}},
		{"or frozen it", story(full, enable, asks("freeze", 0)), outcome{state: api.ServiceStopped}},
		{"nor if no node has room", story(full, another("dns", 2, takesSlot), enable),
			outcome{state: api.ServiceDisabled}},
	})
}
