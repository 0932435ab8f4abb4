package executor

import (
	"fmt"
	"strings"
	"testing"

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
func describeNodes(s *state) string {
	var words []string
	for _, n := range s.nodes {
		word := fmt.Sprint(n.ID)
		for i, is := range []bool{n.Member, n.Joined, n.Quorate, n.Leaving, n.Known, n.Safe} {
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
	send := func(run *planner, from cluster.Member, encode func(stamp) []byte) {
		run.send(&node{ID: from.Node, Instance: from.Instance}, encode(at(1001)))
	}
	two, three, again := members(2)[0], members(3)[0], cluster.Member{Node: 2, Instance: 9}
	view := func(in []cluster.Member, gone ...cluster.Change) func(*planner) {
		return func(run *planner) {
			run.view.Ring.Seq, run.view.Members = 8, in
			send(run, three, viewMsg{ring: 8, quorate: true, members: in, gone: gone}.encode)
		}
	}
	says := func(from cluster.Member, encode func(stamp) []byte) func(*planner) {
		return func(run *planner) { send(run, from, encode) }
	}
	leaving := func(s stamp) []byte { return newWriter(cmdLeaving, s).Bytes() }
	assume := func(id cluster.NodeID) func(*planner) {
		return says(three, func(s stamp) []byte { return assumeMsg(s, id) })
	}
	died := func(m cluster.Member) cluster.Change { return cluster.Change{Member: m, Reason: cluster.Died} }
	noQuorum := func(from cluster.Member) func(*planner) {
		return func(run *planner) {
			send(run, from, viewMsg{ring: run.view.Ring.Seq, members: run.view.Members}.encode)
		}
	}
	without2, with9 := members(1, 3), []cluster.Member{members(1)[0], again, three}
	fenced := says(three, safeMsg{node: 2, ring: 8}.encode)
	type steps = []func(*planner)
	for _, tc := range []struct {
		name  string
		steps steps
		want  string
	}{
		{"a view of another ring", steps{says(three, viewMsg{ring: 8, members: members(1, 2, 3)}.encode)}, well},
		{"a view of other members", steps{says(three, viewMsg{ring: 4, members: without2}.encode)}, well},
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
		{"nor is an unknown node", steps{says(three, safeMsg{node: 7, ring: 8}.encode)}, well},
		{"one node loses quorum", steps{view(without2), fenced, noQuorum(three)}, "1mjqks 2ks 3mks"},
		{"all do", steps{view(without2), fenced, noQuorum(three), noQuorum(members(1)[0])}, "1mks 2 3mks"},
		{"a join without quorum", steps{noQuorum(two), says(two, joinMsg{life: 2}.encode)}, "1mjqks 2mks 3mjqks"},
		{"a join of a process that has gone", steps{says(again, joinMsg{life: 2, leaving: true}.encode)}, well},
		{"a join that is repeated", steps{says(two, joinMsg{life: 1, leaving: true}.encode)}, well},
		{"a later join", steps{says(two, joinMsg{life: 2, leaving: true}.encode)}, "1mjqks 2mjqlks 3mjqks"},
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
	for name, doubt := range map[string]func(s *state){
		"a node fails":   func(s *state) { s.doubt(s.node(2)) },
		"quorum is lost": func(s *state) { s.doubtGone(8) },
	} {
		for _, tc := range []struct {
			owner       cluster.NodeID
			known, want bool
		}{{1, true, true}, {1, false, false}, {0, true, false}} {
			run, r := trio(t)
			r.Owner, r.Known = tc.owner, tc.known
			doubt(run.st)
			if r.Known != tc.want {
				t.Errorf("%s, %+v: known is %v", name, tc, r.Known)
			}
		}
	}
}

// Node 1 joins again with a new process, and says what it runs.
func TestNodes_Join(t *testing.T) {
	t.Parallel()
	name := []string{"service:web"}
	runs, failed := joinMsg{running: name}, joinMsg{failed: name}
	nowhere := func(state api.ServiceState, known bool) func(*record) {
		return func(r *record) { r.Owner, r.LastOwner, r.State, r.Known = 0, 3, state, known }
	}
	for _, tc := range []struct {
		name   string
		before func(*record)
		m      joinMsg
		want   string
	}{
		{"it runs its own", func(r *record) { r.Flags |= api.FlagPartial }, runs, "web started on 1"},
		{"in part", func(*record) {}, joinMsg{running: name, partial: name}, "web started on 1, partly"},
		{"while it was starting", func(r *record) { r.State, r.Task, r.Known = api.ServiceStarting, taskStart, false },
			runs,
			"web started on 1"},
		{"while it was stopping", func(r *record) { r.State, r.Task = api.ServiceStopping, taskStop }, runs,
			"web stopping on 1, task 2, told again"},
		{"it has stopped it", func(r *record) {
			r.State, r.Task, r.Then = api.ServiceStopping, taskStop, thenDisabled
		},
			joinMsg{}, "web disabled"},
		{"it cannot stop its own", func(*record) {}, failed, "web failed, on 1"},
		{"it runs one that was not known", nowhere(api.ServiceDisabled, false), runs, "web started on 1"},
		{"it cannot stop that", nowhere(api.ServiceDisabled, false), failed, "web failed, on 1"},
		{"one that is known to be disabled", nowhere(api.ServiceDisabled, true), runs, "web disabled"},
		{"one that has failed", nowhere(api.ServiceFailed, false), runs, "web failed, not known"},
		{"one of another node", func(r *record) { r.Owner, r.Instance, r.Known = 2, 2, false }, runs,
			"web started on 2, not known"},
	} {
		run, r := trio(t)
		tc.before(r)
		epoch := r.Epoch
		see(run, 4, cluster.Died, append([]cluster.Member{{Node: 1, Instance: 9}}, members(2, 3)...)...)
		one := &node{ID: 1, Instance: 9}
		run.send(one, viewMsg{ring: 4, quorate: true, members: run.view.Members}.encode(at(1002)))
		run.send(one, tc.m.encode(at(1002)))
		got := describe(r)
		for _, x := range []struct {
			is   bool
			text string
		}{{r.Flags&api.FlagPartial != 0, "partly"}, {r.Task != noTask, fmt.Sprint("task ", r.Task)},
			{r.Epoch != epoch, "told again"},
			{r.FailedOn != 0, fmt.Sprint("on ", r.FailedOn)}, {!r.Known, "not known"}, {run.st.ownerLost(r), "lost"}} {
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
		before func(*record)
		want   string
	}{
		{"it was being disabled", func(r *record) {
			r.Task, r.Then, r.Flags = taskStop, thenDisabled, api.FlagPartial
		},
			"web disabled"},
		{"it was being stopped", func(r *record) { r.Task = taskStop }, "web starting on 3"},
		{"it was migrating", func(r *record) { r.Task, r.Target = taskMigrate, 2 }, "web starting on 2"},
		{"it was moving", func(r *record) { r.Task, r.Target = taskStop, 2 }, "web starting on 3"},
		{"it could not be stopped there", func(r *record) { r.Owner, r.State, r.FailedOn = 0, api.ServiceFailed, 1 },
			"web starting on 3"},
		{"and was disabled", func(r *record) { r.Owner, r.State, r.FailedOn = 0, api.ServiceDisabled, 1 },
			"web disabled"},
		{"it could not be stopped elsewhere", func(r *record) {
			r.Owner, r.State, r.FailedOn = 0, api.ServiceFailed, 2
		},
			"web failed"},
	} {
		run, r := trio(t)
		tc.before(r)
		see(run, 8, cluster.Failed, members(2, 3)...)
		run.send(run.st.node(3), safeMsg{node: 1, ring: 8}.encode(at(1002)))
		if describe(r) != tc.want || r.FailedOn == 1 || r.Flags != 0 {
			t.Errorf("%s: %s, want %s; %+v", tc.name, describe(r), tc.want, r)
		}
	}
}

// A view that is known already is not looked at again, so no news may pass for one.
func TestNodes_KnownViews(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(s *state, m *viewMsg){
		"":                    func(*state, *viewMsg) {},
		"a member has gone":   func(s *state, _ *viewMsg) { s.behind = true },
		"another ring":        func(_ *state, m *viewMsg) { m.ring++ },
		"no quorum":           func(_ *state, m *viewMsg) { m.quorate = false },
		"a new node":          func(_ *state, m *viewMsg) { m.members = members(1, 2, 3, 4) },
		"a new process":       func(_ *state, m *viewMsg) { m.members[1].Instance++ },
		"a process that left": func(s *state, _ *viewMsg) { s.node(2).Member = false },
	} {
		run, _ := trio(t)
		m := viewMsg{ring: 4, quorate: true, members: members(1, 2, 3)}
		run.st.from = m.members[0]
		change(run.st, &m)
		if run.st.knowsView(m) != (name == "") {
			t.Errorf("%q: the view is known: %v", name, name != "")
		}
	}
}

func TestNodes_Began(t *testing.T) {
	t.Parallel()
	run, _ := trio(t)
	see(run, 8, cluster.Failed, members(2, 3)...)
	if run.st.began != 1000 {
		t.Errorf("the state began at %d", run.st.began)
	}
}

func TestNodes_WhatEndsWithAMember(t *testing.T) {
	t.Parallel()
	run, r := trio(t)
	r.Task, r.Look = taskLook, []cluster.NodeID{2, 3}
	see(run, 4, cluster.Died, members(1, 3)...)
	if len(r.Look) != 1 {
		t.Errorf("the nodes %v are still to look for it", r.Look)
	}

	run, r = trio(t)
	run.send(run.st.node(3), requestMsg{7, Request{Kind: UserStop, Service: r.Name}}.encode(at(1001)))
	see(run, 8, cluster.Failed, members(2, 3)...)
	if last := run.replies[len(run.replies)-1]; last.id != 7 || last.result != api.ResultFail {
		t.Errorf("the last reply is %+v", last)
	}
}

// Only a node that has joined has stopped its services when it leaves, or can be a witness.
func TestNodes_NotJoined(t *testing.T) {
	t.Parallel()
	run, r := trio(t)
	r.will, run.st.node(2).Joined, run.st.node(1).Joined = will{Heir: 2, Testator: 1}, false, false
	run.st.from = members(3)[0]
	if run.st.witnessed(run.view) {
		t.Error("there is a witness")
	}
	see(run, 4, cluster.Left, members(1, 3)...)
	run.send(run.st.node(3), assumeMsg(at(1002), 2))
	if r.Heir != 2 {
		t.Error("the will has ended")
	}
}

func TestNodes_OffButNoStart(t *testing.T) {
	t.Parallel()
	fence := func(run *planner, left ...cluster.NodeID) {
		see(run, 8, cluster.Failed, members(left...)...)
		run.send(run.st.node(3), safeMsg{node: 1, ring: 8}.encode(at(1002)))
	}
	run, r := trio(t)
	r.Owner, r.State, r.FailedOn, run.st.locked = 0, api.ServiceFailed, 1, true
	fence(run, 2, 3)
	if describe(r) != "web stopped" || r.FailedOn != 0 {
		t.Errorf("%+v", r)
	}
	run, r = trio(t)
	r.Task, r.Target, r.Removed = taskMigrate, 2, true
	fence(run, 2, 3)
	if len(run.st.records) > 0 {
		t.Errorf("a removed guest is %s", describe(r))
	}
	run, r = trio(t)
	r.Task, r.Target = taskMigrate, 2
	fence(run, 3)
	if describe(r) != "web started on 2" || !r.Known {
		t.Errorf("%+v", r)
	}
}
