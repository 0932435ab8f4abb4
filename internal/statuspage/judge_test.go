package statuspage

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/alert"
	"github.com/haobox/haobox/internal/util/finding"
)

// TestKinds_AreExplained compares the constants of this package with the tables in docs/reference/problems.md.
func TestKinds_AreExplained(t *testing.T) {
	t.Parallel()
	find := func(files, pattern string) (kinds []string) {
		names, _ := filepath.Glob(files)
		for _, name := range names {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			for _, m := range regexp.MustCompile(pattern).FindAllSubmatch(text, -1) {
				kinds = append(kinds, string(m[1]))
			}
		}
		return slices.Sorted(slices.Values(kinds))
	}
	kinds := find("*.go", `\w +finding\.Kind += "([a-z0-9-]+)"`)
	const page = "../../docs/reference/problems.md"
	if diff := cmp.Diff(kinds, find(page, "(?m)^\\| `([a-z][a-z0-9-]+)`[¹²]? \\|")); diff != "" ||
		len(kinds) == 0 {
		t.Errorf("kinds without a row (-), and rows without a kind (+):\n%s", diff)
	}
	for _, kind := range find(page, "(?m)^\\| `([a-z0-9-]+)`¹ \\|") {
		if !HasOwnAlert(finding.Kind(kind)) {
			t.Errorf("%s is said to have an event of its own", kind)
		}
	}
}

