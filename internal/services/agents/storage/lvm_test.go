//go:build linux

package storage

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/agents/agentstest"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// lvmMachine is a fake LVM with one volume group "vg", and a fake Pacemaker.
type lvmMachine struct {
	// attr is that of the group, "wz--n-" by default. lost hides the group.
	attr, lockType string
	lost           bool
	// id is the group's system ID, and local that of the machine.
	id, local    string
	tags, lvTags string
	// more are lines of lvs besides that of the volume "lv", and hidden those of lvs -a.
	more, hidden string
	// lists holds what lvmconfig prints, by setting.
	lists map[string]string
	// active is the state of "lv". If it is stuck, it stays active; if it is filtered, inactive.
	active, stuck, filtered bool
	// old is an LVM without --setautoactivation.
	old bool
	// members is what crm_node -p prints, and word the attribute of cnode3.
	members, word string

	t   *testing.T
	env *platformtest.Env
}

func (m *lvmMachine) setActive(on bool) {
	m.active = on
	if on {
		agentstest.Write(m.t, m.env, "sys/class/block/dm-3/dm/name", "vg-lv\n")
		agentstest.Write(m.t, m.env, "sys/class/block/dm-3/dm/uuid", "LVM-x\n")
	} else if err := os.RemoveAll(filepath.Join(m.env.Root, "sys/class/block/dm-3")); err != nil {
		m.t.Error(err)
	}
}

func (m *lvmMachine) run(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
	out, ok := m.answer(cmd.Args)
	io.WriteString(cmd.Stdout, out)
	if !ok {
		return platform.Result{ExitCode: 5}, nil
	}
	return platform.Result{}, nil
}

func (m *lvmMachine) answer(args []string) (out string, ok bool) {
	line := strings.Join(args, " ")
	switch args[0] {
	case "vgs":
		return "  " + cmp.Or(m.attr, "wz--n-") + "|" + m.tags + "|" + m.lockType + "|" + m.id + "\n", !m.lost
	case "lvs":
		if args[1] == "-a" {
			return m.hidden, true
		}
		return "  lv|" + map[bool]string{true: "-wi-a-----", false: "-wi-------"}[m.active] + "|" + m.lvTags +
			"|linear\n" + m.more, true
	case "lvm":
		return "  system ID: " + m.local + "\n", true
	case "lvmconfig":
		value, set := m.lists[filepath.Base(args[1])]
		return "list=" + value + "\n", set
	case "dmsetup":
		m.setActive(m.stuck || line != "dmsetup remove vg-lv")
		return "", !m.active
	case "vgreduce":
		m.attr = ""
	case "vgchange", "lvchange":
		if strings.Contains(line, "--setautoactivation") && strings.Contains(m.tags, pairPrefix) {
			return "  Volume group autoactivation is already no.\n", false
		}
		return "", m.change(args, line)
	case "crm_node":
		return map[string]string{"-l": "1 cnode1 lost\n2 cnode2 member\n3 cnode3 member\n", "-p": m.members,
			"-n": "cnode2\n"}[args[1]], true
	case "attrd_updater":
		return `name="x" host="cnode3" value="` + m.word + `"`, true
	}
	return "", true
}

// change is vgchange and lvchange.
func (m *lvmMachine) change(args []string, line string) bool {
	foreign := m.id != "" && m.id != m.local && !strings.Contains(line, `extra_system_ids=["`+m.id+`"]`)
	if foreign && args[1] != "-an" || m.old && strings.Contains(line, "--setautoactivation") {
		return false
	}
	partial, tags := strings.Contains(m.attr, "p"), &m.tags
	if args[0] == "lvchange" {
		tags = &m.lvTags
	}
	for i, word := range args {
		switch word {
		case "-ay", "-aey":
			m.setActive(!partial && !m.filtered)
			return !partial
		case "-an":
			m.setActive(m.stuck)
			return !m.stuck
		case "--systemid":
			if partial {
				return false
			}
			m.id = args[i+1]
		case "--addtag":
			*tags = strings.Join(slices.Compact(append(splitList(*tags), args[i+1])), ",")
		case "--deltag":
			*tags = strings.Join(slices.DeleteFunc(splitList(*tags), func(t string) bool { return t == args[i+1] }),
				",")
		}
	}
	return true
}

