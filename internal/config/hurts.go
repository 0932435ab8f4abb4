package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// yes reads a flag as the agents do.
func yes(v string) bool {
	return slices.Contains([]string{"1", "yes", "on", "true", "enabled"}, strings.ToLower(v))
}

// hurt is a set-up that is valid and known to hurt people.
type hurt struct {
	name string
	// source says where it is described.
	source string
	// find calls say for each place that has it.
	find func(h *hurtView, say sayFunc)
}

// hurtView is what the rules look at.
type hurtView struct {
	*Config
	set *resource.Set
	opt Options
}

var (
	pingCommand = regexp.MustCompile(`(^|[\s/;&|(])ping6?\s`)
	pingLimit   = regexp.MustCompile(`\s-[a-zA-Z]*[wW]\s*\d`)
	// unstableName matches the names that the kernel reassigns at each boot.
	unstableName = regexp.MustCompile(`^/dev/(sd[a-z]+|vd[a-z]+|dasd[a-z]+|nvme\d+n\d+)(p?\d+)?$`)
)

const (
	rhAdmin    = "Red Hat Enterprise Linux 6, Cluster Administration"
	rhOverview = "Red Hat Enterprise Linux 6, High Availability Add-On Overview, 3.6"
	rhBehavior = rhAdmin + ", HA Resource Behavior"
)

// hurts are all of them. The tests have an example for each.
var hurts = []hurt{
	{"kdump-late", "fence_kdump(8)", (*hurtView).kdumpLate},
	{"kdump-alone", "fence_kdump(8)", (*hurtView).kdumpAlone},
	{"no-unfence", "fence_node(8); " + rhAdmin + ", 7.3", (*hurtView).noUnfence},
	{"fabric-with-qdisk", rhAdmin + ", 3.9", (*hurtView).fabricWithQdisk},
	{"shared-power", "Pacemaker Explained, Fence Devices", (*hurtView).sharedPower},
	{"ipmi-cycle", "https://access.redhat.com/solutions/1990513", (*hurtView).ipmiCycle},
	{"fence-manual", "fence_ack_manual(8)", (*hurtView).fenceManual},
	{"fence-nothing", "fenced(8)", (*hurtView).fenceNothing},
	{"fence-action", "fenced(8)", (*hurtView).wrongAction},
	{"zvm-guest", "fence_zvmip(8)", (*hurtView).zvmGuest},
	{"fence-self", "fenced(8)", (*hurtView).fenceSelf},
	{"race-of-two", "fenced(8)", (*hurtView).raceOfTwo},
	{"fail-delay", "fenced(8)", (*hurtView).failDelay},
	{"heuristic-ping", "ping(8)", (*hurtView).heuristicPing},
	{"heuristic-missing", "https://bugzilla.redhat.com/show_bug.cgi?id=1095418", (*hurtView).heuristicMissing},
	{"heuristic-slow", "qdisk(5)", (*hurtView).heuristicSlow},
	{"qdisk-votes", rhAdmin + ", 3.9", (*hurtView).qdiskVotes},
	{"unstable-device", "udev(7)", (*hurtView).unstableDevice},
	{"consensus", "corosync.conf(5)", (*hurtView).consensusShort},
	{"token-short", "corosync.conf(5)", (*hurtView).tokenShort},
	{"server-before-address", rhBehavior, (*hurtView).serverBeforeAddress},
	{"no-force-unmount", rhOverview, (*hurtView).noForceUnmount},
	{"volume-unmanaged", "https://access.redhat.com/articles/3071171", (*hurtView).volumeUnmanaged},
	{"cluster-file-system-as-fs", "gfs2(5)", (*hurtView).clusterFileSystemAsFs},
	{"mountpoint-twice", "mount(8)", (*hurtView).mountpointTwice},
	{"mountpoint-inside", rhBehavior, (*hurtView).mountpointInside},
	{"script-on-service-disk", rhOverview, (*hurtView).scriptOnServiceDisk},
	{"nfsserver-twice", "nfsd(8)", (*hurtView).nfsserverTwice},
	{"nfsserver-and-nfsexport", "nfsserver.sh(8)", (*hurtView).nfsserverAndExport},
	{"address-before-export", "nfsserver.sh(8)", (*hurtView).addressBeforeExport},
	{"node-address-as-service", "ip(8)", (*hurtView).nodeAddressAsService},
	{"no-way-out", "rgmanager(8)", (*hurtView).noWayOut},
	{"non-critical-shared", "https://bugzilla.redhat.com/show_bug.cgi?id=1128877", (*hurtView).nonCriticalShared},
	{"exclusive-crowd", "rgmanager(8)", (*hurtView).exclusiveCrowd},
	{"manager-off", "rgmanager(8)", (*hurtView).managerOff},
	{"name-unknown", "cman(5)", (*hurtView).nameUnknown},
	{"no-agent", "rgmanager(8)", (*hurtView).noAgent},
}

