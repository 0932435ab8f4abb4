package state

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// messages are one of each kind.
func messages(t testing.TB) [][]byte {
	p := &Policy{Version: 1, Sum: 2, Nodes: []policyNode{{ID: 1, Name: "lnxa"}},
		Services: []ServicePolicy{{Name: "service:web", Autostart: true}, {Name: "service:off"}}}
	m := cluster.Member{Node: 1, Instance: 7}
	return append([][]byte{
		ViewMsg{Ring: 4, Quorate: true, Members: []cluster.Member{m, {Node: 2, Instance: 9}},
			Gone: []cluster.Change{{Member: cluster.Member{Node: 3, Instance: 1}, Reason: cluster.Died}}}.Encode(
			at(1000)),
		JoinMsg{Serial: 1, ConfigVersion: 1, ConfigSum: p.Sum, Running: []string{"service:web"},
			Failed:   []string{"service:off"},
			Partial:  []string{"service:web"},
			Settings: Settings{chosen("lnxb", SettingStandby, true, 999)}}.Encode(at(1001)),
		ConfigMsg{Policy: p}.Encode(at(1002)), ConfigLoadedMsg{1, p.Sum}.Encode(at(1003)),
		SafeMsg{2, 8, true, false}.Encode(at(1004)),
		ReportMsg{
			Kind: ReportDone, Service: "service:web", Epoch: 3, OK: true, Code: 150, Reason: "",
		}.Encode(at(1006)),
		ReportMsg{
			Kind: ReportCheckFailed, Service: "service:web", Epoch: 3, OK: false, Code: 0, Reason: "why",
		}.Encode(at(1006)),
		RequestMsg{ID: 5, Request: Relocate{Service: "service:web", Node: 2}}.Encode(at(1007)),
		LeavingMsg{}.Encode(at(1008)), RetryMsg{}.Encode(at(1009)), PingMsg{Serial: 3}.Encode(at(1010)),
		SuccessorMsg{{OpAppoint, "service:web", 2}, {OpClaim, "service:web", 0}}.Encode(at(1011)),
		QueryMsg{m, 6, 2, []api.AnswerItem{{Verdict: "warning", Text: "a", Fix: "b"}},
			[]byte("c")}.Encode(at(1012)),
		HeartbeatMsg{5, []Echo{{2, 6}}}.Encode(at(1013)), ReleaseMsg{"service:gone"}.Encode(at(1014)),
		ValidateMsg{1, m, "a"}.Encode(at(1015)), ValidatedMsg{2, m, "a", true, "b"}.Encode(at(1016)),
		ConfirmInactiveMsg{3, m, "a", "b"}.Encode(at(1017)), ConfirmInactiveReplyMsg{4, m, true, "b"}.Encode(at(1018)),
	}, rolesMessages(at(1019))...)
}