// String is the system ID, the tags of the group and of the volume, and whether that is active.
func (m *lvmMachine) String() string {
	return strings.TrimSpace(m.id + "|" + m.tags + "|" + m.lvTags + map[bool]string{true: " active"}[m.active])
}

// install returns a machine with the fake programs. Its rgmanager is that of asks, or none.
func (m *lvmMachine) install(t *testing.T, asks *cmdtest.Node) agents.Machine {
	programs := []string{"vgs", "lvs", "lvm", "vgchange", "lvchange", "vgreduce", "lvmconfig", "dmsetup", "crm_node",
		"attrd_updater", "sync"}
	m.t, m.env = t, agentstest.EnvWithMounts(t, "", programs...)
	for _, p := range programs {
		m.env.Runner.Programs[p] = platformtest.Program{Do: m.run}
	}
	m.setActive(m.active)
	agentstest.Write(t, m.env, "sys/class/block/dm-4/dm/name", "vg--lv-lv\n") // another group
	agentstest.Write(t, m.env, "sys/class/block/dm-4/dm/uuid", "LVM-y\n")
	agentstest.Write(t, m.env, "dev/vg/lv", "")
	agentstest.Write(t, m.env, "etc/cluster/cluster.conf", lvmCluster)
	socket := filepath.Join(m.env.Root, "none")
	if asks != nil {
		socket = asks.Socket("rgmanager")
	}
	dial := func(ctx context.Context, _ api.Daemon) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return agents.Machine{
		Manager:     func(platform.Env) api.Client { return api.Client{Dial: dial} },
		IsLocalHost: func(_ context.Context, _ platform.Env, name string) bool { return name == "cnode2" },
	}
}

const lvmCluster = `<cluster name="c" config_version="1"><clusternodes><clusternode name="cnode1" nodeid="1"/>` +
	`<clusternode name="cnode2" nodeid="2"/><clusternode name="cnode3" nodeid="3"/></clusternodes><rm/></cluster>`

func volumeList(value string) map[string]string { return map[string]string{"volume_list": value} }

