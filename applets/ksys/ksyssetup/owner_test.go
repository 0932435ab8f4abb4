package ksyssetup

import (
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/applets/ksys/phasim"
	"github.com/haobox/haobox/platform"
)

// The PVIDs of hdisk4 and hdisk5 in the paper and in phasim.
const (
	pvid4 = "00f8309c0695ccf0"
	pvid5 = "00f8309c0695cd39"
)

func (r *rig) inject(node, what, value string) {
	r.w.Inject(phasim.Injection{Node: node, What: what, Value: value})
}

// expect checks the exit status of the last run, and that it said something.
func (r *rig) expect(code, want int, text string) {
	r.t.Helper()
	if code != want || !strings.Contains(r.errs.String(), text) {
		r.t.Fatalf("exit status %d, want %d and %q\n%s", code, want, text, r.errs.String())
	}
}

// ran checks that the last run had a command that begins so.
func (r *rig) ran(command string) {
	r.t.Helper()
	if !slices.ContainsFunc(r.changes, func(c string) bool { return strings.HasPrefix(c, command) }) {
		r.t.Errorf("no %q in\n%s", command, strings.Join(r.changes, "\n"))
	}
}

func addGroup(r *rig) {
	r.w.Objects = append(r.w.Objects, phasim.Object{Class: "resource_group", Name: "erp_rg"})
}

func standAlone(r *rig) {
	r.w.Peer = phasim.Peer{Name: "alone", Online: true}
	r.w.Ksys = phasim.KsysConfig{"host_group": {"HG1": {}}}
}

// What is not ours, or not known to be ours, is never changed.
func TestNotOurs(t *testing.T) {
	t.Parallel()
	create := func(r *rig) int { return r.create(r.ha()) }
	remove := func(r *rig) int {
		o := r.ha()
		o.ClusterName = "ksys810_cluster"
		return r.remove(o)
	}
	fixType := func(r *rig) int { return r.run(func(h *Host) int { return h.FixType(r.t.Context(), r.ha()) }) }
	defined := func(change func(r *rig)) func(*rig) { return func(r *rig) { r.w.Define(); change(r) } }
	fails := func(what string) func(*rig) { return defined(func(r *rig) { r.inject(r.node, "clmgr fail", what) }) }
	two := func(change func(r *rig)) func(*rig) {
		return func(r *rig) { r.w.Nodes = r.w.Nodes[:2]; change(r) }
	}
	ends := func(command string, end platform.Result) func(*rig) {
		return two(defined(func(r *rig) { r.ends = map[string]platform.Result{command: end} }))
	}
	for _, tc := range []struct {
		name    string
		prepare func(r *rig)
		run     func(r *rig) int
		code    int
		want    string
	}{
		{"a cluster with one more node", defined(func(*rig) {}), create, ExitExisting,
			"its nodes are ksys810,ksys811,ksys812,"},
		{"a node of the wanted name on another host", defined(func(r *rig) {
			r.w.Cluster.Nodes, r.w.Node("ksys812").Label = []string{"ksys810", "ksys812"}, "ksys811"
		}), create, ExitExisting, "its nodes are ksys810,ksys812,"},
		{"the same nodes with another group", two(defined(addGroup)), create, ExitExisting,
			"other resource groups (erp_rg), so it was not changed; to add KSYS to it, " +
				"give --cluster-name ksys810_cluster"},
		{"a group that only clRGinfo knows", two(defined(func(r *rig) { r.w.Groups[0].Name = "erp_rg" })), create,
			ExitExisting, "(erp_rg)"},
		{"unknown nodes", two(fails("query node")), create, ExitUndecided, "cannot determine the nodes"},
		{"unknown groups", two(fails("query resource_group")), create, ExitUndecided, "the resource groups"},
		{"unknown domains", func(r *rig) { r.inject(r.node, "cmd", "lsrpdomain timeout") }, create, ExitUndecided,
			"the peer domains"},
		{"a KSYS without PowerHA", standAlone, create, ExitExisting, "peer domain alone"},
		{"remove, a KSYS without PowerHA", standAlone, remove, ExitOK, ""},
		{"remove, a cluster beside such a KSYS", defined(standAlone), remove, ExitExisting, "peer domain alone"},
		{"remove, another group", defined(addGroup), remove, ExitExisting, "(erp_rg)"},
		{"remove, unknown groups", fails("query resource_group"), remove, ExitUndecided, "the resource groups"},
		{"fix-type, a KSYS without PowerHA", standAlone, fixType, ExitExisting, "this KSYS was not changed"},
		{"fix-type, unknown groups", fails("query resource_group"), fixType, ExitUndecided, "the resource groups"},
		{"fix-type, a query of the cluster that fails at its end",
			ends("clmgr query cluster", platform.Result{ExitCode: 1}), fixType, ExitUndecided, "whether a cluster"},
		{"fix-type, no PowerHA", func(r *rig) { r.missing = []string{"clmgr"} }, fixType, ExitNoPowerHA,
			"clmgr was not found"},
		{"fix-type, a cluster without groups", defined(func(r *rig) {
			r.w.Objects, r.w.Groups = nil, nil
			r.ends = map[string]platform.Result{"clmgr query resource_group": {ExitCode: notFound}}
		}), fixType, ExitExisting, "no PHA cluster has"},
		{"a query of the groups that ends too late",
			ends("clmgr query resource_group", platform.Result{ExitCode: notFound, TimedOut: true}), create,
			ExitUndecided, "the resource groups"},
		{"another group that both commands know", two(defined(func(r *rig) {
			addGroup(r)
			r.w.Objects = append(r.w.Objects, phasim.Object{Class: "resource_group", Name: "web_rg"})
			r.w.Groups[0].Name = "erp_rg"
		})), create, ExitExisting, "(erp_rg, web_rg)"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "ha", "ksys810", "ksys811", "ksys812")
			tc.prepare(r)
			r.expect(tc.run(r), tc.code, tc.want)
			if len(r.changes) > 0 || len(r.saves) > 0 {
				t.Errorf("something was changed: %q %q", r.changes, r.saves)
			}
		})
	}
}