type sayFunc = func(e *xmldoc.Element, attr, format string, args ...any)

// servers are the types that listen on the addresses of their service.
var servers = []string{"apache", "mysql", "postgres-8", "named", "samba", "smb", "openldap", "tomcat-5", "tomcat-6",
	"oracledb", "oralistener", "script", "systemd"}

// Instead says what to use for a resource type whose agent is not part of haobox,
// "" for the others.
func Instead(typ string) string {
	switch typ {
	case "oracledb", "orainstance", "oradg":
		return "use script with the start script of the database, or ocf with ocf:heartbeat:oracle"
	case "oralistener":
		return "use script with the start script of the listener, or ocf with ocf:heartbeat:oralsnr"
	case "db2":
		return "use ocf with ocf:heartbeat:db2"
	case "condor":
		return "use systemd with condor.service"
	case "SAPInstance":
		return "use ocf with ocf:heartbeat:SAPInstance"
	case "SAPDatabase":
		return "use ocf with ocf:heartbeat:SAPDatabase"
	case "ASEHAagent":
		return "use script with the start script of the database"
	case "drbd":
		return "use ocf with ocf:linbit:drbd"
	case "openldap":
		return "use systemd with slapd.service"
	case "tomcat-5", "tomcat-6":
		return "use systemd with the unit of Tomcat"
	case "smb":
		return "use samba"
	case "bind-mount":
		return "use systemd with a mount unit that has Options=bind"
	}
	return ""
}

// knownToHurt looks for all of hurts.
func (v *validator) knownToHurt(c *Config, set *resource.Set) {
	h := &hurtView{Config: c, set: set, opt: v.opt}
	for _, x := range hurts {
		x.find(h, func(e *xmldoc.Element, attr, format string, args ...any) {
			if e == nil {
				e = c.Doc.Root
			}
			v.warn(e, attr, "%s [%s: %s]", fmt.Sprintf(format, args...), x.name, x.source)
			v.issues[len(v.issues)-1].Rule = x.name
		})
	}
}

// agent is the name of a device's fence agent.
func (h *hurtView) agent(d Device) string {
	if fd := h.FenceDevice(d.Name); fd != nil {
		return path.Base(fd.Agent)
	}
	return ""
}

// arg returns the value that a device's agent sees for the first of names that has one.
func (h *hurtView) arg(d Device, names ...string) (value string) {
	if fd := h.FenceDevice(d.Name); fd != nil {
		for _, name := range names {
			value = cmp.Or(value, last(slices.Concat(d.Args, fd.Args), name))
		}
	}
	return value
}

// last returns the last value of an argument, which is the one that agents use.
func last(args []Arg, name string) (value string) {
	for _, a := range args {
		if a.Name == name {
			value = strings.ToLower(strings.TrimSpace(a.Value))
		}
	}
	return value
}

// onlyAgents calls say for each node that has no other fence agents.
func (h *hurtView) onlyAgents(say sayFunc, text string, agents ...string) {
	for _, n := range h.Nodes {
		only := len(n.Methods) > 0
		for _, m := range n.Methods {
			for _, d := range m.Devices {
				only = only && slices.Contains(agents, h.agent(d))
			}
		}
		if only && len(n.Methods[0].Devices) > 0 {
			say(n.Methods[0].Elem, "", "%s", text)
		}
	}
}