// The agent runs on cnode2. cnode3 is a member, and cnode1 is not.
func TestLVM_Ownership(t *testing.T) {
	t.Parallel()
	nodes := cmdtest.Nodes(t, lvmCluster, "cnode2", "cnode3")
	members, alone := nodes[0], cmdtest.Nodes(t, lvmCluster, "cnode2")[0]
	for _, n := range append(nodes, alone) {
		n.Start("rgmanager", "-f")
	}
	members.AwaitLog("rgmanager", "State change: Local UP")
	nodes[1].AwaitLog("rgmanager", "State change: Local UP")
	alone.Await("Inquorate", "clustat")
	const (
		pair    = "haobox:two=cnode2"
		thin    = "  pool|twi---tz--||thin,pool\n  backup|Vwi---tz-k||thin,sparse\n  unused|Cwi---C---||cache,pool\n"
		mirror  = "  lv|mirror|partial\n  [lv_mimage_0]|linear|\n  [lv_mimage_1]|linear|partial\n"
		partial = "wz-pn-"
	)
	const unskipped = thin + "  copy|Vwi---tz--||thin,sparse|lv\n"
	listed, paced := volumeList(`["root","@cnode2"]`), agents.OnNodeVariable+"=cnode2"
	for _, tc := range []struct {
		name string
		m    lvmMachine
		asks *cmdtest.Node
		// do are actions, and params more parameters. variable is NAME=VALUE. host replaces the host name.
		do, params, variable, host string
		// want is the status of the last action, after the state of the fake, and call a part of its calls.
		want, reboots int
		after, call   string
	}{
		{name: "a free group is claimed", m: lvmMachine{lists: listed}, do: "start", after: "|cnode2| active"},
		{name: "a dead node's is taken", m: lvmMachine{tags: "cnode1", lists: listed}, asks: members, do: "start",
			after: "|cnode2| active"},
		{name: "a live node's is not", m: lvmMachine{tags: "cnode3", lists: listed}, asks: members, do: "start",
			want: agents.Generic, after: "|cnode3|"},
		{name: "one live node is enough", m: lvmMachine{tags: "cnode1,cnode3", lists: listed},
			asks: members, do: "start",
			want: agents.Generic, after: "|cnode1,cnode3|"},
		{name: "a member's is taken if it is proven off", m: lvmMachine{tags: "cnode3", lists: listed}, asks: members,
			variable: agents.OffVariable + "=cnode3", do: "start", after: "|cnode2| active"},
		{name: "but not if another one is", m: lvmMachine{tags: "cnode3", lists: listed}, asks: members,
			variable: agents.OffVariable + "=cnode1", do: "start", want: agents.Generic, after: "|cnode3|"},
		{name: "without rgmanager nobody is known to be dead", m: lvmMachine{tags: "cnode1", lists: listed},
			do:   "start",
			want: agents.Generic, after: "|cnode1|"},
		{name: "nor without quorum", m: lvmMachine{tags: "cnode1", lists: listed}, asks: alone, do: "start",
			want: agents.Generic, after: "|cnode1|"},
		{name: "an unknown tag is no dead node", m: lvmMachine{tags: "host3", lists: listed},
			asks: members, do: "start",
			want: agents.Generic, after: "|host3|"},
		{name: "rgmanager knows the node's name", m: lvmMachine{lists: listed}, asks: members,
			host: "cnode3", do: "start",
			after: "|cnode2| active"},
		{name: "without it, the address tells", m: lvmMachine{lists: listed}, host: "host2", do: "start",
			after: "|cnode2| active"},

		{name: "Pacemaker: a lost node's is taken",
			m:        lvmMachine{tags: "cnode1", lists: listed, members: "cnode2 cnode3"},
			variable: paced, host: "cnode3", do: "start", after: "|cnode2| active",
			call: "attrd_updater -n haobox-lvm-x -p -D"},
		{name: "Pacemaker: not by hand", m: lvmMachine{tags: "cnode1", lists: listed, members: "cnode2 cnode3"},
			variable: agents.OnNodeVariable + "=", do: "start", want: agents.Generic, after: "|cnode1|",
			call: "crm_node -n"},
		{name: "Pacemaker: a member's is not", m: lvmMachine{tags: "cnode3", lists: listed, members: "cnode2 cnode3"},
			variable: paced, do: "start", want: agents.Generic, after: "|cnode3|"},
		{name: "Pacemaker: unless it has left word",
			m:        lvmMachine{tags: "cnode3", lists: listed, members: "cnode2 cnode3", word: "stopped"},
			variable: paced, do: "start", after: "|cnode2| active"},
		{name: "Pacemaker: a stop without the disk leaves word", m: lvmMachine{lost: true, active: true},
			variable: paced, do: "stop", after: "||", call: "attrd_updater -n haobox-lvm-x -p -U stopped"},
		{name: "Pacemaker: an unknown tag", m: lvmMachine{tags: "host3", lists: listed, members: "cnode2 cnode3"},
			variable: paced, do: "start", want: agents.Generic, after: "|host3|"},
		{name: "Pacemaker: no members", m: lvmMachine{tags: "cnode3", lists: listed}, variable: paced, do: "start",
			want: agents.Generic, after: "|cnode3|"},

		{name: "ID: the first start", m: lvmMachine{id: "two", local: "two"}, do: "start status",
			after: "two|" + pair + "| active",
			call:  "--setautoactivation n"},
		{name: "ID: a group without one gets it", m: lvmMachine{local: "two"}, do: "start",
			after: "two|" + pair + "| active"},
		{name: "ID: but not with a member's tag", m: lvmMachine{local: "two", tags: "cnode3"},
			asks: members, do: "start",
			want: agents.Generic, after: "|cnode3|"},
		{name: "ID: a stopped group is nobody's", m: lvmMachine{id: "two", local: "two", active: true}, do: "stop",
			after: stoppedSystemID + "||"},
		{name: "ID: a move runs seven programs", m: lvmMachine{id: "two", local: "two", tags: pair, active: true},
			do:    "stop start",
			after: "two|" + pair + "| active", call: "^vgs vgchange vgchange vgs lvm vgchange vgchange$"},
		{name: "ID: a dead node's is taken", m: lvmMachine{id: "cnode1", local: "two"}, asks: members, do: "start",
			after: "two|" + pair + "| active"},
		{name: "ID: also if a tag tells whose it is",
			m: lvmMachine{id: "one", local: "two", tags: "haobox:one=cnode1,backup"}, asks: members,
			do: "start", after: "two|haobox:one=cnode1,backup," + pair + "| active"},
		{name: "ID: a member's is not", m: lvmMachine{id: "cnode1", local: "two", tags: "haobox:cnode1=cnode3"},
			asks: members, do: "start",
			want: agents.Generic, after: "cnode1|haobox:cnode1=cnode3|"},
		{name: "ID: nor if it is the same as ours", m: lvmMachine{id: "two", local: "two", tags: "haobox:two=cnode3"},
			asks: members,
			do:   "stop start", want: agents.Generic, after: "two|haobox:two=cnode3|"},
		{name: "ID: its tag names the last node only",
			m: lvmMachine{id: stoppedSystemID, local: "two", tags: "haobox:two=cnode3"}, do: "start",
			after: "two|" + pair + "| active"},
		{name: "ID: an unknown one is no dead node", m: lvmMachine{id: "one", local: "two"}, asks: members,
			do:   "stop start",
			want: agents.Generic, after: "one||"},
		{name: "ID: this node has none", m: lvmMachine{id: stoppedSystemID}, do: "start", want: agents.Generic,
			after: stoppedSystemID + "||"},
		{name: "ID: an old LVM would activate it at boot", m: lvmMachine{id: stoppedSystemID, local: "two", old: true},
			do:   "start",
			want: agents.Generic, after: stoppedSystemID + "||"},
		{name: "ID: unless lvm.conf forbids that", do: "start", after: "two|" + pair + "| active",
			m: lvmMachine{
				id: stoppedSystemID, local: "two", old: true,
				lists: map[string]string{"auto_activation_volume_list": "[]"},
			}},
		{name: "ID: lvm.conf lets nothing be activated",
			m: lvmMachine{id: "two", local: "two", tags: pair, filtered: true}, do: "start",
			want: agents.Generic, after: "two|" + pair + "|"},
		{name: "ID: another's on what is active", m: lvmMachine{id: "cnode3", local: "two", active: true},
			do:   "status",
			want: agents.Generic, after: "cnode3||"},

		{name: "neither volume_list nor an ID", do: "start", want: agents.Generic, after: "||"},
		{name: "volume_list without this node", m: lvmMachine{lists: volumeList(`"root"`)}, do: "start",
			want: agents.Generic, after: "||"},
		{name: "volume_list with the group", m: lvmMachine{lists: volumeList(`["vg","@cnode2"]`)}, do: "start",
			want: agents.Generic, after: "||"},
		{name: "no such group", m: lvmMachine{lost: true}, do: "start", want: agents.NotInstalled, after: "||"},
		{name: "lvmlockd locks a shared group", m: lvmMachine{attr: "wz--ns", lockType: "dlm"}, do: "start",
			after: "|| active",
			call:  "vgchange --lockstart vg\nvgchange -aey vg"},
		{name: "a clustered group without clvmd", m: lvmMachine{attr: "wz--nc"}, do: "start",
			want: agents.Generic, after: "||"},

		{name: "pools and skipped volumes need not be active", m: lvmMachine{lists: listed, more: thin},
			do:    "start status",
			after: "|cnode2| active"},
		{name: "other volumes must", m: lvmMachine{tags: "cnode2", active: true, more: "  b|-wi-------||linear\n"},
			do:   "status",
			want: agents.Generic, after: "|cnode2| active"},
		{name: "lv_name: the volume has the tag", m: lvmMachine{lvTags: "cnode1", lists: listed, more: thin},
			asks:   members,
			params: "lv_name=lv", do: "start status", after: "||cnode2 active", call: "lvchange -ay vg/lv"},
		{name: "lv_name: its pool and snapshots stop too", m: lvmMachine{lists: listed, more: thin},
			params: "lv_name=lv", do: "start stop",
			after: "||", call: "vgchange -an vg\nlvchange --deltag cnode2 vg/lv"},
		{name: "lv_name: also if somebody else has activated them",
			m:      lvmMachine{id: "two", local: "two", active: true, more: thin},
			params: "lv_name=lv", do: "stop", after: stoppedSystemID + "||", call: "vgchange -an vg\n"},
		{name: "lv_name: an active pool is not stopped",
			m:      lvmMachine{lvTags: "cnode2", more: "  pool|twi-a-tz--||thin,pool\n"},
			params: "lv_name=lv", do: "status", want: agents.Generic, after: "||cnode2"},
		{name: "lv_name: a thin snapshot that LVM does not skip", m: lvmMachine{lists: listed, more: unskipped},
			params: "lv_name=lv",
			do:     "start status", after: "||cnode2 active"},
		{name: "that need not be active", m: lvmMachine{lists: listed, more: unskipped}, do: "start status",
			after: "|cnode2| active"},
		{name: "lv_name: a clone of another volume is a second one", params: "lv_name=lv", do: "start",
			want: agents.Generic, after: "||",
			m: lvmMachine{lists: listed, more: thin + "  clone|Vwi---tz--||thin,sparse|backup\n"}},
		{name: "lv_name: a second volume", m: lvmMachine{lists: listed, more: "  b|-wi-a-----||linear\n"},
			params: "lv_name=lv", do: "start",
			want: agents.Generic, after: "||"},
		{name: "lv_name: a stop leaves that alone",
			m:      lvmMachine{id: "two", local: "two", active: true, more: "  b|-wi-a-----||linear\n"},
			params: "lv_name=lv", do: "stop", after: "two||", call: "lvchange -an vg/lv"},

		{name: "no claim without all data",
			m: lvmMachine{attr: partial, lists: listed, hidden: "  lv|linear|partial\n"}, do: "start",
			want: agents.Generic, after: "||"},
		{name: "a mirror gives up a leg", m: lvmMachine{attr: partial, lists: listed, hidden: mirror}, do: "start",
			after: "|cnode2| active",
			call:  "vgreduce --removemissing --mirrorsonly --force vg"},
		{name: "also for a new system ID",
			m:     lvmMachine{attr: partial, id: stoppedSystemID, local: "two", hidden: mirror},
			do:    "start",
			after: "two|" + pair + "| active",
			call:  `vgreduce --config local/extra_system_ids=["haobox-stopped"] --removemissing`},
		{name: "a stop writes nothing while a disk is missing",
			m: lvmMachine{attr: partial, tags: "cnode2", active: true}, do: "stop",
			after: "|cnode2|"},
		{name: "the check notices that disk",
			m:  lvmMachine{attr: partial, tags: "cnode2", active: true, hidden: "  lv|linear|partial\n"},
			do: "status", want: agents.Generic, after: "|cnode2| active"},

		{name: "stop", m: lvmMachine{tags: "cnode2", active: true}, do: "stop stop", after: "||"},
		{name: "stop leaves another node's tag", m: lvmMachine{tags: "cnode3"}, do: "stop", after: "|cnode3|"},
		{name: "what does not stop", m: lvmMachine{tags: "cnode2", active: true, stuck: true}, do: "stop",
			want: agents.Generic, after: "|cnode2| active"},
		{name: "what does not stop and must", m: lvmMachine{tags: "cnode2", active: true, stuck: true},
			params: "self_fence=1", do: "stop",
			want: agents.Generic, after: "|cnode2| active", reboots: 1},
		{name: "stop of a group that is gone", m: lvmMachine{lost: true}, do: "stop", after: "||"},
		{name: "stop of a group that is gone but for the kernel", m: lvmMachine{lost: true, active: true},
			do: "stop", after: "||"},
		{name: "what is gone and does not stop", m: lvmMachine{lost: true, active: true, stuck: true}, do: "stop",
			want: agents.Generic, after: "|| active"},
		{name: "status of what is off", m: lvmMachine{tags: "cnode2"}, do: "status", want: agents.NotRunning,
			after: "|cnode2|"},
		{name: "another's tag on what is active", m: lvmMachine{tags: "cnode3", active: true}, do: "status",
			want: agents.Generic, after: "|cnode3|"},
		{name: "status without the group", m: lvmMachine{lost: true}, do: "status", want: agents.NotRunning,
			after: "||"},
		{name: "what the kernel has is not stopped", m: lvmMachine{lost: true, active: true}, do: "status",
			want: agents.Generic, after: "|| active"},
		{name: "nor is an active snapshot", m: lvmMachine{tags: "cnode2", more: "  backup|Vwi-a-tz-k||thin\n"},
			do:   "status",
			want: agents.Generic, after: "|cnode2|"},
		{name: "a clustered group is always well", m: lvmMachine{attr: "wz--nc"}, do: "status", after: "||"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			machine, reboots, dialect := tc.m.install(t, tc.asks), 0, agents.RGManager
			machine.Reboot = func() error { reboots++; return nil }
			env := tc.m.env
			env.Env.Hostname = func() (string, error) { return cmp.Or(tc.host, "cnode2"), nil }
			name, value, _ := strings.Cut(tc.variable, "=")
			env.Vars[name] = value
			if name == agents.OnNodeVariable {
				dialect = agents.OCF
			}
			got := agents.OK
			for _, action := range strings.Fields(tc.do) {
				if got != agents.OK {
					t.Fatalf("status %d before %s\n%s%s", got, action, env.Stdout, env.Stderr)
				}
				got = agentstest.Do(t, env, LVM(machine), dialect, action, 0, "vg_name=vg", tc.params)
			}
			if got != tc.want || tc.m.String() != tc.after || reboots != tc.reboots {
				t.Errorf("status %d, state %q, %d reboots; want %d, %q, %d\n%s%s",
					got, &tc.m, reboots, tc.want, tc.after, tc.reboots, env.Stdout, env.Stderr)
			}
			var programs []string
			for _, call := range env.Runner.Calls {
				programs = append(programs, call[0])
			}
			if calls := agentstest.CommandLines(
				env.Runner.Calls); !strings.Contains(calls+"\n^"+strings.Join(programs, " ")+"$", tc.call) {
				t.Errorf("no %q in the calls:\n%s", tc.call, calls)
			}
		})
	}
}