// A cluster with other groups gets KSYS if the administrator names it.
func TestCreate_NamedCluster(t *testing.T) {
	t.Parallel()
	r := newRig(t, "ha", "ksys810", "ksys811")
	r.w.Define()
	r.w.Objects, r.w.Groups = nil, nil
	addGroup(r)
	o := r.ha()
	o.ClusterName = "ksys810_cluster"
	r.expect(r.create(o), ExitOK, "ksysRG is online on ksys810")
}

func TestCreate_NodeNames(t *testing.T) {
	t.Parallel()
	r := newRig(t, "dr", "ksys803p", "ksys804p")
	r.w.Nodes[0].Label, r.w.Nodes[1].Label = "one", "two"
	o := r.dr()
	o.Site2.Nodes = []string{"ksys804p." + phasim.DefaultSuffix}
	r.expect(r.create(o), ExitOK, "ksysRG is online on one")
	r.ran("clmgr add site site2 NODES=two ")
	r.ran("clmgr add resource_group ksysRG NODES=one SECONDARYNODES=two ")
	o.Existing = "update"
	r.expect(r.create(o), ExitOK, "")
	if len(r.changes) > 0 {
		t.Errorf("the second run changed something: %q", r.changes)
	}
}

func TestCreate_Disks(t *testing.T) {
	t.Parallel()
	const far = "00c0ffee00000004"
	for _, tc := range []struct {
		name   string
		change func(r *rig, o *Options, second *phasim.Node)
		code   int
		// want is the start of a command, or with a failure a part of the message.
		want string
	}{
		{"another name on the second node", func(_ *rig, _ *Options, n *phasim.Node) {
			n.Disks[5].Name = "hdisk7"
			n.Disks = append(n.Disks, phasim.Disk{Name: "hdisk5", PVID: far, VG: "datavg"})
		}, ExitOK, "clmgr add cluster ksys803p_cluster TYPE=NSC NODES=ksys803p,ksys804p REPOSITORIES=" + pvid5},
		{"a PVID as the name", func(_ *rig, o *Options, _ *phasim.Node) { o.Disk = pvid4 }, ExitOK,
			"clmgr add cluster ksys803p_cluster TYPE=NSC NODES=ksys803p,ksys804p REPOSITORIES=" + pvid4},
		{"the same name, but not shared", func(_ *rig, _ *Options, n *phasim.Node) { n.Disks[5].PVID = far },
			ExitInvalid, "ksys804p has no disk " + pvid5},
		{"no PVID", func(r *rig, _ *Options, _ *phasim.Node) { r.w.Nodes[0].Disks[5].PVID = "none" }, ExitInvalid,
			"chdev -l hdisk5 -a pv=yes"},
		{"another cluster's repository", func(_ *rig, _ *Options, n *phasim.Node) { n.Disks[5].VG = repositoryGroup },
			ExitExisting, "the repository of another cluster"},
		{"each site has an hdisk4", func(r *rig, o *Options, n *phasim.Node) { *o, n.Disks[4].PVID = r.dr(), far },
			ExitOK, "clmgr add site site2 NODES=ksys804p REPOSITORIES=" + far},
		{"the same after a failed run", func(r *rig, o *Options, n *phasim.Node) {
			*o, n.Disks[4].PVID = r.dr(), far
			r.inject(r.node, "clmgr fail", "add site")
			r.expect(r.create(*o), ExitStep, "add site")
			r.w.Faults = nil
		}, ExitOK, "clmgr add site site2 NODES=ksys804p REPOSITORIES=" + far},
		{"a list of disks that is cut off", func(r *rig, _ *Options, _ *phasim.Node) {
			r.ends = map[string]platform.Result{"cl_rsh ksys804p lspv": {TimedOut: true}}
		}, ExitInvalid, "disks of ksys804p cannot be listed"},
		{"the second site is missing, and the first has its repository", func(r *rig, o *Options, _ *phasim.Node) {
			*o = r.dr()
			r.expect(r.create(*o), ExitOK, "")
			r.w.Objects = slices.DeleteFunc(r.w.Objects, func(x phasim.Object) bool { return x.Name == "site2" })
			o.Existing, r.w.Nodes[0].Disks[4].VG = "update", repositoryGroup
		}, ExitOK, "clmgr add site site2 "},
		{"the second site cannot be asked", func(r *rig, o *Options, _ *phasim.Node) {
			*o = r.dr()
			o.HaveRemote = false
		}, ExitInvalid, "which disk hdisk4 is on ksys804p; give its PVID"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "ha", "ksys803p", "ksys804p")
			o := r.ha()
			o.Nodes = []string{"ksys803p", "ksys804p"}
			tc.change(r, &o, r.w.Nodes[1])
			if tc.code == ExitOK {
				r.expect(r.create(o), ExitOK, "")
				r.ran(tc.want)
				return
			}
			r.expect(r.create(o), tc.code, tc.want)
			if r.w.Cluster != nil {
				t.Error("a cluster was made")
			}
		})
	}
}

