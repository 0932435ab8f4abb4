package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// members returns the first processes of some nodes of a trio.
func members(ids ...cluster.NodeID) (out []cluster.Member) {
	for _, id := range ids {
		out = append(out, cluster.Member{Node: id, Instance: uint32(id)})
	}
	return out
}

// describeNodes has a word for each node: m for member, j joined, q quorate, l leaving, k known, s safe.
func describeNodes(s *State) string {
	var words []string
	for _, n := range s.Nodes {
		word := fmt.Sprint(n.ID)
		for i, is := range []bool{n.Member, n.Joined, n.Quorate, n.Leaving, n.ServicesKnown, n.Safe} {
			if is {
				word += "mjqlks"[i : i+1]
			}
		}
		words = append(words, word)
	}
	return strings.Join(words, " ")
}

func TestNodes_Changes(t *testing.T) {
	t.Parallel()
	const well = "1mjqks 2mjqks 3mjqks"
	send := func(run *planner, from cluster.Member, encode func(Stamp) []byte) {
		run.send(&Node{ID: from.Node, Instance: from.Instance}, encode(at(1001)))
	}
	two, three, again := members(2)[0], members(3)[0], cluster.Member{Node: 2, Instance: 9}
	view := func(in []cluster.Member, gone ...cluster.Change) func(*planner) {
		return func(run *planner) {
			run.view.Ring.Seq, run.view.Members = 8, in
			send(run, three, ViewMsg{Ring: 8, Quorate: true, Members: in, Gone: gone}.Encode)
		}
	}
	says := func(from cluster.Member, encode func(Stamp) []byte) func(*planner) {
		return func(run *planner) { send(run, from, encode) }
	}
	leaving := LeavingMsg{}.Encode
	assume := func(id cluster.NodeID) func(*planner) {
		return says(three, RequestMsg{Request: AssumeIdle{Node: id}}.Encode)
	}
	died := func(m cluster.Member) cluster.Change { return cluster.Change{Member: m, Reason: cluster.Died} }
	noQuorum := func(from cluster.Member) func(*planner) {
		return func(run *planner) {
			send(run, from, ViewMsg{Ring: run.view.Ring.Seq, Members: run.view.Members}.Encode)
		}
	}
	without2, with9 := members(1, 3), []cluster.Member{members(1)[0], again, three}
	fenced := says(three, SafeMsg{Node: 2, Ring: 8}.Encode)
	type steps = []func(*planner)
	for _, tc := range []struct {
		name  string
		steps steps
		want  string
	}{
		{"a view of another ring", steps{says(three, ViewMsg{Ring: 8, Members: members(1, 2, 3)}.Encode)}, well},
		{"a view of other members", steps{says(three, ViewMsg{Ring: 4, Members: without2}.Encode)}, well},
		{"a view of a process that has gone", steps{noQuorum(again)}, well},
		{"a failure", steps{view(without2)}, "1mjqks 2 3mjqks"},
		{"a process ends", steps{view(without2, died(two))}, "1mjqks 2k 3mjqks"},
		{"the reason of another process",
			steps{view(without2, died(again), died(cluster.Member{Node: 1, Instance: 2}))}, "1mjqks 2 3mjqks"},
		{"a new process in one view", steps{view(with9, died(two))}, "1mjqks 2mk 3mjqks"},
		{"after a failure", steps{view(with9, cluster.Change{Member: two, Reason: cluster.Failed})},
			"1mjqks 2m 3mjqks"},
		{"for an unknown reason", steps{view(with9, died(again), died(cluster.Member{Node: 1, Instance: 2}))},
			"1mjqks 2m 3mjqks"},
		{"a new process in the next view", steps{view(without2, died(two)), view(with9)}, "1mjqks 2mk 3mjqks"},
		{"the old process is back", steps{view(without2), view(members(1, 2, 3))}, "1mjqks 2m 3mjqks"},
		{"a fenced node", steps{view(without2), fenced}, "1mjqks 2ks 3mjqks"},
		{"a member is not off", steps{view(with9), fenced}, "1mjqks 2m 3mjqks"},
		{"nor is an unknown node", steps{says(three, SafeMsg{Node: 7, Ring: 8}.Encode)}, well},
		{"one node loses quorum", steps{view(without2), fenced, noQuorum(three)}, "1mjqks 2ks 3mks"},
		{"all do", steps{view(without2), fenced, noQuorum(three), noQuorum(members(1)[0])}, "1mks 2 3mks"},
		{"a join without quorum", steps{noQuorum(two), says(two, JoinMsg{Serial: 2}.Encode)}, "1mjqks 2mks 3mjqks"},
		{"a join of a process that has gone", steps{says(again, JoinMsg{Serial: 2, Leaving: true}.Encode)}, well},
		{"a join that is repeated", steps{says(two, JoinMsg{Serial: 1, Leaving: true}.Encode)}, well},
		{"a later join", steps{says(two, JoinMsg{Serial: 2, Leaving: true}.Encode)}, "1mjqks 2mjqlks 3mjqks"},
		{"a node leaves", steps{says(two, leaving)}, "1mjqks 2mjqlks 3mjqks"},
		{"not by another process", steps{says(again, leaving)}, well},
		{"not before it has joined", steps{noQuorum(two), says(two, leaving)}, "1mjqks 2mks 3mjqks"},
		{"a missing node is taken to be idle", steps{view(without2), assume(2), assume(7)}, "1mjqks 2k 3mjqks"},
		{"a member is not", steps{view(with9), assume(2)}, "1mjqks 2m 3mjqks"},
	} {
		run, _ := trio(t)
		for _, step := range tc.steps {
			step(run)
		}
		if got := describeNodes(run.st); got != tc.want || run.err != nil {
			t.Errorf("%s: %s, want %s; error %v", tc.name, got, tc.want, run.err)
		}
	}
}