// TestLVM_MissingLegs: vgreduce would destroy a volume that lacks too many legs. legs has an x for each missing one.
func TestLVM_MissingLegs(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		segtype, legs string
		want          int
	}{
		{"raid1", "x.x", agents.OK}, {"raid1", "xx", agents.Generic}, {"mirror", "xx", agents.Generic},
		{"raid5_ls", ".x.", agents.OK}, {"raid5", "x.x", agents.Generic}, {"raid4", "xx.", agents.Generic},
		{"raid6_zr", "xx...", agents.OK}, {"raid6", "xxx..", agents.Generic},
		{"raid10", ".xx.", agents.OK}, {"raid10", "..xx", agents.Generic}, {"raid0_meta", ".x", agents.Generic},
	} {
		m := lvmMachine{
			attr: "wz-pn-", id: stoppedSystemID, local: "two",
			hidden: "  lv|" + tc.segtype + "|partial\n  [other_rimage_9]|linear|\n",
		}
		image := map[bool]string{true: "mimage", false: "rimage"}[tc.segtype == "mirror"]
		for i, leg := range tc.legs {
			m.hidden += fmt.Sprintf("  [lv_%s_%d]|linear|%s\n", image, i, map[rune]string{'x': "partial"}[leg])
		}
		machine := m.install(t, nil)
		got := agentstest.Do(t, m.env, LVM(machine), agents.RGManager, "start", 0, "vg_name=vg")
		if calls := agentstest.CommandLines(m.env.Runner.Calls); got != tc.want ||
			strings.Contains(calls, "vgreduce") != (tc.want == agents.OK) {
			t.Errorf("%s %s: status %d, want %d, after:\n%s", tc.segtype, tc.legs, got, tc.want, calls)
		}
	}
}