// resourcesOf returns the resources of these types.
func resourcesOf(set *resource.Set, types ...string) (out []*resource.Resource) {
	for _, r := range set.Resources {
		if slices.Contains(types, r.Rule.Type) {
			out = append(out, r)
		}
	}
	return out
}

// volumeGroup is the group of a logical volume by the name of its device.
func volumeGroup(device string) (string, bool) {
	if m, ok := strings.CutPrefix(device, "/dev/mapper/"); ok {
		// A hyphen in a name is written twice there.
		parts := strings.Split(strings.ReplaceAll(m, "--", "\x00"), "-")
		return strings.ReplaceAll(parts[0], "\x00", "-"), len(parts) == 2 && !strings.HasPrefix(m, "mpath")
	}
	parts := strings.Split(strings.TrimPrefix(device, "/dev/"), "/")
	return parts[0], strings.HasPrefix(device, "/dev/") && len(parts) == 2 && parts[0] != "disk" && parts[0] != "loop"
}

// startOrder is n and all below it as rgmanager starts them: the types that the
// parent's rule orders, then the others as they stand in the file.
func startOrder(n *resource.Node) []*resource.Node {
	out := []*resource.Node{n}
	level := func(c *resource.Node) int {
		for _, r := range n.Resource.Rule.Children {
			if strings.EqualFold(r.Type, c.Resource.Rule.Type) && r.Start > 0 {
				return r.Start
			}
		}
		return resource.MaxLevel + 1
	}
	children := slices.Clone(n.Children)
	slices.SortStableFunc(children, func(a, b *resource.Node) int { return level(a) - level(b) })
	for _, c := range children {
		out = append(out, startOrder(c)...)
	}
	return out
}

// fenceUses yields each device of each node's fence methods.
func (h *hurtView) fenceUses(yield func(Node, Device) bool) {
	for _, n := range h.Nodes {
		for _, m := range n.Methods {
			for _, d := range m.Devices {
				if !yield(n, d) {
					return
				}
			}
		}
	}
}

func (h *hurtView) kdumpLate(say sayFunc) {
	for _, n := range h.Nodes {
		power := false
		for _, m := range n.Methods {
			for _, d := range m.Devices {
				if h.agent(d) != "fence_kdump" {
					power = true
				} else if power {
					say(d.Elem, "", "fence_kdump comes after a device that switches the node off: "+
						"the crash dump is lost; put it into a method of its own, the first one")
				}
			}
		}
	}
}

func (h *hurtView) kdumpAlone(say sayFunc) {
	h.onlyAgents(say, "fence_kdump succeeds only for a node that writes a crash dump: "+
		"one that hangs is never fenced; add a method with a power device", "fence_kdump")
}

func (h *hurtView) noUnfence(say sayFunc) {
	for n, d := range h.fenceUses {
		a := h.agent(d)
		if (a == "fence_scsi" || a == "fence_mpath") &&
			!slices.ContainsFunc(n.Unfence, func(u Device) bool { return h.agent(u) == a }) {
			say(d.Elem, "",
				"%s without unfencing: node %s has no key on the disks, so it cannot be fenced, or never gets back "+
					"after it was; add <unfence><device name=%q action=\"on\"/></unfence>", a, n.Name, d.Name)
		}
	}
}

func (h *hurtView) fabricWithQdisk(say sayFunc) {
	if h.Quorumd != nil {
		h.onlyAgents(say, "reservations of disks as the only fencing beside a quorum disk: "+
			"the node is cut off, but keeps running; add a method with a power device", "fence_scsi", "fence_mpath")
	}
}

func (h *hurtView) sharedPower(say sayFunc) {
	h.onlyAgents(say, "the only fence device has its power from the node itself: "+
		"without power the node cannot be fenced, and its services stay down; add a second method",
		"fence_ipmilan", "fence_ilo", "fence_ilo2", "fence_ilo3", "fence_ilo4", "fence_ilo5", "fence_ilo_ssh",
		"fence_ilo_mp", "fence_ilo3_ssh", "fence_ilo4_ssh",
		"fence_drac", "fence_drac5", "fence_idrac", "fence_imm", "fence_rsa", "fence_rsb", "fence_amt", "fence_amt_ws",
		"fence_redfish")
}