func TestLosses(t *testing.T) {
	t.Parallel()
	const both, noDisk = "Can lose CNODE1 or CNODE2.", "the others need the quorum disk"
	disk := func(d *api.DiskStatus) func(*Facts) {
		return func(f *Facts) {
			f.Status.Quorum, f.Disk = 2, d
			f.Status.Nodes = append(f.Status.Nodes, api.Node{Name: "disk", QDisk: true, Online: true, Votes: 1})
		}
	}
	qdevice := func(first, second bool) func(*Facts) {
		return func(f *Facts) {
			f.Status.Quorum, f.Status.Nodes[0].DeviceVote, f.Status.Nodes[1].DeviceVote = 2, first, second
			f.Status.Nodes = append(f.Status.Nodes, api.Node{Name: "Qdevice", QDisk: true, Qnetd: "q", Votes: 1})
		}
	}
	// unreachable gives CNODE1 a method for each device. CNODE2 has proven them, and no longer reaches the first.
	unreachable := func(devices ...string) func(*Facts) {
		return func(f *Facts) {
			f.Proofs[0].By, f.Proofs[0].Proof = "CNODE2", &api.Proof{}
			for _, d := range devices {
				a := api.DeviceAnswer{Method: d, Device: d, Outcome: api.OutcomeWorks}
				f.Proofs[0].Proof.Answers = append(f.Proofs[0].Proof.Answers, a)
			}
			f.Reports = []api.NodeReport{{ID: 1, Node: "CNODE1"}, {ID: 2, Node: "CNODE2", Unreachable: devices[:1]}}
		}
	}
	away := func(l finding.Level) func(*Facts) {
		return func(f *Facts) {
			f.Reports = reportsWith(finding.Finding{Level: l, Kind: KindSSIMemberAway, Object: "z"})
		}
	}
	for _, tc := range []struct {
		name   string
		change func(*Facts)
		can    int
		want   string
	}{
		{"two_node", func(*Facts) {}, 2, both},
		{"without two_node", func(f *Facts) { f.Status.Quorum = 2 }, 0, "only 1 of the 2 votes"},
		{"one has more votes", func(f *Facts) { f.Status.Quorum, f.Status.Nodes[0].Votes = 2, 2 },
			1, "Can lose CNODE2. Cannot lose CNODE1:"},
		{"a disk that votes", disk(&api.DiskStatus{Vote: true, Visible: []int{1, 2}}), 2, both},
		{"a disk that would vote", disk(&api.DiskStatus{NextInLine: true, Visible: []int{2}}), 2, both},
		{"a disk that the other lacks", disk(&api.DiskStatus{Vote: true, Visible: []int{1}}), 1,
			"Cannot lose CNODE1: " + noDisk},
		{"a disk that does not vote", disk(&api.DiskStatus{Visible: []int{1, 2}}), 0, noDisk},
		{"a lost path", disk(&api.DiskStatus{Vote: true, Visible: []int{2}, Unreachable: true}), 0, noDisk},
		{"a disk that the engine does not know", func(f *Facts) {
			f.Status.Layout = &whatif.Layout{Nodes: f.Cluster().Nodes, Arbiter: whatif.Arbiter{Disk: true, Votes: 1}}
			f.Status.Quorum, f.Disk = 2, &api.DiskStatus{Vote: true, Visible: []int{1, 2}}
		}, 0, noDisk},
		{"a silent qdiskd", disk(nil), 0, noDisk},
		{"a quorum device", qdevice(true, true), 2, both},
		{"a quorum device that the other lacks", qdevice(true, false), 1,
			"Can lose CNODE2. Cannot lose CNODE1: the others need the quorum device"},
		{"a quorum device that is away", qdevice(false, false), 0, "the others need the quorum device"},
		{"a vote without a connection", func(f *Facts) {
			qdevice(true, true)(f)
			f.Reports = reportsWith(QdeviceNotVoting("q", "CNODE2"))
		}, 1, "Cannot lose CNODE1: the others need the quorum device"},
		{"no sbd", func(f *Facts) { f.Reports = reportsWith(Unguarded("CNODE1", "")) },
			1, "Cannot lose CNODE1: sbd is not protecting it"},
		{"alone", func(f *Facts) { f.Status.Nodes[1].Online = false }, 0,
			"Cannot lose CNODE1: it is the only member."},
		{"no quorum", func(f *Facts) { f.Status.Quorate = false }, 0, "no quorum"},
		{"the quorum is unknown", func(f *Facts) { f.Status.Quorum = 0 }, 0, "cannot predict"},
		{"rgmanager is in maintenance mode", func(f *Facts) { f.Status.MaintenanceUntil = now }, 0,
			"maintenance mode"},
		{"fenced is in maintenance mode", func(f *Facts) { f.Domain.MaintenanceUntil = now }, 0, "maintenance mode"},
		{"locked", func(f *Facts) { f.Status.Locked = true }, 0, "locked"},
		{"no fenced here", func(f *Facts) { f.Fenced = errors.New("no") }, 0, "fenced is not working"},
		{"no fenced there", func(f *Facts) { f.Nodes[1].State = api.NodeLeft }, 0,
			"CNODE2 is not in the fence domain"},
		{"no rgmanager there", func(f *Facts) { f.Status.Nodes[1].RGManager = false }, 0,
			"rgmanager is not working on CNODE2"},
		{"a victim", func(f *Facts) {
			f.Nodes = append(f.Nodes, api.FenceNode{Name: "C", State: api.NodeVictim})
		},
			0, "C is not fenced"},
		{"a logoff", func(f *Facts) { f.Nodes[1].ProvenOffAt = 1 }, 0, "CNODE2 has just failed"},
		{"silence", func(f *Facts) { f.Nodes[1].Silent = true }, 0, "CNODE2 is not responding"},
		{"no proof", func(f *Facts) { f.Proofs[1].Proof = nil }, 1, "Cannot lose CNODE2: fencing is not proven."},
		{"a changed device", func(f *Facts) { f.Proofs[0].ConfigChanged = true }, 1,
			"Cannot lose CNODE1: fencing is not proven."},
		{"a device that is out of reach", unreachable("z"), 1,
			"Cannot lose CNODE1: CNODE2 cannot connect to fence device z."},
		{"a second method", unreachable("z", "hmc"), 2, both},
		{"an SSI member is shut down", away(finding.Warning), 2, both},
		{"an SSI member has crashed", away(finding.Bad), 0, "fence device z may fail"},
		{"a service is tied", func(f *Facts) { strands(f, "X") }, 1, "Cannot lose CNODE1: X."},
		{"no forecast has come", func(f *Facts) {
			f.Status.Layout, f.Schedule = &whatif.Layout{Nodes: f.Cluster().Nodes}, Recorded(nil)
		}, 0, noForecast},
	} {
		f := well()
		tc.change(&f)
		p := Judge(f)
		if got := strings.Join(p.Losses(), " "); len(p.CanLose) != tc.can || !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %q and %q, want %d nodes and %q", tc.name, p.CanLose, got, tc.can, tc.want)
		}
	}
}

// A quorum disk without votes is a fault, unless this node is just adding it.
func TestDisk_BeingAdded(t *testing.T) {
	t.Parallel()
	for node, want := range map[string]finding.Level{"CNODE1": finding.Warning, "CNODE2": finding.Bad} {
		f := well()
		f.Status.Nodes = append(f.Status.Nodes, api.Node{Name: "disk", QDisk: true})
		f.Reports = []api.NodeReport{
			{Problems: []finding.Finding{{Level: finding.Warning, Kind: KindConfigActivating, Object: node}}},
		}
		if p := Judge(f); p.Level != want {
			t.Errorf("while %s activates a file:\n%s", node, p.Text(View{Now: now}))
		}
	}
}

