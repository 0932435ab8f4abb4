package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/internal/cluster"
)

func namesOf(records []*Record) (names []string) {
	for _, r := range records {
		names = append(names, strings.TrimPrefix(r.Name, "service:"))
	}
	return names
}

func TestStore_Names(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	story(hasInstances(2, 0), another("old", 0, isRemoved))(w)
	s := w.st
	s.Records["vm:guest"], s.relations.instances["vm:many"] = &Record{}, []string{"vm:many@lnx1"}
	s.Policy.Nodes = append([]policyNode{{ID: 9, Name: "ninth"}}, s.Policy.Nodes...)
	for i, tc := range []struct {
		got  any
		want string
	}{
		{s.FullName("guest"), "vm:guest"}, {s.FullName("many"), "vm:many"}, {s.FullName("web"), "service:web"},
		{s.baseNameOf("service:a@lnx2"), "service:a"}, {s.baseNameOf("service:a@home"), "service:a@home"},
		{s.baseNameOf("lnx2"), "lnx2"},
		{namesOf(s.RecordsOf("service:old")), "[]"}, {namesOf(s.RecordsOf("service:none")), "[]"},
		{namesOf(s.RecordsOf("vm:many")), "[]"},
		{s.nodeByName("2").Name, "lnx2"}, {s.nodeByName("lnx3").ID, "3"},
		{s.ensureNode(9).Name, "ninth"}, {s.ensureNode(5).Name, "node5"}, {s.UnknownNodes(), "[5 9]"},
		{s.NodeName(4), "node4"}, {s.NodeName(9), "ninth"},
		{s.destination(Relocate{Node: 2}), " to lnx2"}, {s.destination(Enable{Node: 2}), " on lnx2"},
		{s.destination(Enable{}), ""},
	} {
		if got := fmt.Sprint(tc.got); got != tc.want {
			t.Errorf("%d: got %q, want %q", i, got, tc.want)
		}
	}
}

func TestStore_Members(t *testing.T) {
	type membership struct {
		lowest      cluster.NodeID
		besideNode3 int
		unfenced    nodeIDs
	}
	checkFields(t, func(w *world) membership {
		return membership{lowest: w.st.LowestMember(), besideNode3: len(w.st.OtherMembers(3)),
			unfenced: w.st.unfencedNodes()}
	}, []ruleOf[membership]{
		{"all work", story(), membership{lowest: 1, besideNode3: 2}},
		{"one has failed", nodeFails(1), membership{lowest: 2, besideNode3: 1, unfenced: nodeIDs{1}}},
		{"and is off", story(nodeFails(1), sends(3, SafeMsg{Node: 1, Ring: 8})),
			membership{lowest: 2, besideNode3: 1}},
		{"or is back", story(nodeFails(1), func(w *world) { w.st.Node(1).Member = true }),
			membership{lowest: 2, besideNode3: 1}},
	})
}

func TestStore_RemovedNode(t *testing.T) {
	keep := func(n int) step { return func(w *world) { w.st.Policy.Nodes = w.st.Policy.Nodes[:n] } }
	checkAnswers(t, func(w *world) any { return w.st.isRemoved(w.st.Node(2)) }, []rule{
		{"it has left both", story(nodeFails(2), keep(1)), "true"},
		{"it is configured", nodeFails(2), "false"},
		{"there is no configuration yet", story(nodeFails(2), keep(0)), "false"},
		{"it is a member", keep(1), "false"},
		{"it is a successor", story(nodeFails(2), keep(1), successorIs(2)), "false"},
		{"it is an owner", story(nodeFails(2), keep(1), another("db", 2)), "false"},
	})
}

func TestStore_LeavingTheFenceDomainIsProof(t *testing.T) {
	checkAnswers(t, func(w *world) any { return w.st.AcceptsSafe(SafeMsg{Node: 2, Ring: 8, Left: true}) }, []rule{
		{"for an idle node", nodeLeft(2), "true"},
		{"not for a successor", story(nodeLeft(2), successorIs(2)), "false"},
		{"not during an adoption", story(nodeLeft(2), isAdopting), "false"},
		{"only once", story(nodeLeft(2), sends(3, SafeMsg{Node: 2, Ring: 8})), "false"},
	})
}

func TestStore_Dependents(t *testing.T) {
	checkFields(t, func(w *world) names { return namesOf(w.st.dependentsOf(w.web)) }, []ruleOf[names]{
		{"by depend", story(another("a", 0, needsWeb), another("b", 0)), names{"a"}},
		{"and by a condition",
			story(another("a", 0, needsWeb), another("b", 0, requires(beside("web")))), names{"a", "b"}},
	})
}

func TestStore_CentralOrder(t *testing.T) {
	priority := func(n int) step { return func(w *world) { w.pol().Priority = n } }
	checkRules(t, []rule{{"the lowest priority comes first",
		story(isCentral, priority(2), another("db", 2, priority(1)), reconfigured), "db started on 2; " + webRuns}})
}

func TestStore_Loads(t *testing.T) {
	checkFields(t, func(w *world) scheduler.Running { return w.st.running() }, []ruleOf[scheduler.Running]{
		{"instances do not count", story(hasInstances(2, 2), another("db", 0)), scheduler.Running{1: {Services: 1}}},
		{"nor does a service that has stopped", func(w *world) { w.recount(); w.web.MarkStopped(w.st.event()) },
			scheduler.Running{1: {}}},
	})
}

func TestStore_ConditionOfAVerdict(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	requires(beside("db"))(w)
	for _, tc := range []struct {
		service string
		number  uint8
		want    string
	}{{"service:web", 1, "service:db"}, {"service:web", 0, ""}, {"service:web", 2, ""}, {"service:gone", 1, ""}} {
		c := scheduler.Candidate{Verdict: scheduler.ConditionFalse, Condition: tc.number}
		if got := w.st.conditionOf(tc.service, c); got != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}