// rolesMessages are about instances, roles, conditions and attributes.
func rolesMessages(at Stamp) [][]byte {
	need := resource.Condition{Not: true, Service: "service:a", Attribute: "b", Value: "c", Soft: true}
	uses := []resource.Amount{{Name: "memory", Count: 8}}
	constraints := resource.Constraints{Require: []resource.Condition{need}, Prefer: []resource.Condition{{}},
		PreferAtStart: []resource.Condition{need, {}}, After: []string{"g"}, Uses: uses}
	p := &Policy{Nodes: []policyNode{{1, "a", []config.Arg{{Name: "site", Value: "east"}}, uses, ""}},
		Services: []ServicePolicy{{Name: "service:d@a", Recovery: recoverFence, Depend: []string{"e", "f"},
			Relations: Relations{"service:d", 1, -1, constraints,
				true, false, false, []Role{{"h", true, []string{"i"}, []string{"j"}, true}},
				false, true}}}}
	attribute := api.Attribute{Node: "lnxa", Name: "n", Value: "o", Lifetime: "reboot"}
	end := resource.Position{System: "7", History: []resource.Timeline{{ID: 2, Begin: 3}}, End: 8}
	pair := Pair{"service:pg", 2, "a", "b", "1:0", 3, Witnesses{"b", "c d", 1, "c", true}}
	return [][]byte{
		ConfigMsg{p}.Encode(at), JoinMsg{Settings: Settings{pair.Setting()}, Boot: 3}.Encode(at),
		PairMsg{PairAppoint, pair.Abandon(end), Incarnation{4, 5, 6},
			Observation{[]resource.Follower{{Node: "b", Lag: 6, Backlog: 7}}, []string{"c"}, end},
			record.Receipt{Node: 2, Counter: 2, Revision: 3, Retained: true}}.Encode(at),
		PositionMsg{"service:pg", record.PositionReport{Read: true, Position: &end}}.Encode(at),
		HealthMsg{"service:pg", resource.Health{Stalled: "s", Unfit: "u", NotReplaying: true,
			Problems: []resource.Problem{{Kind: "k", Text: "t", Remedy: "r", Minor: true}},
			Digests:  []resource.Digest{{Name: "n", Sum: 9}}}, 3}.Encode(at),
		Readiness{Checking: true,
			Shortfalls: []api.Shortfall{{Service: "service:s", Resource: "r", Text: "t"}}}.Encode(at),
		NotifiedMsg{"j", "k", 9}.Encode(at), RequestMsg{ID: 10, Request: Promote{"l", 11, true, "m"}}.Encode(at),
		RequestMsg{ID: 13, Request: Refresh{"n"}}.Encode(at), RequestMsg{ID: 14, Request: Preview{}}.Encode(at),
		RequestMsg{ID: 12, Request: SetAttribute{Attribute: attribute, Dampened: true}}.Encode(at),
		RequestMsg{ID: 13, Request: Dampen{"p", 14}}.Encode(at),
	}
}

// rich is a state with something of everything.
func rich(t testing.TB) *State {
	s := New(Version)
	view := cluster.View{
		Ring:    cluster.RingID{Node: 1, Seq: 4},
		Members: []cluster.Member{{Node: 1, Instance: 7}, {Node: 2, Instance: 9}},
	}
	for _, b := range messages(t) {
		if _, err := s.Apply(cluster.Member{Node: 1, Instance: 7}, view, b); err != nil {
			t.Fatal(err)
		}
	}
	for _, r := range s.Records {
		r.TaskCause, r.FailureReason, r.Appointment = "a cause", "a reason",
			record.Appointment{Successor: 2, AppointedBy: 1, Revoked: true}
		r.Tried, r.RestartTimes, r.Flags = []cluster.NodeID{1, 2}, []int64{5, 6}, api.FlagFrozen|api.FlagPartial
		r.Queue = []record.Pending{
			{From: record.Requester{Member: cluster.Member{Node: 2, Instance: 9}, ID: 4},
				Request: Enable{Service: r.Name, Node: 1}},
		}
	}
	return s
}