// A second resource in the same group is refused. Its stop must not take the group from the first.
func TestLVM_StopOfASecondResource(t *testing.T) {
	t.Parallel()
	m := lvmMachine{id: "two", local: "two"}
	a := LVM(m.install(t, nil))
	started := agentstest.Do(t, m.env, a, agents.RGManager, "start", 0, "vg_name=vg", "lv_name=lv")
	m.more = "  b|-wi-------||linear\n"
	if stopped := agentstest.Do(t, m.env, a, agents.RGManager, "stop", 0, "vg_name=vg",
		"lv_name=b"); started != agents.OK || stopped != agents.OK || !m.active {
		t.Errorf("start %d, stop %d, state %q, after:\n%s", started, stopped, &m,
			agentstest.CommandLines(m.env.Runner.Calls))
	}
}

func TestExamineLVM(t *testing.T) {
	t.Parallel()
	for want, m := range map[string]lvmMachine{
		"its system ID <nil>":          {id: stoppedSystemID, local: "two"},
		"nothing yet: its first start": {local: "two"},
		"a lock manager <nil>":         {lockType: "dlm"},
		"change to a system ID) <nil>": {tags: "cnode3", lists: volumeList(`["@cnode2"]`)},
		"Unable to find":               {lost: true},
		"; set global/system_id_sourc": {},
		"forbids it":                   {id: stoppedSystemID, local: "two", lists: volumeList(`["root"]`)},
		"while cnode3 uses it":         {lists: volumeList(`["@cnode2","@cnode3"]`)},
		"vgchange --deltag host3 vg":   {tags: "host3", lists: volumeList(`["@cnode2"]`)},
	} {
		machine, before := m.install(t, nil), m.String()
		guard, err := ExamineLVM(t.Context(), m.env.Env, machine, []agents.Param{{Name: "vg_name", Value: "vg"}},
			[]string{"cnode2", "cnode3"})
		if got := fmt.Sprint(guard, " ", err); !strings.Contains(got, want) || m.String() != before {
			t.Errorf("%q, want %q; the state went from %q to %q", got, want, before, &m)
		}
	}
}