func TestWaits(t *testing.T) {
	t.Parallel()
	refused := func(f *Facts) { f.Status.Services[0].Wait.Remedy = "do this" }
	for _, tc := range []struct {
		why    api.Obstacle
		on     string
		change func(*Facts)
		level  finding.Level
		kind   finding.Kind
		remedy string
	}{
		{api.WaitForOwner, "CNODE2", func(f *Facts) { f.Nodes[1].State = api.NodeVictim },
			finding.Bad, KindWaitFencing, "haobox why CNODE2"},
		{api.WaitForOwner, "CNODE2", func(f *Facts) {
			f.Nodes[1].State, f.History = api.NodeVictim, []api.FenceOp{{Node: 2}}
			f.Signs.Searched = f.Awaited()
		}, finding.Bad, KindWaitFencing, "haobox fence confirm CNODE2"},
		{api.WaitForOwner, "CNODE2", func(f *Facts) { f.Status.Nodes[1].Online = false }, finding.Bad, KindWaitNode,
			"node start CNODE2"},
		{api.WaitForOwner, "CNODE2", func(f *Facts) { f.Status.Nodes[1].RGManager = false },
			finding.Bad, KindWaitNode,
			"haobox node fence CNODE2"},
		{api.WaitForNode, "CNODE2", func(f *Facts) { f.Status.Nodes[1].RGManager = false }, finding.Bad, KindWaitNode,
			"haobox node idle CNODE2"},
		{api.WaitForLease, "CNODE2", nil, finding.Warning, KindWaitSuccessor, ""},
		{api.WaitForUnlock, "", nil, finding.Bad, KindWaitPerson, "haobox cluster start"},
		{api.WaitForMaintenanceEnd, "", nil, finding.Bad, KindWaitPerson, "haobox cluster maintenance off"},
		{api.WaitForThaw, "", nil, finding.Bad, KindServiceDown, "haobox service thaw web"},
		{api.WaitForDependency, "service:db", nil, finding.Warning, KindWaitDependency, "haobox why db"},
		{api.WaitForDependency, "service:db", func(f *Facts) { f.Status.Services[1].State = api.ServiceDisabled },
			finding.Bad, KindWaitDependency, "haobox service start db"},
		{api.WaitForStandby, "CNODE2", refused, finding.Bad, KindWaitPlace, "do this"},
		{api.WaitForConfig, "CNODE2", refused, finding.Bad, KindWaitPlace, "do this"},
		{api.WaitForConfig, "", nil, finding.Warning, KindChanging, ""},
		{api.WaitForCondition, "!site", refused, finding.Bad, KindWaitPlace, "do this"},
		{api.WaitForCondition, "!service:db", refused, finding.Warning, KindWaitPlace, "do this"},
		{"of a new rule", "", refused, finding.Bad, KindWaitPlace, "do this"},
		{api.WaitForRetry, "", refused, finding.Bad, KindWaitRetry, "do this"},
		{api.WaitForRetry, "", nil, finding.Bad, KindWaitRetry, "haobox service start web"},
		{api.WaitForRetry, "", func(f *Facts) {
			f.Status.Services[0].Replication = &api.Replication{Synchronous: true}
		}, finding.Bad, KindWaitRetry, `"haobox service promote web NODE"`},
		{api.WaitForCheck, "CNODE1", nil, finding.Bad, KindUnchecked, "CNODE1 is out of"},
		{api.WaitForAgent, "CNODE1", nil, finding.Warning, KindChanging, ""},
		{api.WaitForAgent, "CNODE1", func(f *Facts) { f.Now = now.Add(slowAfter) }, finding.Warning, KindServiceSlow,
			"rgmanager.log on CNODE1"},
		{api.WaitForResource, "service:db", func(f *Facts) { f.Now = now.Add(stuckAfter) }, finding.Bad,
			KindServiceSlow,
			"haobox service thaw db"},
	} {
		f := well()
		f.Status.Services[0] = api.Service{Name: "service:web", State: api.ServiceStarting, Transition: now,
			Wait: api.Wait{For: tc.why, On: tc.on, Text: "waiting"}}
		if tc.change != nil {
			tc.change(&f)
		}
		p := Judge(f)
		i := slices.IndexFunc(p.Problems, func(x finding.Finding) bool { return x.Text == "web: waiting" })
		row := p.Services[slices.IndexFunc(p.Services, func(g ServiceRow) bool { return g.Name == "web" })]
		if i < 0 || p.Problems[i].Level != tc.level || p.Problems[i].Kind != tc.kind || row.Level != tc.level ||
			!strings.Contains(row.Why(), tc.remedy) {
			t.Errorf("%s: want %s with %q, got\n%s", tc.why, tc.kind, tc.remedy, p.Text(View{Now: now}))
		}
	}
}

