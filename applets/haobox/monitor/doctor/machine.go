// This file checks the kernel's modules, the fence devices, the agents, the quorum disk and SELinux.
// Each check function adds its findings to the report. It returns the text of the "ok" line, which is shown only if it
// has added none.

package doctor

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
)

// resourceSet returns the services of cluster.conf, or an empty set without one. It is read-only.
func (f *Facts) resourceSet() *resource.Set {
	if f.resources != nil {
		return f.resources
	}
	if f.Conf == nil {
		return &resource.Set{}
	}
	rules := f.Rules
	if rules == nil {
		rules = resource.Builtin()
	}
	return f.Conf.Set(rules.Clone())
}

// fenceAgents returns the names of the agents of the fence devices.
func (f *Facts) fenceAgents() (names []string) {
	if f.Conf == nil {
		return nil
	}
	for _, d := range f.Conf.FenceDevices {
		names = append(names, path.Base(d.Agent))
	}
	return names
}

// checkKernel checks the modules that cluster.conf needs. The kernel loads them itself
// when they are used.
func checkKernel(f *Facts, r *finding.List) string {
	needed := []string{}
	need := func(module, why string) {
		if slices.Contains(needed, module) {
			return
		}
		needed = append(needed, module)
		if f.Loaded[module] || f.Installed[module] {
			return
		}
		if f.Installed == nil {
			r.Add(finding.Unknown,
				fmt.Sprintf("cannot tell whether this kernel has %s, which %s needs: "+
					"there is no list of its modules in /lib/modules", module, why), "")
		} else {
			r.Add(finding.Bad, fmt.Sprintf("this kernel has no %s, which %s needs", module, why),
				"install this kernel's extra modules (kernel-modules-extra, linux-modules-extra), "+
					"or boot the kernel that is installed")
		}
	}
	for _, agent := range f.fenceAgents() {
		if module := config.FenceAgentNamed(agent).Module; module != "" {
			need(module, "the fence agent "+agent)
		}
	}
	if f.Conf != nil && f.Conf.Doc.Root.Child("clvmd") != nil {
		need("dlm", "clvmd")
	}
	for _, res := range f.resourceSet().Resources {
		traits, user := res.Traits(), res.Rule.Type+":"+res.Name()
		if traits.Module != "" {
			need(traits.Module, user)
		}
		if !traits.FileSystem || !traits.SharedDisk {
			continue
		}
		switch fs := res.Value("fstype"); fs {
		case "ext2", "ext3", "ext4": // The module ext4 mounts all three.
			need("ext4", user)
		case "xfs", "btrfs", "gfs2", "ocfs2":
			need(fs, user)
		}
	}
	if len(needed) == 0 {
		return ""
	}
	return "has " + list(needed) + ", which cluster.conf needs"
}

// remedies are what to do about the failures of fence agents. The first that fits counts.
var remedies = []struct {
	cause fence.Cause
	fix   string
}{
	{fence.CauseBadPassword, api.PasswordRemedy},
	{fence.CausePasswordExpired,
		"give the z/VM user a new password that does not expire (NOINTERVAL in RACF), then " + api.PasswordRemedy},
	{fence.CauseLogonRefused, api.PasswordRemedy},
	{fence.CauseSecurityManagerDenies,
		"have the administrator of RACF (or another security manager) permit the user of the fence device to call " +
			"SMAPI for this guest"},
	{fence.CauseSecurityManagerFailed, "look at the console of RACF (or another security manager) on z/VM"},
	{fence.CauseNotInAuthList,
		"add the user of the fence device to VSMWORK1 AUTHLIST on z/VM: fence_zvmip(8), AUTHORISATION"},
	{fence.CauseNoTLS, `give the fence device the TLS port of z/VM as ipport, or disable_ssl="1"`},
	{fence.CauseSystemsUndeclared,
		`give the fence device all_systems="1" if it names every z/VM system that can run the guest`},
	{fence.CauseNoGuest, correctPort + ": it is the name of the guest"},
	{fence.CauseExpired, api.ExpiredRemedy("DEVICE")},
	{fence.CauseUntrusted | fence.CauseCertificate, api.TrustRemedy("DEVICE")},
	{fence.CauseConnectionRefused,
		"start SMAPI on z/VM (XAUTOLOG VSMGUARD), or correct ipaddr and ipport of the fence device"},
	{fence.CauseTimeout,
		"look at the SMAPI servers on z/VM (VSMREQIN, VSMREQIU, VSMWORK1); XAUTOLOG VSMGUARD starts them"},
	{fence.CauseNoSuchFile, "install the fence agent"},
}