func (h *hurtView) ipmiCycle(say sayFunc) {
	for _, d := range h.fenceUses {
		if h.arg(d, "method") == "cycle" {
			say(d.Elem, "", "method=\"cycle\" reports success before the node is off: "+
				"another node may write to its disks at the same time; use method=\"onoff\"")
		}
	}
}

func (h *hurtView) fenceManual(say sayFunc) {
	for _, d := range h.FenceDevices {
		if a := path.Base(d.Agent); a == "fence_manual" || a == "fence_ack_manual" {
			say(d.Elem, "agent", "%s waits for an administrator: failover is not automatic", a)
		}
	}
}

func (h *hurtView) fenceNothing(say sayFunc) {
	for _, d := range h.FenceDevices {
		if a := path.Base(d.Agent); a == "true" || a == "fence_dummy" || a == "fence_null" {
			say(d.Elem, "agent", "%s switches nothing off: two nodes will write to the same disk", a)
		}
	}
}

func (h *hurtView) wrongAction(say sayFunc) {
	for _, n := range h.Nodes {
		for _, m := range n.Methods {
			off := len(m.Devices) == 0
			for _, d := range m.Devices {
				switch a := h.arg(d, "action", "option"); a {
				case "on", "enable":
				case "status", "monitor", "list", "list-status", "metadata", "manpage", "validate-all", "diag":
					say(d.Elem, "action", "action=%q does not switch the node off: the method fails", a)
					off = true
				default:
					off = true
				}
			}
			if !off {
				say(m.Elem, "", "the method only switches on: it fails")
			}
		}
	}
}

func (h *hurtView) zvmGuest(say sayFunc) {
	for n, d := range h.fenceUses {
		if a := h.agent(d); a != "fence_zvmip" && a != "fence_zvm" {
			continue
		}
		guest := h.arg(d, "port", "plug", "target")
		switch {
		case guest == "":
			say(d.Elem, "", "no port: the agent does not know which guest %s is, and fencing fails; "+
				"add port with its z/VM user id", n.Name)
		case slices.ContainsFunc(strings.Split(guest, ","), func(g string) bool {
			return len(g) > 8 || strings.Contains(g, " ")
		}):
			say(d.Elem, "port", "no z/VM guest can have the name %q: fencing fails; "+
				"a user id has at most 8 characters and no blank", clip(guest))
		}
	}
}

func (h *hurtView) fenceSelf(say sayFunc) {
	type plug struct{ device, port string }
	seen := map[plug]string{}
	for n, d := range h.fenceUses {
		p := plug{d.Name, last(d.Args, "port") + last(d.Args, "plug")}
		if o := seen[p]; p.port != "" && o != "" && o != n.Name {
			say(d.Elem, "port", "plug %s of %s belongs to node %s, too: one of the two is switched off for the other",
				clip(p.port), clip(p.device), o)
		}
		seen[p] = n.Name
	}
}

func (h *hurtView) raceOfTwo(say sayFunc) {
	if h.Cman.TwoNode && len(h.Nodes) == 2 && h.FenceDaemon.Race == "none" &&
		h.Nodes[0].FenceDelay == h.Nodes[1].FenceDelay {
		say(h.Doc.Root.Child("fence_daemon"), "fence_race",
			"two nodes that lose each other fence each other at the same time: "+
				"leave fence_race out, or give one of them a delay")
	}
}

func (h *hurtView) failDelay(say sayFunc) {
	if d := h.FenceDaemon.PostFailDelay; d >= time.Minute {
		say(h.Doc.Root.Child("fence_daemon"), "post_fail_delay",
			"every takeover waits %v longer: post_fail_delay is meant for a few seconds", d)
	}
}

func (h *hurtView) heuristicPing(say sayFunc) {
	if h.Quorumd == nil {
		return
	}
	for _, x := range h.Quorumd.Heuristics {
		if pingCommand.MatchString(x.Program) && !pingLimit.MatchString(x.Program) {
			say(x.Elem, "program", "ping without -w or -W waits 10 seconds for an address that does not answer; "+
				"-t is the time to live of the packet and no timeout")
		}
	}
}