// TestSnapshot_RoundTrip: a restored state is the state, to the byte.
func TestSnapshot_RoundTrip(t *testing.T) {
	t.Parallel()
	s := rich(t)
	b := s.Snapshot()
	got, err := Restore(b, Version)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(s.Records, got.Records, cmpopts.IgnoreFields(Record{}, "policyIndex"),
		cmp.Exporter(func(reflect.Type) bool { return true })); diff != "" {
		t.Errorf("records (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(s.history, got.history); diff != "" || len(s.history) == 0 {
		t.Errorf("history (-want +got):\n%s", diff)
	}
	if !bytes.Equal(got.Snapshot(), b) {
		t.Error("the copy's snapshot differs")
	}
}

// TestOtherVersion: what another version sends is named and changes nothing.
func TestOtherVersion(t *testing.T) {
	t.Parallel()
	s := rich(t)
	before := s.Snapshot()
	for _, v := range []byte{0, Oldest - 1, Version + 1, 255} {
		for _, b := range messages(t) {
			b[2] = v
			if _, err := s.Apply(cluster.Member{Node: 2, Instance: 9}, cluster.View{},
				b); !errors.Is(err, ErrVersion) {
				t.Errorf("version %d gave %v", v, err)
			}
		}
		b := bytes.Clone(before)
		b[2] = v
		if _, err := Restore(b, Version); !errors.Is(err, ErrVersion) {
			t.Errorf("a snapshot of version %d gave %v", v, err)
		}
	}
	if !bytes.Equal(s.Snapshot(), before) {
		t.Error("the state changed")
	}
}

// TestMessages_Truncated: no prefix of a message is taken for one.
func TestMessages_Truncated(t *testing.T) {
	t.Parallel()
	for _, b := range messages(t) {
		for n := range b {
			if _, err := New(Version).Apply(cluster.Member{Node: 1, Instance: 7}, cluster.View{}, b[:n]); err == nil {
				t.Errorf("%d of %d bytes of command %d were taken", n, len(b), b[3])
			}
		}
		if _, err := New(Version).Apply(cluster.Member{}, cluster.View{}, append(bytes.Clone(b), 0)); err == nil {
			t.Errorf("command %d was taken with a byte too many", b[3])
		}
	}
}

// FuzzApply: no message makes the state panic, and what it leaves can be
// written and read.
func FuzzApply(f *testing.F) {
	for _, b := range messages(f) {
		f.Add(b, b)
	}
	// A list that claims to be longer than the message.
	f.Add([]byte{'R', 'G', Version, 1, 0xa1, 2, 0xa1, 5, 0x9a, 0, 1, 255, 255}, []byte{})
	f.Fuzz(func(t *testing.T, a, b []byte) {
		s := rich(t)
		view := cluster.View{
			Ring:    cluster.RingID{Node: 1, Seq: 4},
			Members: []cluster.Member{{Node: 1, Instance: 7}, {Node: 2, Instance: 9}},
		}
		for i, m := range [][]byte{a, b, a} {
			_, _ = s.Apply(cluster.Member{Node: cluster.NodeID(1 + i%2), Instance: uint32(7 + 2*(i%2))}, view, m)
		}
		if _, err := Restore(s.Snapshot(), Version); err != nil {
			t.Fatalf("the state cannot be read back: %v", err)
		}
	})
}

// FuzzRestore: no snapshot makes the decoder panic; what it takes is stable.
func FuzzRestore(f *testing.F) {
	f.Add(rich(f).Snapshot())
	f.Add([]byte{'R', 'S', Version})
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := Restore(b, Version)
		if err != nil {
			return
		}
		again, err := Restore(s.Snapshot(), Version)
		if err != nil || !bytes.Equal(again.Snapshot(), s.Snapshot()) {
			t.Fatalf("it is not stable: %v", err)
		}
	})
}

// TestTexts: the words that scripts read.
func TestTexts(t *testing.T) {
	t.Parallel()
	want := "Success|Failure|Aborted; service failed|Service not mastered locally|Service does not exist|Operation " +
		"would cause a deadlock|" +
		"Temporary failure; try again|Operation violates dependency rule|Invalid operation for resource|Operation " +
		"requires quorum|" +
		"Service is already running|Failure: Service is frozen|Target node dead / nonexistent|Fencing operation " +
		"pending; try again later|" +
		"S/Lang Script Error|Service not runnable|Service not runnable: cannot run exclusive|Failed; " +
		"service running on original owner|" +
		"Permission denied|Warning; see system logs|Unknown|"
	got := ""
	for r := api.ResultOK; r >= -20; r-- {
		got += r.String() + "|"
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("results (-want +got):\n%s", diff)
	}
	for r, code := range map[api.Result]int{
		api.ResultOK: 0, api.ResultFail: 255, api.ResultNoService: 252, api.ResultInvalid: 248, api.ResultWarning: 237,
		api.ResultAlreadyRunning: 0,
	} {
		if r.ExitCode() != code {
			t.Errorf("%v exits with %d, want %d", r, r.ExitCode(), code)
		}
	}
	states := ""
	for s := api.ServiceStopped; s <= api.ServiceMigrating+1; s++ {
		states += s.String() + " "
	}
	if states != "stopped starting started stopping failed uninitialized checking recoverable recovering disabled "+
		"migrating Unknown " {
		t.Errorf("states %q", states)
	}
	if got := fmt.Sprint(Enable{}, Relocate{}, Stop{}, Convalesce{}); got != "enable relocate user stop convalesce" {
		t.Errorf("requests %q", got)
	}
}