// correctPort is the remedy for a fence device that controls another machine than its node.
const correctPort = "correct the port of this node's fence device in cluster.conf"

// remedyFor returns what to do about a method that has failed, and the cause. The cause is "" if it is not known.
func remedyFor(m ondemand.MethodResult) (fix, cause string) {
	for _, known := range remedies {
		if m.Cause().Has(known.cause) {
			return known.fix, fmt.Sprint(known.cause)
		}
	}
	if m.SaidOff() {
		return correctPort, api.CodeStatusOff.String()
	}
	return "try it by hand: fence_check -f -e shows the agent's arguments", ""
}

// methodFault is a fence method that has failed for one node, or for several nodes in the same way.
type methodFault struct {
	nodes    []string
	method   int
	why, fix string
	// key is equal for faults that have the same reason, although the texts in why name different nodes.
	key string
}

// methodFaultOf describes the failure of a method for one node.
func (f *Facts) methodFaultOf(m ondemand.MethodResult) methodFault {
	why, _ := api.Diagnose("", m.Reason()) // The remedy comes from remedyFor.
	plugs := f.plugs(m.Node)
	for _, name := range plugs {
		why = strings.TrimPrefix(why, "status of "+name+": ")
	}
	anonymous := why
	for _, name := range plugs {
		anonymous = strings.ReplaceAll(anonymous, name, "*")
	}
	fix, cause := remedyFor(m)
	return methodFault{
		nodes: []string{m.Node}, method: m.Method, why: cmp.Or(why, "the agent gave no reason"), fix: fix,
		key: cmp.Or(cause, anonymous),
	}
}

// methodFaults returns the methods that have failed. Nodes with the same devices and the same reason share an entry.
func (f *Facts) methodFaults() (faults []methodFault) {
	for _, m := range f.Fencing {
		if !m.Failed {
			continue
		}
		x := f.methodFaultOf(m)
		i := slices.IndexFunc(faults, func(o methodFault) bool {
			sameReason := o.method == x.method && o.key == x.key
			return sameReason && slices.Equal(f.devices(o.nodes[0]), f.devices(m.Node))
		})
		if i < 0 {
			faults = append(faults, x)
		} else {
			faults[i].nodes = append(faults[i].nodes, m.Node)
		}
	}
	return faults
}

// checkFencing judges the answers of the fence methods.
func checkFencing(f *Facts, r *finding.List) string {
	if f.Conf == nil {
		return ""
	}
	for _, x := range f.methodFaults() {
		r.Add(finding.Bad, fmt.Sprintf("%s cannot be fenced by method %d: %s", list(x.nodes), x.method, x.why),
			x.fix)
	}
	tested, skipped := len(f.Fencing), 0
	for _, m := range f.Fencing {
		if m.Skipped {
			skipped++
		}
	}
	methods := 0
	for _, n := range f.Conf.Nodes {
		methods += len(n.Methods)
	}
	if tested < methods {
		why := cmp.Or(f.FencingStopped, "fence_check ended early")
		r.Add(finding.Unknown,
			fmt.Sprintf("%d of %s for fencing could not be tested: %s",
				methods-tested, phrase.Count(methods, "method"), why), "haobox fence check")
	}
	if methods == 0 {
		return "" // The check "config" reports that.
	}
	return fmt.Sprintf(`%s answered; for a full test, "haobox node fence NODE" switches a node off`,
		phrase.Count(tested-skipped, "method"))
}

// devices returns the names of a node's fence devices.
func (f *Facts) devices(node string) (out []string) {
	for _, d := range f.Conf.Node(node).Devices() {
		out = append(out, d.Name)
	}
	return out
}

// plugs returns the names by which the messages of fence agents may call a node: those at its devices, and its own.
func (f *Facts) plugs(node string) []string {
	out := []string{}
	for _, d := range f.Conf.Node(node).Devices() {
		if plug := f.Conf.FenceOptions(d).Plug(); plug != "" {
			out = append(out, strings.ToUpper(plug))
		}
	}
	return append(out, strings.ToUpper(node))
}