func (h *hurtView) heuristicMissing(say sayFunc) {
	if q := h.Quorumd; q != nil && len(h.Nodes) > 2 && len(q.Heuristics) == 0 && q.Votes > 0 {
		say(q.Elem, "",
			"a quorum disk without a heuristic in a cluster of %d nodes: "+
				"after a split the part with the disk's master goes on, whether clients reach it or not; "+
				"the qdiskd of late RHEL 6 refuses to start", len(h.Nodes))
	}
}

func (h *hurtView) heuristicSlow(say sayFunc) {
	if h.Quorumd == nil {
		return
	}
	for _, x := range h.Quorumd.Heuristics {
		if patience := x.Interval * time.Duration(x.TKO); patience >= h.Totem.Token {
			say(x.Elem, "", "this heuristic fails after %v at the earliest, the token is lost after %v: "+
				"it decides nothing", patience, h.Totem.Token)
		}
	}
}

func (h *hurtView) qdiskVotes(say sayFunc) {
	if q := h.Quorumd; q != nil && len(h.Nodes) > 1 && q.Votes >= len(h.Nodes) {
		say(q.Elem, "votes", "the quorum disk has %d votes, as many as all nodes: "+
			"without the disk all of them together have no quorum", q.Votes)
	}
}

func (h *hurtView) unstableDevice(say sayFunc) {
	const text = "%s can be another disk after the next boot: use a name below /dev/disk, a label, or a logical volume"
	if q := h.Quorumd; q != nil && q.Label == "" && unstableName.MatchString(q.Device) {
		say(q.Elem, "device", text, q.Device)
	}
	for _, r := range resourcesOf(h.set, "fs", "clusterfs") {
		if d := r.Value("device"); unstableName.MatchString(d) {
			say(r.Elem, "device", text, d)
		}
	}
}

func (h *hurtView) consensusShort(say sayFunc) {
	if t := h.Totem; h.Doc.Root.Child("totem").Has("consensus") && t.Consensus*5 < t.Token*6 {
		say(h.Doc.Root.Child("totem"), "consensus", "a consensus of %v is less than 1.2 times the token of %v",
			t.Consensus, t.Token)
	}
}

func (h *hurtView) tokenShort(say sayFunc) {
	if t := h.Totem.Token; h.Totem.TokenSet && t < time.Second {
		say(h.Doc.Root.Child("totem"), "token", "a token of %v: a node that pauses for a moment is fenced", t)
	}
}

func (h *hurtView) serverBeforeAddress(say sayFunc) {
	for _, top := range h.set.Tree {
		var server *resource.Node
		for _, n := range startOrder(top) {
			switch t := n.Resource.Rule.Type; {
			case t == "ip" && server != nil:
				say(server.Elem, "", "%s starts before the address %s of its service: it cannot listen there; "+
					"put it below the address", server.Resource.Rule.Type, clip(n.Resource.Value("address")))
				server = nil
			case server == nil && slices.Contains(servers, t):
				server = n
			}
		}
	}
}

func (h *hurtView) noForceUnmount(say sayFunc) {
	for _, r := range resourcesOf(h.set, "fs") {
		if !yes(r.Value("force_unmount")) && !yes(r.Value("self_fence")) {
			say(r.Elem, "", "without force_unmount one open file keeps the service from moving: "+
				"the stop fails, and an administrator has to fix it")
		}
	}
}

func (h *hurtView) volumeUnmanaged(say sayFunc) {
	if h.Doc.Root.Child("clvmd") != nil {
		return
	}
	groups := map[string]bool{}
	for _, r := range resourcesOf(h.set, "lvm") {
		groups[r.Value("vg_name")] = true
	}
	for _, r := range resourcesOf(h.set, "fs") {
		if vg, ok := volumeGroup(r.Value("device")); ok && !groups[vg] {
			say(r.Elem, "device",
				"no lvm resource looks after the volume group %s: two nodes can use it at the same time", clip(vg))
		}
	}
}

