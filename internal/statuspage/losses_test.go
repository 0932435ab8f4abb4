package statuspage

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
)

func TestSystemLosses(t *testing.T) {
	t.Parallel()
	on := func(f *Facts, hosts ...string) {
		f.Status.Layout = &whatif.Layout{}
		for i, list := range hosts {
			f.Status.Layout.Nodes = append(f.Status.Layout.Nodes, whatif.Node{
				Name: f.Proofs[i].Name, Hypervisor: whatif.ZVM, Hosts: strings.Fields(list),
				Methods: []whatif.Method{{Needs: []whatif.Need{whatif.NeedsHost}}},
			})
		}
	}
	second := func(f *Facts, node int, need whatif.Need, o api.Outcome) {
		s, n := &f.Proofs[node], &f.Status.Layout.Nodes[node]
		s.Proof = &api.Proof{Answers: append([]api.DeviceAnswer{{Method: "second", Outcome: o}}, s.Proof.Answers...)}
		n.Methods = append(n.Methods, whatif.Method{Name: "second", Needs: []whatif.Need{need}})
	}
	const addDisk = `; add a quorum disk at a third site with "haobox quorum disk add".`
	const seenDown = ", if the other members of the SSI cluster see it go down."
	ssi := func(lpars ...string) func(*Facts) {
		return func(f *Facts) {
			on(f, "x y", "x y")
			for i, lpar := range lpars {
				second(f, i, whatif.NeedsSSI, api.OutcomeWorks)
				f.Reports = append(f.Reports,
					api.NodeReport{ID: f.Status.Nodes[i].ID, Node: f.Proofs[i].Name, LPAR: lpar})
			}
		}
	}
	libvirt := func(hosts ...string) func(*Facts) {
		return func(f *Facts) {
			on(f, "", "")
			for i := range f.Proofs {
				f.Status.Layout.Nodes[i].Hypervisor, f.Status.Layout.Nodes[i].Hosts = "libvirt", hosts
			}
		}
	}
	for _, tc := range []struct {
		name   string
		change func(*Facts)
		want   string
	}{
		{"no z/VM", func(*Facts) {}, ""},
		{"one system", func(f *Facts) { on(f, "a", "a") },
			"Does not survive the loss of z/VM a: all nodes run on it."},
		{"two systems", func(f *Facts) { on(f, "a", "b") },
			"Does not survive the loss of z/VM a or b: only that system can prove that its nodes are off" + addDisk},
		{"one of two second methods is proven", func(f *Facts) {
			on(f, "a", "b")
			second(f, 0, whatif.NeedsStorage, api.OutcomeWorks)
			second(f, 1, whatif.NeedsStorage, api.OutcomeUnknown)
		}, "Survives the loss of z/VM a. " +
			"Does not survive the loss of z/VM b: the fence method second of CNODE2 is not proven."},
		{"a watchdog has gone since the proof", func(f *Facts) {
			on(f, "a", "b")
			second(f, 0, whatif.NeedsQuorumDisk, api.OutcomeWorks)
			second(f, 1, whatif.NeedsQuorumDisk, api.OutcomeWorks)
			f.Status.Nodes = append(f.Status.Nodes, api.Node{QDisk: true, Online: true, Votes: 1})
			f.Disk = &api.DiskStatus{Vote: true, Visible: []int{1, 2}, Unfenceable: []int{2}}
		}, "Survives the loss of z/VM a. " +
			"Does not survive the loss of z/VM b: the fence method second of CNODE2 is not proven."},
		{"SSI", ssi("L1", "L2"), "Survives the loss of z/VM L1 or L2" + seenDown},
		{"both were moved to one member", ssi("L1", "L1"),
			"Does not survive the loss of z/VM L1: all nodes run on it."},
		{"one does not say where it is", ssi("L1", ""),
			"Does not survive the loss of z/VM L1 or x,y: CNODE2 does not report which SSI member it is running on."},
		{"a service is tied", func(f *Facts) { ssi("L1", "L2")(f); strands(f, "Y") },
			"Does not survive the loss of z/VM L1: Y. Survives the loss of z/VM L2" + seenDown},
		{"two of three votes", func(f *Facts) {
			on(f, "a", "a")
			second(f, 0, whatif.NeedsStorage, api.OutcomeWorks)
			second(f, 1, whatif.NeedsStorage, api.OutcomeWorks)
			f.Status.Quorum = 2
			f.Status.Nodes = append(f.Status.Nodes, api.Node{Name: "C", Online: true, RGManager: true, Votes: 1})
			f.Nodes = append(f.Nodes, api.FenceNode{Name: "C", State: api.NodeMember})
		}, "Does not survive the loss of z/VM a: the others have only 1 of the 2 votes for quorum" + addDisk},
		{"one libvirt host", libvirt("kvm1"),
			"Does not survive the loss of the libvirt host kvm1: all nodes run on it."},
		{"guests that migrate", libvirt("a", "b"),
			"Does not survive the loss of the libvirt host a,b: any of these hosts may run all nodes."},
		{"locked", func(f *Facts) { on(f, "a", "b"); f.Status.Locked = true }, ""},
	} {
		f := well()
		tc.change(&f)
		if got := strings.Join(Judge(f).SystemLosses(), " "); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

// strands gives the forecast for the loss of CNODE1 a gap.
func strands(f *Facts, why string) {
	f.Schedule = Recorded(map[string]whatif.Forecast{
		"node CNODE1": {Gaps: []whatif.Gap{{Topic: whatif.OfService, Text: why}}}, "node CNODE2": {},
	})
}

func TestDiskCaution(t *testing.T) {
	t.Parallel()
	const keepsLink = "If a node loses its network but keeps its link, the failover "
	for _, tc := range []struct {
		name       string
		disk       api.DiskStatus
		heuristics bool
		quorum     int
		want       string
	}{
		{"routers answer", api.DiskStatus{Routed: []int{1, 2}}, false, 2, ""},
		{"the disk does not decide", api.DiskStatus{LinkOnly: []int{1, 2}}, false, 1, ""},
		{"no router", api.DiskStatus{LinkOnly: []int{1, 2}}, false, 2,
			keepsLink + "needs a heuristic for the quorum disk: qdiskd hears no router on n1 or n2; see qdisk(5)."},
		{"heuristics", api.DiskStatus{LinkOnly: []int{1, 2}}, true, 2,
			keepsLink + "depends on the heuristics of the quorum disk."},
		{"an older release", api.DiskStatus{LinkOnly: []int{1}, Unwatched: []int{2}}, false, 2,
			"If a node loses its network, the failover needs a heuristic for the quorum disk: " +
				"qdiskd reports no link on n2; see qdisk(5)."},
	} {
		c := whatif.Cluster{Layout: whatif.Layout{
			Nodes:  []whatif.Node{{Name: "n1", ID: 1, Votes: 1}, {Name: "n2", ID: 2, Votes: 1}},
			Quorum: tc.quorum, Arbiter: whatif.Arbiter{Disk: true, Votes: 1, Heuristics: tc.heuristics},
		}}
		p := Page{CanLose: []string{"n1", "n2"}, DiskCaution: diskCaution(c, &tc.disk)}
		if got := strings.Join(p.Losses()[1:], "\n"); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}

// TestCluster_MasterOfACut: which side wins a cut is open if the master may lose its router by it.
func TestCluster_MasterOfACut(t *testing.T) {
	t.Parallel()
	for want, routed := range map[string][]int{"n1": {1}, "": {1, 2}} {
		f := Facts{
			Status: &api.Status{Nodes: []api.Node{{Name: "n1", ID: 1}, {Name: "n2", ID: 2}}},
			Disk:   &api.DiskStatus{Master: 1, Routed: routed},
		}
		if got := f.Cluster().Master; got != want {
			t.Errorf("with routers on %v, the master is %q", routed, got)
		}
	}
}