// The package has phaksyssetup beside the scripts, and they are the package's to remove.
func TestRemoval_KeepsThePackage(t *testing.T) {
	t.Parallel()
	r := newRig(t, "ha", "ksys810", "ksys811")
	if err := r.files.Write(r.node, scriptPath("phaksyssetup"), WrapperText("phaksyssetup")); err != nil {
		t.Fatal(err)
	}
	o := r.ha()
	o.ClusterName = "ksys810_cluster"
	r.expect(r.create(o), ExitOK, ksys.ResourceGroup)
	r.expect(r.remove(o), ExitOK, "")
	if _, err := r.files.Read(r.node, scriptPath("startksys")); err != nil {
		t.Error(err)
	}
}

func TestIsPVID(t *testing.T) {
	t.Parallel()
	for disk, want := range map[string]bool{pvid4: true, "00f8309c": false, "hdiskpower123456": false} {
		if isPVID(disk) != want {
			t.Errorf("%s: want %t", disk, want)
		}
	}
}

// Nodes that share a repository need one look at it.
func TestCreate_DryRunLooksUpADiskOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t, "ha", "ksys810", "ksys811")
	o := r.ha()
	o.DryRun, o.HaveLspv, o.HaveRemote = true, false, false
	r.expect(r.create(o), ExitOK, "")
	if strings.Count(r.out.String(), "look up the PVID") != 1 {
		t.Error(r.out.String())
	}
}