// big is a cluster of 16 nodes with 1,000 services, all started.
func big(t testing.TB) (*State, cluster.View) {
	s := New(Version)
	view := cluster.View{Ring: cluster.RingID{Node: 1, Seq: 4}}
	p := &Policy{Version: 1}
	for id := cluster.NodeID(1); id <= 16; id++ {
		p.Nodes = append(p.Nodes, policyNode{ID: id, Name: fmt.Sprintf("lnx%02d", id)})
		view.Members = append(view.Members, cluster.Member{Node: id, Instance: uint32(id)})
	}
	for i := range 20 {
		d := scheduler.Domain{Name: fmt.Sprintf("domain-%d", i), Ordered: true, Restricted: i%2 == 0}
		for k := range 8 {
			d.Nodes = append(d.Nodes, scheduler.DomainNode{ID: cluster.NodeID((i+k)%16 + 1), Priority: k + 1})
		}
		p.Domains = append(p.Domains, d)
	}
	for i := range 1000 {
		p.Services = append(p.Services,
			ServicePolicy{
				Name: fmt.Sprintf("service:application-%04d", i), Autostart: true,
				Domain: fmt.Sprintf("domain-%d", i%20),
			})
	}
	run := planner{st: s, now: 1000, view: view}
	one := &Node{ID: 1, Instance: 1}
	run.send(one, ConfigMsg{Policy: p}.Encode(at(1000)))
	for _, m := range view.Members {
		n := &Node{ID: m.Node, Instance: m.Instance}
		run.send(n, ViewMsg{Ring: 4, Quorate: true, Members: view.Members}.Encode(at(1000)))
	}
	for _, m := range view.Members {
		run.send(&Node{ID: m.Node, Instance: m.Instance}, JoinMsg{Serial: 1, ConfigVersion: 1}.Encode(at(1000)))
	}
	run.finish()
	if run.err != nil {
		t.Fatal(run.err)
	}
	for _, r := range s.Records {
		if r.State != api.ServiceStarted {
			t.Fatalf("%s is %v", r.Name, r.State)
		}
	}
	return s, view
}

// TestBig_Size: the state of 1,000 services on 16 nodes fits into 1 MiB, after
// decisions about all of them.
func TestBig_Size(t *testing.T) {
	t.Parallel()
	s, view := big(t)
	run := planner{st: s, now: 2000, view: view}
	for _, id := range []cluster.NodeID{3, 4} {
		run.playNodeLoss(s.Node(id))
		run.finish()
	}
	if run.err != nil {
		t.Fatal(run.err)
	}
	if n := len(s.Snapshot()); n > 1<<20 {
		t.Errorf("the snapshot has %d bytes", n)
	}
	for _, r := range s.Records {
		if r.State != api.ServiceStarted || r.Owner == 3 || r.Owner == 4 {
			t.Errorf("%s is %v on %d", r.Name, r.State, r.Owner)
		}
	}
}

// BenchmarkNodeLoss is one placement decision: a node of 16 is gone and off, and
// its services out of 1,000 find new owners.
func BenchmarkNodeLoss(b *testing.B) {
	s, view := big(b)
	snap := s.Snapshot()
	for b.Loop() {
		b.StopTimer()
		st, err := Restore(snap, Version)
		if err != nil {
			b.Fatal(err)
		}
		run := planner{st: st, now: 2000, view: view}
		b.StartTimer()
		run.playNodeLoss(st.Node(3))
	}
}