// A service that runs nowhere may be started by a part of the cluster that is out of sight.
func TestNodes_DoubtAboutStoppedServices(t *testing.T) {
	t.Parallel()
	for name, doubt := range map[string]func(s *State){
		"a node fails":   func(s *State) { s.membership.markServicesUnknown(s.Node(2)) },
		"quorum is lost": func(s *State) { s.membership.distrustAbsentNodes(8) },
	} {
		for _, tc := range []struct {
			owner       cluster.NodeID
			known, want bool
		}{{1, true, true}, {1, false, false}, {0, true, false}} {
			run, r := trio(t)
			r.Owner, r.LocationKnown = tc.owner, tc.known
			doubt(run.st)
			if r.LocationKnown != tc.want {
				t.Errorf("%s, %+v: known is %v", name, tc, r.LocationKnown)
			}
		}
	}
}

// Node 1 joins again with a new process, and says what it runs.
func TestNodes_Join(t *testing.T) {
	t.Parallel()
	name := []string{"service:web"}
	runs, failed := JoinMsg{Running: name}, JoinMsg{Failed: name}
	nowhere := func(state api.ServiceState, known bool) func(*Record) {
		return func(r *Record) { r.Owner, r.LastOwner, r.State, r.LocationKnown = 0, 3, state, known }
	}
	for _, tc := range []struct {
		name   string
		before func(*Record)
		m      JoinMsg
		want   string
	}{
		{"it runs its own", func(r *Record) { r.Flags |= api.FlagPartial }, runs, "web started on 1"},
		{"in part", func(*Record) {}, JoinMsg{Running: name, Partial: name}, "web started on 1, partly"},
		{"while it was starting", func(r *Record) {
			r.State, r.Task, r.LocationKnown = api.ServiceStarting, record.TaskStart, false
		},
			runs,
			"web started on 1"},
		{"while it was stopping", func(r *Record) { r.State, r.Task = api.ServiceStopping, record.TaskStop }, runs,
			"web stopping on 1, task 2, told again"},
		{"it has stopped it", func(r *Record) {
			r.State, r.Task, r.AfterStop = api.ServiceStopping, record.TaskStop, record.AfterStopDisable
		},
			JoinMsg{}, "web disabled"},
		{"it cannot stop its own", func(*Record) {}, failed, "web failed, on 1"},
		{"it runs one that was not known", nowhere(api.ServiceDisabled, false), runs, "web started on 1"},
		{"it cannot stop that", nowhere(api.ServiceDisabled, false), failed, "web failed, on 1"},
		{"one that is known to be disabled", nowhere(api.ServiceDisabled, true), runs, "web disabled"},
		{"one that has failed", nowhere(api.ServiceFailed, false), runs, "web failed, not known"},
		{"one of another node", func(r *Record) { r.Owner, r.OwnerInstance, r.LocationKnown = 2, 2, false }, runs,
			"web started on 2, not known"},
	} {
		run, r := trio(t)
		tc.before(r)
		epoch := r.Epoch
		see(run, 4, cluster.Died, append([]cluster.Member{{Node: 1, Instance: 9}}, members(2, 3)...)...)
		one := &Node{ID: 1, Instance: 9}
		run.send(one, ViewMsg{Ring: 4, Quorate: true, Members: run.view.Members}.Encode(at(1002)))
		run.send(one, tc.m.Encode(at(1002)))
		got := r.Summary()
		for _, x := range []struct {
			is   bool
			text string
		}{{r.Flags&api.FlagPartial != 0, "partly"}, {r.Task != record.NoTask, fmt.Sprint("task ", r.Task)},
			{r.Epoch != epoch, "told again"},
			{r.StopFailedOn != 0, fmt.Sprint("on ", r.StopFailedOn)}, {!r.LocationKnown, "not known"},
			{run.st.OwnerLost(r), "lost"}} {
			if x.is {
				got += ", " + x.text
			}
		}
		if got != tc.want {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

// Node 1 has failed and is fenced.
func TestNodes_Off(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		before func(*Record)
		want   string
	}{
		{"it was being disabled", func(r *Record) {
			r.Task, r.AfterStop, r.Flags = record.TaskStop, record.AfterStopDisable, api.FlagPartial
		},
			"web disabled"},
		{"it was being stopped", func(r *Record) { r.Task = record.TaskStop }, "web starting on 3"},
		{"it was migrating", func(r *Record) { r.Task, r.Target = record.TaskMigrate, 2 }, "web starting on 2"},
		{"it was moving", func(r *Record) { r.Task, r.Target = record.TaskStop, 2 }, "web starting on 3"},
		{"it could not be stopped there", func(r *Record) {
			r.Owner, r.State, r.StopFailedOn = 0, api.ServiceFailed, 1
		},
			"web starting on 3"},
		{"and was disabled", func(r *Record) { r.Owner, r.State, r.StopFailedOn = 0, api.ServiceDisabled, 1 },
			"web disabled"},
		{"it could not be stopped elsewhere", func(r *Record) {
			r.Owner, r.State, r.StopFailedOn = 0, api.ServiceFailed, 2
		},
			"web failed"},
	} {
		run, r := trio(t)
		tc.before(r)
		see(run, 8, cluster.Failed, members(2, 3)...)
		run.send(run.st.Node(3), SafeMsg{Node: 1, Ring: 8}.Encode(at(1002)))
		if r.Summary() != tc.want || r.StopFailedOn == 1 || r.Flags != 0 {
			t.Errorf("%s: %s, want %s; %+v", tc.name, r.Summary(), tc.want, r)
		}
	}
}

// A view that is known already is not looked at again, so no news may pass for one.
func TestNodes_KnownViews(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(s *State, m *ViewMsg){
		"":                    func(*State, *ViewMsg) {},
		"a member has gone":   func(s *State, _ *ViewMsg) { s.viewPending = true },
		"another ring":        func(_ *State, m *ViewMsg) { m.Ring++ },
		"no quorum":           func(_ *State, m *ViewMsg) { m.Quorate = false },
		"a new node":          func(_ *State, m *ViewMsg) { m.Members = members(1, 2, 3, 4) },
		"a new process":       func(_ *State, m *ViewMsg) { m.Members[1].Instance++ },
		"a process that left": func(s *State, _ *ViewMsg) { s.Node(2).Member = false },
	} {
		run, _ := trio(t)
		m := ViewMsg{Ring: 4, Quorate: true, Members: members(1, 2, 3)}
		run.st.from = m.Members[0]
		change(run.st, &m)
		if run.st.membership.knowsView(m) != (name == "") {
			t.Errorf("%q: the view is known: %v", name, name != "")
		}
	}
}

func TestNodes_WhatEndsWithAMember(t *testing.T) {
	t.Parallel()
	run, r := trio(t)
	r.Task, r.PendingProbes = record.TaskProbe, []cluster.NodeID{2, 3}
	see(run, 4, cluster.Died, members(1, 3)...)
	if len(r.PendingProbes) != 1 {
		t.Errorf("the nodes %v are still to look for it", r.PendingProbes)
	}

	run, r = trio(t)
	run.send(run.st.Node(3), RequestMsg{ID: 7, Request: Stop{Service: r.Name}}.Encode(at(1001)))
	see(run, 8, cluster.Failed, members(2, 3)...)
	if last := run.replies[len(run.replies)-1]; last.ID != 7 || last.Result != api.ResultFail {
		t.Errorf("the last reply is %+v", last)
	}
}

// Only a node that has joined has stopped its services when it leaves, or can be a witness.
func TestNodes_NotJoined(t *testing.T) {
	t.Parallel()
	run, r := trio(t)
	r.Appointment = record.Appointment{Successor: 2, AppointedBy: 1}
	run.st.Node(2).Joined, run.st.Node(1).Joined = false, false
	run.st.from = members(3)[0]
	if run.st.membership.hasOtherWorkingMember(run.view) {
		t.Error("there is a witness")
	}
	see(run, 4, cluster.Left, members(1, 3)...)
	if r.Successor != 2 {
		t.Error("the will has ended")
	}
}

func TestNodes_OffButNoStart(t *testing.T) {
	t.Parallel()
	fence := func(run *planner, left ...cluster.NodeID) {
		see(run, 8, cluster.Failed, members(left...)...)
		run.send(run.st.Node(3), SafeMsg{Node: 1, Ring: 8}.Encode(at(1002)))
	}
	run, r := trio(t)
	r.Owner, r.State, r.StopFailedOn, run.st.Locked = 0, api.ServiceFailed, 1, true
	fence(run, 2, 3)
	if r.Summary() != "web stopped" || r.StopFailedOn != 0 {
		t.Errorf("%+v", r)
	}
	run, r = trio(t)
	r.Owner, r.State, r.StopFailedOn = 0, api.ServiceDisabled, 1
	r.Failures, r.FailedOn = 1, []record.NodeFailures{{Node: 1}}
	fence(run, 2, 3)
	if r.StopFailedOn != 0 || run.st.Failures.FailuresOf(r, 1002).Disabled {
		t.Errorf("a service that a person has disabled is still a problem: %+v", r)
	}
	run, r = trio(t)
	r.Owner, r.State, r.StopFailedOn, run.st.Locked = 0, api.ServiceStopped, 1, true
	fence(run, 2, 3)
	if r.StopFailedOn != 0 {
		t.Errorf("the failed stop of a service that clusvcadm has enabled outlives its node: %+v", r)
	}
	run, r = trio(t)
	r.Task, r.Target, r.Removed = record.TaskMigrate, 2, true
	fence(run, 2, 3)
	if len(run.st.Records) > 0 {
		t.Errorf("a removed guest is %s", r.Summary())
	}
	run, r = trio(t)
	r.Task, r.Target = record.TaskMigrate, 2
	fence(run, 3)
	if r.Summary() != "web started on 2" || !r.LocationKnown {
		t.Errorf("%+v", r)
	}
}

func TestNodes_Services(t *testing.T) {
	web := []string{"service:web"}
	checkRules(t, []rule{
		{"a node that leaves releases its service", story(inDomain(1, 2), sends(1, ReleaseMsg(web))),
			"web starting on 2 | is no longer running on lnx1"},
		{"not after it has gone", story(nodeFails(1), sends(1, ReleaseMsg(web))), webRuns},
		{"an adoption takes what was known to be stopped",
			story(isStopped, isAdopting, joins(2, JoinMsg{Running: web})),
			"web started on 2 | node lnx2 joined: was left running and is adopted"},
		{"but nothing of a node that runs a service twice", story(another("db", 0), isAdopting,
			joins(2, JoinMsg{Running: []string{"service:web", "service:db"}})), webRuns + "; db stopped"},
		{"a node that is taken to be idle is not waited for",
			story(isStopped, nodeFails(2), sends(3, RequestMsg{Request: AssumeIdle{Node: 2}})),
			"web starting on 3, not known; = Success | somebody confirmed that lnx2 is running no services"},
		{"a new configuration does not do that",
			story(isStopped, nodeFails(2), reconfigured, func(w *world) { w.has(3) }),
			"web stopped, not known"},
		{"a request outlasts another node", story(asks("stop", 0), nodeFails(2), ends(true)),
			"web stopped, by hand; = Success"},
		{"a service waits for its owner", nodeFails(1),
			webRuns + " | node lnx1 failed: waiting for confirmation that lnx1 is off"},
		{"probes end when the last node is off",
			story(isGuest, checkFails, func(w *world) { w.notOn(3) }, nodeFails(2),
				sends(3, SafeMsg{Node: 2, Ring: 8})), "web recoverable on 1, is nowhere else"},
		{"a node that leaves ends a stop", story(isStopped, nodeLeft(2)), "web starting on 3"},
		{"fencing ends a failed stop", story(isFailed, nodeFails(1), sends(3, SafeMsg{Node: 1, Ring: 8})),
			"web starting on 3, not known | node lnx1 is off: node lnx1 is off"},
	})
}

func TestNodes_TransientAttributes(t *testing.T) {
	set := story(joins(2, JoinMsg{Boot: 7}), orders(setting("lnx2", "a", "1", api.UntilReboot)))
	checkAnswers(t, func(w *world) any { return len(w.st.Attributes.All()) }, []rule{
		{"they outlast a join", story(set, joins(2, JoinMsg{Boot: 7})), "1"},
		{"but not a boot", story(set, joins(2, JoinMsg{Boot: 8})), "0"},
		{"or fencing", story(set, nodeFails(2), sends(3, SafeMsg{Node: 2, Ring: 8})), "0"},
	})
}

// An appointer that may have booted must wait for its successor like any other node.
func TestNodes_AppointerJoins(t *testing.T) {
	newProcess := func(w *world) { w.st.Node(1).JoinSerial = 0 }
	checkFields(t, func(w *world) record.Appointment { return w.web.Appointment }, []ruleOf[record.Appointment]{
		{"with the same process", story(successorIs(2), joins(1, JoinMsg{})),
			record.Appointment{Successor: 2, AppointedBy: 1, Revoked: true}},
		{"with a new one", story(successorIs(2), newProcess, joins(1, JoinMsg{})),
			record.Appointment{Successor: 2, Revoked: true}},
		{"that still runs the service",
			story(successorIs(2), newProcess, joins(1, JoinMsg{Running: []string{"service:web"}})),
			record.Appointment{Successor: 2, AppointedBy: 1, Revoked: true}},
	})
}

func TestNodes_Log(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		var all []string
		for _, line := range w.st.out.Logs {
			all = append(all, fmt.Sprint(line.Node, strings.TrimPrefix(line.Text, "State change")))
		}
		return strings.Join(all, ", ")
	}, []rule{
		{"a node joins", joins(2, JoinMsg{}), "1: lnx2 UP, 2: Local UP, 3: lnx2 UP"},
		{"the owner fails", story(func(w *world) { w.view.Members = members(2, 3) },
			sends(3, ViewMsg{Ring: 4, Quorate: true, Members: members(2, 3)})), "0: lnx1 DOWN"},
	})
}

