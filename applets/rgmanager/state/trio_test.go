package state

import (
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// trio is a state of three nodes with one service that runs on node 1.
func trio(t *testing.T) (*planner, *Record) {
	p := &Policy{Version: 1, Services: []ServicePolicy{{Name: "service:web", Autostart: true}}}
	run := &planner{st: New(Version), now: 1000, view: cluster.View{Ring: cluster.RingID{Node: 1, Seq: 4}}}
	for id := cluster.NodeID(1); id <= 3; id++ {
		p.Nodes = append(p.Nodes, policyNode{ID: id, Name: "lnx" + string(rune('0'+id))})
		run.view.Members = append(run.view.Members, cluster.Member{Node: id, Instance: uint32(id)})
	}
	run.send(&Node{ID: 1, Instance: 1}, ConfigMsg{Policy: p}.Encode(at(1000)))
	for id := cluster.NodeID(1); id <= 3; id++ {
		run.send(&Node{ID: id, Instance: uint32(id)},
			ViewMsg{Ring: 4, Quorate: true, Members: run.view.Members}.Encode(at(1000)))
	}
	for id := cluster.NodeID(1); id <= 3; id++ {
		run.send(&Node{ID: id, Instance: uint32(id)}, JoinMsg{Serial: 1, ConfigVersion: 1}.Encode(at(1000)))
	}
	run.finish()
	run.send(run.st.Node(3),
		RequestMsg{ID: 1, Request: Relocate{Service: "service:web", Node: 1}}.Encode(at(1000)))
	run.finish()
	r := run.st.Records["service:web"]
	if run.err != nil || r.State != api.ServiceStarted || r.Owner != 1 {
		t.Fatalf("%v on %d: %v", r.State, r.Owner, run.err)
	}
	return run, r
}

// see lets node 3 say what the group is now.
func see(run *planner, ring uint64, reason cluster.Reason, members ...cluster.Member) {
	var gone []cluster.Change
	for _, m := range run.view.Members {
		gone = append(gone, cluster.Change{Member: m, Reason: reason})
	}
	run.view.Ring.Seq, run.view.Members = ring, members
	run.send(&Node{ID: 3, Instance: 3},
		ViewMsg{Ring: ring, Quorate: true, Members: members, Gone: gone}.Encode(at(1001)))
}

// TestState_StaleSafe: that a node was off as of an older ring says nothing.
func TestState_StaleSafe(t *testing.T) {
	t.Parallel()
	run, r := trio(t)
	see(run, 12, cluster.Failed, cluster.Member{Node: 2, Instance: 2}, cluster.Member{Node: 3, Instance: 3})
	run.send(run.st.Node(3), SafeMsg{Node: 1, Ring: 8}.Encode(at(1002)))
	if r.Owner != 1 || r.Task != record.NoTask {
		t.Fatalf("it was taken over by node %d on an old word", r.Owner)
	}
	run.send(run.st.Node(3), SafeMsg{Node: 1, Ring: 12}.Encode(at(1002)))
	if r.Owner == 1 || r.State != api.ServiceStarting {
		t.Errorf("it is %v on node %d", r.State, r.Owner)
	}
}

// TestState_LeftIsNotOff: a node whose rgmanager died and that left the fence
// domain in order may still run what it ran.
func TestState_LeftIsNotOff(t *testing.T) {
	t.Parallel()
	run, r := trio(t)
	see(run, 12, cluster.Died, cluster.Member{Node: 2, Instance: 2}, cluster.Member{Node: 3, Instance: 3})
	run.send(run.st.Node(3), SafeMsg{Node: 1, Ring: 16, Left: true}.Encode(at(1002)))
	if r.Owner != 1 || r.Task != record.NoTask {
		t.Fatalf("it was taken over by node %d", r.Owner)
	}
}

// TestState_OwnerMayHavePassedItOn: two nodes fail together. That the owner is
// back without the service does not say that it runs nowhere: the other one may
// have taken it over from it.
func TestState_OwnerMayHavePassedItOn(t *testing.T) {
	t.Parallel()
	run, r := trio(t)
	see(run, 12, cluster.Failed, cluster.Member{Node: 3, Instance: 3})
	again := cluster.Member{Node: 1, Instance: 11}
	see(run, 16, cluster.Failed, again, cluster.Member{Node: 3, Instance: 3})
	run.send(&Node{ID: 1, Instance: 11}, ViewMsg{Ring: 16, Quorate: true, Members: run.view.Members}.Encode(at(1003)))
	run.send(&Node{ID: 1, Instance: 11}, JoinMsg{Serial: 1, ConfigVersion: 1}.Encode(at(1003)))
	if r.State != api.ServiceStopped || r.Owner != 0 {
		t.Fatalf("it is %v on node %d", r.State, r.Owner)
	}
	run.send(run.st.Node(3), SafeMsg{Node: 2, Ring: 16}.Encode(at(1004)))
	if r.State != api.ServiceStarting {
		t.Errorf("it is %v although all is known", r.State)
	}
}

// TestState_WordsOfThePast: what an owner says of an earlier task, or another
// process or node of a task, changes nothing.
func TestState_WordsOfThePast(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		from Node
		age  uint64 // epochs
		cmd  ReportKind
		ok   bool
		want api.ServiceState
	}{
		{"the owner", Node{ID: 1, Instance: 1}, 0, ReportDone, true, api.ServiceStopped},
		{"of an earlier task", Node{ID: 1, Instance: 1}, 1, ReportDone, true, api.ServiceStopping},
		{"of an earlier task, which failed", Node{ID: 1, Instance: 1}, 1, ReportDone, false, api.ServiceStopping},
		{"the process before", Node{ID: 1, Instance: 9}, 0, ReportDone, true, api.ServiceStopping},
		{"another node", Node{ID: 2, Instance: 2}, 0, ReportDone, true, api.ServiceStopping},
		{"a check that failed meanwhile", Node{ID: 1, Instance: 1}, 0, ReportCheckFailed, false, api.ServiceStopping},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			run, r := trio(t)
			run.send(run.st.Node(3), RequestMsg{ID: 2, Request: Stop{Service: "service:web"}}.Encode(at(1001)))
			if r.State != api.ServiceStopping {
				t.Fatalf("it is %v", r.State)
			}
			run.send(&tc.from,
				ReportMsg{Kind: tc.cmd, Service: r.Name, Epoch: r.Epoch - tc.age, OK: tc.ok}.Encode(at(1002)))
			if r.State != tc.want {
				t.Errorf("it is %v, want %v", r.State, tc.want)
			}
		})
	}
}