// Many services that wait for one node are one problem, and none of them counts as started.
func TestWaits_Shared(t *testing.T) {
	t.Parallel()
	f := well()
	for i := range f.Status.Services {
		f.Status.Services[i].Wait = api.Wait{For: api.WaitForOwner, On: "CNODE2", Text: "waiting"}
	}
	p := Judge(f)
	if reached, _ := p.Reached("db=started"); reached || len(p.Problems) != 1 ||
		p.Problems[0].Text != "web: waiting (and 1 more)" {
		t.Errorf("db=started is %t on this page:\n%s", reached, p.Text(View{Now: now}))
	}
}

// TestMemory makes the pages of a story, each AlertDelay after the last.
func TestMemory(t *testing.T) {
	t.Parallel()
	type story []func(*Facts)
	fine := func(*Facts) {}
	partial := func(f *Facts) { f.Status.Services[0].Flags = api.FlagPartial }
	notEldest := func(f *Facts) { partial(f); f.Status.SendsAlerts = false }
	noQuorum := func(f *Facts) { partial(f); f.Status.Quorate = false }
	restarting := func(f *Facts) { f.Status.Services, f.Status.ConfigVersion = nil, 0 }
	failed := func(f *Facts) { f.Status.Services[0].State = api.ServiceFailed }
	standby := func(f *Facts) { f.Status.Nodes[1].Standby = true }
	noDisk := func(f *Facts) {
		f.Status.SendsAlerts = false
		f.Status.Nodes = append(f.Status.Nodes, api.Node{Name: "disk", QDisk: true})
	}
	type sent struct {
		page    int
		kind    config.EventKind
		problem finding.Kind
		object  string
	}
	began := func(page int) sent { return sent{page, config.ProblemBegan, KindServicePartial, "web"} }
	ended := func(page int) sent { return sent{page, config.ProblemEnded, KindServicePartial, "web"} }
	for _, tc := range []struct {
		name  string
		story story
		want  []sent
		since int // the page from which the last one dates its problem
	}{
		{name: "it begins and ends", story: story{partial, partial, partial, partial, fine, fine, fine},
			want: []sent{began(1), ended(5)}},
		{name: "it passes at once", story: story{partial, fine, partial, fine, partial}, since: 4},
		{name: "it comes and goes", story: story{partial, partial, fine, partial, fine, partial},
			want: []sent{began(1)}, since: 5},
		{name: "another node speaks", story: story{notEldest, notEldest, notEldest, notEldest}},
		{name: "and then leaves", story: story{notEldest, notEldest, notEldest, partial, partial, fine, fine},
			want: []sent{ended(6)}},
		{name: "there is no quorum", story: story{noQuorum, noQuorum, noQuorum, partial}},
		{name: "rgmanager restarts", story: story{fine, partial, partial, restarting, restarting, restarting, partial},
			want: []sent{began(2)}, since: 1},
		{name: "an event has told it", story: story{failed, failed, failed, fine, fine}},
		{name: "somebody wants it", story: story{standby, standby, standby}},
		{name: "only this node sees it", story: story{noDisk, noDisk, noDisk},
			want: []sent{{1, config.ProblemBegan, KindDiskNotVoting, "CNODE1"}}},
	} {
		var m Memory
		var p *Page
		var got []sent
		for i, change := range tc.story {
			f := well()
			f.Now, f.Status.SendsAlerts = now.Add(time.Duration(i)*AlertDelay), true
			change(&f)
			p = Judge(f)
			next, events := m.Step(f, p)
			for _, e := range events {
				if alert.Due(e) {
					n := alert.Describe(e)
					got = append(got, sent{i, n.Kind, finding.Kind(n.Problem), n.Object})
				}
			}
			m = next
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: the alerts are %+v, want %+v", tc.name, got, tc.want)
		}
		if len(m) != len(p.Problems) ||
			len(m) > 0 && !p.Problems[0].Since.Equal(now.Add(time.Duration(tc.since)*AlertDelay)) {
			t.Errorf("%s: the memory is %v, and the problems are %v", tc.name, m, p.Problems)
		}
	}
}

// reportsWith returns the reports of the two nodes of well, with one problem.
func reportsWith(x finding.Finding) []api.NodeReport {
	return []api.NodeReport{{ID: 1, Problems: []finding.Finding{x}}, {ID: 2}}
}