// TestNodes_Idle: node 1 owns web, is cut off in ring 8, and is back without rgmanager in ring 12.
func TestNodes_Idle(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(s *State, r *Record){
		"":                               func(*State, *Record) {},
		"the report is of an older ring": func(s *State, _ *Record) { s.Ring = 16 },
		"rgmanager is back":              func(s *State, _ *Record) { s.Node(1).Member = true },
		"rgmanager was back in the ring": func(s *State, _ *Record) { s.Node(1).GoneRing = 12 },
		"the state has never seen it":    func(s *State, _ *Record) { s.Node(1).Instance = 0 },
		"services are being adopted":     func(s *State, _ *Record) { s.MaintenanceUntil = api.AdoptionEnd },
		"it is a virtual machine":        func(s *State, r *Record) { s.PolicyOf(r).Migratory = true },
	} {
		run, r := trio(t)
		for _, ring := range []uint64{8, 12} {
			run.view.Ring.Seq, run.view.Members = ring, members(2, 3)
			run.send(run.st.Node(3), ViewMsg{Ring: ring, Quorate: true, Members: members(2, 3)}.Encode(at(1001)))
		}
		change(run.st, r)
		m := SafeMsg{Node: 1, Ring: 12, Left: true, Idle: true}
		run.send(run.st.Node(3), m.Encode(at(1001)))
		if (r.Owner != 1) != (name == "") || run.st.AcceptsSafe(m) {
			t.Errorf("%q: %s; the report is still news: %v", name, r.Summary(), run.st.AcceptsSafe(m))
		}
	}
}

func TestNodes_IdleStartsServices(t *testing.T) {
	idle := func(id cluster.NodeID) step { return sends(3, SafeMsg{Node: id, Ring: 12, Idle: true}) }
	checkAnswers(t, summary, []rule{
		{"its own", story(nodeLeft(1), idle(1)), "web starting on 3 | rgmanager has ended on lnx1"},
		{"those that have waited for it", story(isStopped, nodeFails(2), idle(2)), "web starting on 3"},
		{"an unknown node", idle(9), webRuns},
	})
}

func TestNodes_ServiceIsKnownToHaveStopped(t *testing.T) {
	checkRules(t, []rule{
		{"its owner has failed, and is idle",
			story(underLock, nodeFails(1), sends(3, SafeMsg{Node: 1, Ring: 12, Idle: true})), "web stopped"},
		{"its owner says so as it leaves", sends(1, ReleaseMsg{"service:web"}),
			"web starting on 3 | node lnx1 is leaving: is no longer running on lnx1"},
	})
}