func (h *hurtView) clusterFileSystemAsFs(say sayFunc) {
	for _, r := range resourcesOf(h.set, "fs") {
		if t := r.Value("fstype"); t == "gfs" || t == "gfs2" || t == "ocfs2" {
			say(r.Elem, "fstype", "%s is mounted on several nodes: use clusterfs", t)
		}
	}
	for _, r := range resourcesOf(h.set, "clusterfs") {
		if t := r.Value("fstype"); strings.HasPrefix(t, "ext") || t == "xfs" || t == "btrfs" {
			say(r.Elem, "fstype", "%s breaks when two nodes mount it: use fs", t)
		}
	}
}

func (h *hurtView) mountpointTwice(say sayFunc) {
	at := func(r *resource.Resource) string { return strings.TrimSuffix(r.Value("mountpoint"), "/") }
	twice(resourcesOf(h.set, "fs"), at, func(r, first *resource.Resource) {
		say(r.Elem, "mountpoint", "%s is the mount point of line %d, too: one hides the files of the other",
			clip(at(r)), first.Elem.Pos().Line)
	})
}

func (h *hurtView) mountpointInside(say sayFunc) {
	for _, top := range h.set.Tree {
		var before []*resource.Node
		for _, n := range startOrder(top) {
			p := n.Resource.Value("mountpoint")
			if p == "" {
				continue
			}
			for _, o := range before {
				if strings.HasPrefix(o.Resource.Value("mountpoint"), strings.TrimSuffix(p, "/")+"/") {
					say(n.Elem, "mountpoint", "%s is mounted after %s, which it then hides: "+
						"put the inner file system below the outer one", clip(p), clip(o.Resource.Value("mountpoint")))
				}
			}
			before = append(before, n)
		}
	}
}

func (h *hurtView) scriptOnServiceDisk(say sayFunc) {
	for _, top := range h.set.Tree {
		var points []string
		top.All(func(n *resource.Node) {
			if p := strings.TrimSuffix(n.Resource.Value("mountpoint"), "/"); p != "" {
				points = append(points, p+"/")
			}
		})
		top.All(func(n *resource.Node) {
			f := n.Resource.Value("file")
			if n.Resource.Rule.Type == "script" &&
				slices.ContainsFunc(points, func(p string) bool { return strings.HasPrefix(f, p) }) {
				say(n.Elem, "file", "%s lies on a file system of the service itself: "+
					"it is missing on every node that does not run the service, and when the disk fails", clip(f))
			}
		})
	}
}

func (h *hurtView) nfsserverTwice(say sayFunc) {
	twice(resourcesOf(h.set, "nfsserver"), func(r *resource.Resource) string { return r.Rule.Type },
		func(r, first *resource.Resource) {
			say(r.Elem, "", "a second nfsserver beside that of line %d: "+
				"a machine has one NFS server, so the stop of one service ends the other's", first.Elem.Pos().Line)
		})
}

func (h *hurtView) nfsserverAndExport(say sayFunc) {
	first := func(top *resource.Node, typ string) *resource.Node {
		order := startOrder(top)
		if i := slices.IndexFunc(order, func(n *resource.Node) bool { return n.Resource.Rule.Type == typ }); i >= 0 {
			return order[i]
		}
		return nil
	}
	if !slices.ContainsFunc(h.set.Tree, func(top *resource.Node) bool { return first(top, "nfsserver") != nil }) {
		return
	}
	for _, top := range h.set.Tree {
		if export := first(top, "nfsexport"); export != nil && first(top, "nfsserver") == nil {
			say(export.Elem, "",
				"another service has an nfsserver, whose stop ends this export too; keep them on different nodes")
		}
	}
}

func (h *hurtView) addressBeforeExport(say sayFunc) {
	for _, top := range h.set.Tree {
		var address *resource.Node
		for _, n := range startOrder(top) {
			if t := n.Resource.Rule.Type; t == "ip" {
				address = n
			} else if t == "nfsclient" && address != nil {
				say(address.Elem, "",
					"this address starts before the NFS export of line %d: in a move, clients get errors and lose "+
						"their locks; put it after the exports", n.Elem.Pos().Line)
				break
			}
		}
	}
}