// Need is a file without which a resource cannot start.
type Need struct {
	Resource *resource.Resource
	File     string
	// Fix says what to do where it is missing.
	Fix string
}

// Needs returns the agents and scripts that services need on every node.
func Needs(set *resource.Set) (out []Need) {
	for _, res := range set.Resources {
		file, fix := "", "install it on every node that may run the service"
		switch res.Rule.Type {
		case "ocf":
			if a, ok := resource.ParseOCFAgent(res.Value("agent")); ok {
				file, fix = a.File(), "install the package that provides it (resource-agents)"
			}
		case "script":
			file = res.Value("file")
			if !strings.HasPrefix(file, "/") {
				continue
			}
		default:
			// Only a type whose agent is not part of haobox has a Replacement, which says what to use instead.
			if advice := res.Traits().Replacement; advice != "" {
				file, fix = path.Join(resource.AgentDir, res.Rule.Agent), advice
			}
		}
		if file != "" {
			out = append(out, Need{res, file, fix})
		}
	}
	return out
}

// wantedFiles returns the files whose existence Facts.Files must tell.
func (f *Facts) wantedFiles() (out []string) {
	for _, n := range Needs(f.resourceSet()) {
		out = append(out, n.File)
	}
	for _, h := range f.supportFiles() {
		out = append(out, h.file)
	}
	return out
}

// dlmControld is the daemon of the lock manager.
const dlmControld = "/usr/sbin/dlm_controld"

// supportFile is a file that alerts or shared storage need, and what to say without it.
type supportFile struct {
	file      string
	verdict   finding.Level
	text, fix string
}

// supportFiles returns the files that the alerts, the secrets and the shared storage of cluster.conf need. The texts
// for alerts and secrets are those of package selfcheck, which returns exactly one problem for one missing item.
func (f *Facts) supportFiles() (out []supportFile) {
	if f.Conf == nil {
		return nil
	}
	for _, a := range f.Conf.Alerts() {
		if file := selfcheck.AlertFile(a); file != "" {
			x := selfcheck.AlertsMissing(here, []config.Alert{a})[0]
			out = append(out, supportFile{file, finding.Warning, x.Text, x.Remedy})
		}
	}
	for _, name := range f.Conf.NamedSecrets() {
		x := selfcheck.SecretsMissing(here, []string{name})[0]
		out = append(out, supportFile{secrets.Dir + "/" + name, finding.Bad, x.Text, x.Remedy})
	}
	gfs2 := slices.ContainsFunc(f.resourceSet().Resources, func(r *resource.Resource) bool {
		return r.Value("fstype") == "gfs2" && !strings.Contains(r.Value("options"), "lock_nolock")
	})
	clvmd := f.Conf.Doc.Root.Child("clvmd") != nil
	if gfs2 || clvmd {
		out = append(out,
			supportFile{dlmControld, finding.Bad, "shared storage needs dlm_controld, which is not installed",
				"install the package dlm (SUSE: libdlm, Debian: dlm-controld)"})
	}
	unit := func(name string) supportFile {
		return supportFile{"/etc/systemd/system/haobox-cluster.target.wants/" + name + ".service", finding.Warning,
			name + " is not enabled: shared storage does not start and stop with the cluster",
			"systemctl enable " + name}
	}
	if gfs2 {
		out = append(out, unit("haobox-gfs2"))
	}
	if clvmd {
		out = append(out, unit("haobox-clvmd"))
	}
	return out
}

// checkAgents checks the programs for fence devices and resources.
func checkAgents(f *Facts, r *finding.List) string {
	if f.Conf == nil {
		return ""
	}
	for _, d := range f.Conf.FenceDevices {
		if why := f.Agents[d.Agent]; why != "" {
			r.Add(finding.Bad, fmt.Sprintf("fence device %s cannot work: there is no agent %s (%s)", d.Name,
				d.Agent, why),
				"install the package that provides it (fence-agents)")
		}
	}
	for _, n := range Needs(f.resourceSet()) {
		if !f.Files[n.File] {
			r.Add(finding.Bad,
				fmt.Sprintf("%s:%s cannot start on this node: there is no %s",
					n.Resource.Rule.Type, n.Resource.Name(), n.File), n.Fix)
		}
	}
	for _, h := range f.supportFiles() {
		if !f.Files[h.file] {
			r.Add(h.verdict, h.text, h.fix)
		}
	}
	return strings.Join(append([]string{"all are installed"}, f.OptInHints...), "; ")
}