// TestState_PausedAlone: a node was paused, and nobody who worked meanwhile is
// left. What it knew of nodes that were off is void, if there was a new ring.
func TestState_PausedAlone(t *testing.T) {
	t.Parallel()
	two, three := cluster.Member{Node: 2, Instance: 2}, cluster.Member{Node: 3, Instance: 3}
	for _, tc := range []struct {
		name    string
		members []cluster.Member
		known   bool
	}{
		{"alone", []cluster.Member{three}, false},
		{"with a new process of another node", []cluster.Member{{Node: 2, Instance: 9}, three}, false},
		{"with one that worked all the time", []cluster.Member{two, three}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			run, _ := trio(t)
			see(run, 12, cluster.Failed, two, three)
			run.send(run.st.Node(3), SafeMsg{Node: 1, Ring: 12}.Encode(at(1002)))
			run.view.Ring.Seq, run.view.Members = 20, tc.members
			run.send(&Node{ID: 3, Instance: 3}, PingMsg{Serial: 1}.Encode(at(1003)))
			if got := run.st.Node(1).ServicesKnown; got != tc.known {
				t.Fatalf("what the node that was off runs is known: %v", got)
			}
			run.send(&Node{ID: 3, Instance: 3}, SafeMsg{Node: 1, Ring: 12}.Encode(at(1004)))
			if got := run.st.Node(1).ServicesKnown; got != tc.known {
				t.Errorf("an old word counts: %v", got)
			}
			run.send(&Node{ID: 3, Instance: 3}, SafeMsg{Node: 1, Ring: 20}.Encode(at(1005)))
			if !run.st.Node(1).ServicesKnown {
				t.Error("a new word does not count")
			}
		})
	}
}

// TestState_FailedStopOutlivesLeaving: where a service could not be stopped it may
// still run after the node left in order. Only when the node is off it may start.
func TestState_FailedStopOutlivesLeaving(t *testing.T) {
	t.Parallel()
	for _, left := range []bool{true, false} {
		run, r := trio(t)
		run.send(run.st.Node(3), RequestMsg{ID: 2, Request: Stop{Service: r.Name}}.Encode(at(1001)))
		run.send(run.st.Node(1), ReportMsg{Kind: ReportDone, Service: r.Name, Epoch: r.Epoch}.Encode(at(1002)))
		if r.State != api.ServiceFailed || r.StopFailedOn != 1 {
			t.Fatalf("after a stop that failed it is %v, on %d", r.State, r.StopFailedOn)
		}
		see(run, 12, cluster.Left, cluster.Member{Node: 2, Instance: 2}, cluster.Member{Node: 3, Instance: 3})
		run.send(run.st.Node(3), SafeMsg{Node: 1, Ring: 12, Left: left}.Encode(at(1003)))
		if (r.State == api.ServiceFailed) != left {
			t.Errorf("the node left in order %v: the service is %v", left, r.State)
		}
	}
}

// at is the stamp of a message of this version.
func at(unix int64) Stamp { return Stamp{Version, unix} }