func (h *hurtView) nodeAddressAsService(say sayFunc) {
	for _, r := range resourcesOf(h.set, "ip") {
		a, ok := parseAddr(r.Value("address"))
		for _, n := range h.Nodes {
			if own, err := netip.ParseAddr(n.Name); ok && err == nil && own.Unmap() == a {
				say(r.Elem, "address", "%v is the address of node %s itself: a stop of the service cuts the node off",
					a, n.Name)
			}
		}
	}
}

func (h *hurtView) noWayOut(say sayFunc) {
	if len(h.Nodes) < 2 {
		return
	}
	for _, top := range h.set.Tree {
		name, _ := top.Value("domain")
		if d := h.set.Domain(name); name != "" && d != nil && d.Restricted && len(d.Nodes) == 1 {
			say(top.Elem, "domain", "the restricted failover domain %s has one node: nothing takes the service over",
				d.Name)
		}
	}
}

func (h *hurtView) exclusiveCrowd(say sayFunc) {
	var alone []*resource.Node
	for _, top := range h.set.Tree {
		if v, _ := top.Value("exclusive"); resource.Exclusive(v) > 0 {
			alone = append(alone, top)
		}
	}
	if len(alone) > 0 && len(alone) >= len(h.Nodes) && len(h.Nodes) > 1 {
		say(alone[0].Elem, "exclusive", "%d exclusive services for %d nodes: "+
			"after a failure one of them has nowhere to run", len(alone), len(h.Nodes))
	}
}

func (h *hurtView) nonCriticalShared(say sayFunc) {
	for _, top := range h.set.Tree {
		top.All(func(n *resource.Node) {
			if n.MadeCritical {
				say(n.Elem, "__independent_subtree",
					"%s is used more than once, so it stays critical here and its failure takes down %s: "+
						"define a resource of its own for each use", n.ID(), top.ID())
			}
		})
	}
}

func (h *hurtView) managerOff(say sayFunc) {
	if h.RM.Disabled && len(h.set.Tree) > 0 {
		say(h.Doc.Root.Child("rm"), "disabled", "rgmanager is switched off: no service runs")
	}
}

func (h *hurtView) nameUnknown(say sayFunc) {
	if h.opt.Resolve == nil {
		return
	}
	for _, n := range h.Nodes {
		list, err := h.opt.Resolve(n.Name)
		switch {
		case err != nil:
			say(n.Elem, "name", "%s cannot be resolved on this machine: put it into /etc/hosts of every node",
				clip(n.Name))
		case slices.ContainsFunc(list, netip.Addr.IsLoopback) && len(h.Nodes) > 1:
			say(n.Elem, "name", "%s resolves to a loopback address on this machine, which other nodes cannot reach: "+
				"correct /etc/hosts", clip(n.Name))
		}
	}
}

// MissingAgents returns a sentence for each resource whose agent is missing, as Validate warns of it.
// has is Options.HasResource.
func MissingAgents(set *resource.Set, has func(agent string) bool) (out []string) {
	h := &hurtView{set: set, opt: Options{HasResource: has}}
	h.noAgent(func(_ *xmldoc.Element, _, format string, args ...any) {
		out = append(out, fmt.Sprintf(format, args...))
	})
	return out
}

func (h *hurtView) noAgent(say sayFunc) {
	if h.opt.HasResource == nil {
		return
	}
	for _, r := range h.set.Resources {
		if use := Instead(r.Rule.Type); use != "" && !h.opt.HasResource(r.Rule.Agent) {
			say(r.Elem, "", "there is no agent for %s on this machine (%s): its service cannot start; %s",
				r.Rule.Type, r.Rule.Agent, use)
		}
		if a, ok := resource.ParseOCFAgent(r.Value("agent")); ok && r.Rule.Type == "ocf" &&
			!h.opt.HasResource(a.File()) {
			say(r.Elem, "agent",
				"there is no agent %s on this machine: its service cannot start; correct the name, or install it",
				a.File())
		}
	}
}