// checkQuorumDisk checks the disk of quorumd.
func checkQuorumDisk(f *Facts, r *finding.List) string {
	if f.Conf == nil || f.Conf.Quorumd == nil {
		return ""
	}
	q := f.Conf.Quorumd
	what := "with the label " + q.Label
	if q.Label == "" {
		what = q.Device
	}
	if len(f.Disks) == 0 {
		fix := "connect it to this machine; mkqdisk -L lists what is here"
		if f.Arch == "s390x" {
			fix = "link the minidisk to this guest, bring it online (chzdev -e dasd 0.0.0200), " +
				"then mkqdisk -L lists it"
		}
		// The colon is dropped if no DiskFault follows it.
		text := strings.TrimSuffix("there is no quorum disk "+what+" on this machine: "+f.DiskFault, ": ")
		r.Add(finding.Bad, text,
			fix+"; if the disk is new, label it on one node: mkqdisk -c DEVICE -l LABEL")
		return ""
	}
	if len(f.Disks) > 1 {
		var all []string
		for _, d := range f.Disks {
			all = append(all, d.Path)
		}
		r.Add(finding.Bad, fmt.Sprintf("%s are all quorum disks %s: nodes may use different ones", list(all),
			what),
			"give the wrong one another label with mkqdisk")
	}
	for _, d := range f.Disks {
		if d.Bus != "" && !d.AtBoot { // Only a disk with a bus ID of IBM Z has to be brought online.
			r.AddSafe(finding.Warning,
				fmt.Sprintf("the quorum disk %s (%s) is online now, but not after the next boot", d.Path, d.Bus),
				"chzdev --enable --persistent "+d.Type+" "+d.Bus)
		}
	}
	// If cluster.conf names the disk by this very path, the path is not repeated.
	return strings.TrimSuffix(f.Disks[0].Path+" "+what, " "+f.Disks[0].Path)
}

// checkDiskLinks checks the other guests' links to the quorum disk.
func checkDiskLinks(f *Facts, r *finding.List) string {
	switch {
	case f.Unlinked == nil: // z/VM was not asked. An empty list means that all guests have the link.
		return ""
	case len(f.Unlinked) > 0:
		r.Add(finding.Bad,
			fmt.Sprintf("the %s %s %s no link to the quorum disk",
				verb(f.Unlinked, "guest", "guests"), list(f.Unlinked), verb(f.Unlinked, "has", "have")),
			"add a LINK statement with mode MW to "+verb(f.Unlinked, "its directory entry", "their directory entries"))
	}
	return "all guests of the cluster have the quorum disk"
}

// checkSELinux checks the label of the program: systemd cannot start one that was moved
// here from a home folder. It also checks that dlm_controld may ask fenced.
func checkSELinux(f *Facts, r *finding.List) string {
	if f.SELinux == "" {
		return ""
	}
	verdict := finding.Warning
	if f.SELinux == "enforcing" {
		verdict = finding.Bad
	}
	if f.ConfinedDLM {
		r.Add(verdict,
			"SELinux prevents dlm_controld from asking fenced: GFS2 and lvmlockd stay blocked after a node fails",
			"install the package haobox-selinux")
	}
	parts := strings.Split(f.Label, ":") // A label is USER:ROLE:TYPE:LEVEL.
	wrongType := len(parts) > 2 && parts[2] != "bin_t" && !strings.HasSuffix(parts[2], "_exec_t")
	if wrongType {
		r.AddSafe(verdict,
			fmt.Sprintf("SELinux prevents systemd from starting %s: it has the type %s", f.Program, parts[2]),
			"restorecon -F -v "+shell.Word(f.Program))
	}
	return f.SELinux
}

// resourcesOf lists the resources of cluster.conf that have a type.
func (f *Facts) resourcesOf(typ string) (out []*resource.Resource) {
	for _, res := range f.resourceSet().Resources {
		if res.Rule.Type == typ {
			out = append(out, res)
		}
	}
	return out
}
