//go:build linux && (integration || system)

package storage

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/internal/util/cmdtest"
)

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
			call:  `vgreduce --config devices/hints="none" --removemissing --mirrorsonly --force vg`},
		{name: "also for a new system ID",
			m:     lvmMachine{attr: partial, id: stoppedSystemID, local: "two", hidden: mirror},
			do:    "start",
			after: "two|" + pair + "| active",
			call:  `vgreduce --config devices/hints="none" local/extra_system_ids=["haobox-stopped"] --removemissing`},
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