// BenchmarkSnapshot writes the state of 1,000 services.
func BenchmarkSnapshot(b *testing.B) {
	s, _ := big(b)
	n := 0
	for b.Loop() {
		n = len(s.Snapshot())
	}
	b.ReportMetric(float64(n)/(1<<20), "MiB")
}

// TestWire_Golden pins every message and the snapshot of each version, with a value
// of its own in each field: nodes of different releases understand each other. Only
// the file of a version that was never released may change.
func TestWire_Golden(t *testing.T) {
	t.Parallel()
	for v := uint8(Oldest); v <= Version; v++ {
		goldentest.Compare(t, fmt.Sprintf("testdata/wire-%d.golden", v), wireOf(v))
	}
}

func wireOf(version uint8) string {
	at := func(n int64) Stamp { return Stamp{version, n} }
	p := &Policy{Version: 1, Sum: 1<<40 + 2, Central: true, Nodes: []policyNode{{ID: 3, Name: "a"}, {ID: 4, Name: ""}},
		Domains: []scheduler.Domain{
			{Name: "d", Ordered: true, Nodes: []scheduler.DomainNode{{ID: 5, Priority: 6}, {ID: 7, Priority: 8}}},
			{Name: "e", Restricted: true, NoFailback: true},
		},
		Services: []ServicePolicy{{Name: "service:s", Autostart: true, Exclusive: 9, Recovery: recoverDisable,
			Depend: []string{"service:t"}, DependSoft: true,
			MaxRestarts: 10, RestartExpire: 11, Priority: -12, Domain: "d"}, {Name: "vm:g", Migratory: true}},
		Triggers: []trigger{{Name: "n", Class: classService, NodeID: -1, NodeState: 13, Service: "service:s",
			ServiceState: 14, ServiceOwner: -15, Final: true,
			Orders: []ServiceRequest{Relocate{Service: "vm:g", Node: 16}, Enable{ByDomain: true}}}},
	}
	one := cluster.Member{Node: 17, Instance: 18}
	request := RequestMsg{ID: 19, Request: Migrate{"vm:g", 20, true}}
	pending := record.Pending{From: record.Requester{Member: one, ID: 69},
		Request: Relocate{Service: "vm:g", Node: 21}}
	var out strings.Builder
	for _, b := range [][]byte{
		ViewMsg{Ring: 21, Quorate: true, Members: []cluster.Member{one, {Node: 22}},
			Gone: []cluster.Change{{Member: one, Reason: cluster.Left}}}.Encode(at(23)),
		JoinMsg{Serial: 24, Leaving: true, ConfigVersion: 25, ConfigSum: 26, Running: []string{"a", ""},
			Failed:   []string{"b"},
			Partial:  []string{"c"},
			Settings: Settings{chosen("d", SettingFrozen, true, 91)}}.Encode(at(27)),
		ConfigMsg{Policy: p}.Encode(at(-28)), ConfigLoadedMsg{29, 30}.Encode(at(31)),
		SafeMsg{32, 33, true, true}.Encode(at(34)),
		ReportMsg{
			Kind: ReportDone, Service: strings.Repeat("x", maxName+1), Epoch: 37, OK: true, Code: -38, Reason: "why",
		}.Encode(at(39)),
		ReportMsg{
			Kind: ReportProbed, Service: "service:s", Epoch: 40, OK: false, Code: 41, Reason: "",
		}.Encode(at(42)),
		request.Encode(at(43)), LeavingMsg{}.Encode(at(44)), RetryMsg{}.Encode(at(45)),
		PingMsg{Serial: 47}.Encode(at(46)),
		ValidateMsg{96, one, "a"}.Encode(at(97)), ValidatedMsg{98, one, "a", true, "b"}.Encode(at(99)),
		ConfirmInactiveMsg{100, one, "a", "b"}.Encode(at(101)),
		ConfirmInactiveReplyMsg{102, one, true, "b"}.Encode(at(103)),
		SuccessorMsg{{OpAppoint, "a", 84}, {OpClaim, "b", 0}}.Encode(at(85)),
		HeartbeatMsg{91, []Echo{{92, 93}, {}}}.Encode(at(94)), ReleaseMsg{"a", "b"}.Encode(at(95)),
		QueryMsg{one, 88, 89, []api.AnswerItem{{Verdict: "problem", Text: "t", Fix: "f"}, {}},
			[]byte("q")}.Encode(at(90)),
	} {
		fmt.Fprintf(&out, "message %d: %x\n", b[3], b)
	}
	for _, q := range allRequests() {
		fmt.Fprintf(&out, "request %s: %x\n", q, RequestMsg{ID: 104, Request: q}.Encode(at(105)))
	}
	for _, b := range rolesMessages(at(106)) {
		fmt.Fprintf(&out, "message %d: %x\n", b[3], b)
	}
	s := New(Version)
	s.Version = version
	s.setPolicy(p)
	s.Settings = Settings{chosen("e", SettingStandby, false, 92)}
	s.Locked, s.Ring, s.LastDecision = true, 48, 51
	s.Nodes = []*Node{{ID: 52, Name: "a", Instance: 53, JoinSerial: 54, Member: true, Quorate: true,
		ServicesKnown: true,
		GoneRing:      55, GoneReason: cluster.Died, ConfigVersion: 56, ConfigSum: 57},
		{ID: 58, Joined: true, Leaving: true, Safe: true}}
	s.Records = map[string]*Record{
		"service:s": {Service: record.Service{Name: "service:s", State: api.ServiceStarted, Owner: 59,
			LastOwner: 60, Restarts: 61,
			StateChangedAt: 62, Flags: api.FlagFrozen}, OwnerInstance: 63, Epoch: 64,
			Task: record.TaskProbe,
			Attempt: record.Attempt{AfterStop: record.AfterStopRemove, Target: 65, Origin: 66, BackAtOrigin: true,
				Tried: []cluster.NodeID{67, 68}}, Removed: true, Serving: pending,
			StopFailedOn: 70, Displacing: true, RetryAt: 71, RestartTimes: []int64{73, -74},
			PendingProbes: []cluster.NodeID{75}, StartAfterProbes: 76,
			Queue: []record.Pending{pending, {Request: Disable{}}}},
		"vm:g": {Service: record.Service{Name: "vm:g", State: api.ServiceStopped, Flags: api.FlagPartial},
			Attempt: record.Attempt{RetriesFailedStop: true}, LocationKnown: true,
			Probed: true, Appointment: record.Appointment{Successor: 86, AppointedBy: 87, Revoked: true}},
	}
	s.history = []Decision{{Serial: 78, At: 79, Service: "vm:g", Cause: "c", From: api.ServiceStopped,
		To:   api.ServiceStarting,
		Node: 80, Why: "w",
		Candidates: []scheduler.Candidate{{Node: 81, Score: 82, Running: 1 << 17, Verdict: 2}, {Node: 83}}}, {}}
	fmt.Fprintf(&out, "snapshot: %x\n", s.Snapshot())
	return out.String()
}

// allRequests returns a request of each type.
func allRequests() []Request {
	return []Request{
		Enable{"a", 1, true, false}, Start{"b", 2, true, true}, Disable{"c", true}, Stop{"d"},
		Restart{"e", 3, true, false, false}, Relocate{"f", 4, false, true}, Migrate{"g", 5, false},
		Failback{"h", 6}, Freeze{"i"}, Unfreeze{"j"}, Convalesce{"k"},
		Lock{}, Unlock{}, QueryLock{}, AssumeIdle{7, "anna"}, Standby{Node: 8}, EndStandby{9},
		BeginMaintenance{"bert", 10}, EndMaintenance{},
	}
}

func TestRequests_RoundTrip(t *testing.T) {
	t.Parallel()
	for _, q := range allRequests() {
		want := RequestMsg{ID: 1, Request: q}
		got, _, err := New(Version).Decode(want.Encode(at(1000)))
		if err != nil || got != want {
			t.Errorf("%#v arrives as %#v, error %v", want, got, err)
		}
	}
}