// sharedLVM is a fake of all LVM programs on the node whose root is $1. The tags are in the file $2.
const sharedLVM = `
[ ! -e "$1/lost" ] || exit 5
root=$1 tags=$2 state=-
[ ! -e "$root/active" ] || state=a
case $3 in
vgs) echo "wz--n-|$(cat "$tags")||" ;;
lvs) echo "lv|-wi-$state-----||linear" ;;
lvmconfig) echo "volume_list=[\"@n${root##*/}\"]" ;;
esac
while [ $# != 0 ]; do
	case $1 in
	--addtag) echo "$2" >"$tags" ;; --deltag) : >"$tags" ;;
	-ay) : >"$root/active" ;; -an) rm "$root/active" ;;
	esac
	shift
done`

// A member's mark says nothing by itself: rgmanager asks that member's agent.
func TestLVM_MarkOfAMember(t *testing.T) {
	t.Parallel()
	nodes := cmdtest.Nodes(t, `<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1"/>`+
		`<clusternode name="n2" nodeid="2"/></clusternodes><rm><service name="db" autostart="0">`+
		`<lvm name="vg" vg_name="vg"/></service></rm>`+
		`</cluster>`, "n1", "n2")
	n1, n2 := nodes[0], nodes[1]
	n1.Write("tags", "")
	for _, n := range nodes {
		n.Write("fake", sharedLVM)
		n.Write("dev/vg/lv", "")
		for _, p := range []string{"vgs", "lvs", "vgchange", "lvmconfig"} {
			n.Write("sbin/"+p, fmt.Sprintf("#!/bin/sh\nexec sh %s/fake %[1]s %s/tags %s \"$@\"\n", n.Root, n1.Root, p))
		}
		n.Start("rgmanager", "-f")
	}
	n1.Await("n1 1 Online, Local, rgmanager n2 2 Online, rgmanager", "clustat")

	// Somebody works with the group on n1, and enables the service on n2.
	n1.Vars["OCF_RESKEY_name"], n1.Vars["OCF_RESKEY_vg_name"] = "vg", "vg"
	n1.Must("lvm.sh", "start")
	n1.Must("clusvcadm", "-e", "db", "-m", "n2")
	n2.AwaitLog("rgmanager", "vg belongs to n1: lvm:vg is active there")
	n1.Await("service:db n1 started", "clustat")

	// n1 loses its path, and stops without removing its tag.
	n1.Write("lost", "")
	n1.Must("clusvcadm", "-d", "db")
	n1.Must("clusvcadm", "-e", "db", "-m", "n2")
	n2.AwaitLog("rgmanager", "Taking vg from n1: it has checked")
	n1.Await("service:db n2 started", "clustat")
}

func TestLVM_ActiveButUnusable(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, suspended, more string
		want                  int
	}{
		{"live", "0\n", "", agents.OK},
		{"suspended", "1\n", "", agents.Generic},
		{"its pool has failed", "0\n", "  b|Vwi-a-tzF-||thin\n", agents.Generic},
		{"no table", "0\n", "  b|-wi-d-----||linear\n", agents.Generic},
	} {
		m := lvmMachine{id: "two", local: "two", active: true, more: tc.more}
		a := LVM(m.install(t, nil))
		m.env.Clock.Auto = true
		agentstest.Write(t, m.env, "dev/vg/b", "")
		// The fake's /dev/vg/lv is no link to dm-3.
		agentstest.Write(t, m.env, sysBlock+"lv/dm/suspended", tc.suspended)
		if got := agentstest.Do(t, m.env, a, agents.RGManager, "status", 0, "vg_name=vg"); got != tc.want {
			t.Errorf("%s: status %d, want %d\n%s", tc.name, got, tc.want, m.env.Stdout)
		}
	}
}
