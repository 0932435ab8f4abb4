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

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/internal/api"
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
	// returned is LVM's device for the missing disk of a partial group, and labelled what blkid prints for it.
	returned, labelled string
	// third is the line of vgs for a disk id-c, which blkid never finds.
	third string
	// noScan makes blkid fail, and dead each read of a disk.
	noScan, dead bool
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
		if strings.Contains(line, "pv_uuid") {
			return "  id-a|/dev/a|a--\n  id-b|" + cmp.Or(m.returned, "[unknown]") + "|a-m\n" + m.third, true
		}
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
	case "blkid":
		if strings.HasSuffix(line, "=id-c") {
			return "", true
		}
		return m.labelled, !m.noScan
	case "dd":
		return "", !m.dead
	case "vgreduce", "vgextend":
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
	if foreign && !slices.Contains(args, "-an") || m.old && strings.Contains(line, "--setautoactivation") {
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
		"attrd_updater", "sync", "blkid", "dd", "vgextend"}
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

// goneDisk is a value for lvmMachine.third.
const goneDisk = "  id-c|[unknown]|a-m\n"

// A leg is removed only if its disk is known to be gone. lvmdisks_system_test.go has the cases that loop devices show.
func TestLVM_RemovesOnlyWhatIsGone(t *testing.T) {
	t.Parallel()
	const legs = "|partial\n  [lv_rimage_0]|linear|\n  [lv_rimage_1]|linear|partial\n"
	for _, tc := range []struct {
		name, segtype string
		m             lvmMachine
		// repair is the program that repairs the group, or "" if the start must fail.
		repair string
	}{
		{"gone", "raid1", lvmMachine{}, "vgreduce"},
		{"excluded", "raid1", lvmMachine{labelled: "DEVNAME=/dev/b\n"}, ""},
		{"only its cached label is left", "raid1", lvmMachine{labelled: "DEVNAME=/dev/b\n", dead: true}, "vgreduce"},
		{"the search fails", "raid1", lvmMachine{noScan: true}, ""},
		{"it fails for one of two", "raid1", lvmMachine{noScan: true, third: goneDisk}, ""},
		{"returned", "raid1", lvmMachine{returned: "/dev/b"}, "vgextend"},
		{"returned to an old mirror", "mirror", lvmMachine{returned: "/dev/b"}, ""},
	} {
		m := tc.m
		m.attr, m.id, m.local, m.hidden = "wz-pn-", stoppedSystemID, "two", "  lv|"+tc.segtype+legs
		a := LVM(m.install(t, nil))
		got, repair := agentstest.Do(t, m.env, a, agents.RGManager, "start", 0, "vg_name=vg"), ""
		for _, call := range m.env.Runner.Calls {
			if call[0] == "vgreduce" || call[0] == "vgextend" {
				repair += call[0]
			}
		}
		if repair != tc.repair || (got == agents.OK) != (tc.repair != "") {
			t.Errorf("%s: status %d after the repair %q, want %q\n%s", tc.name, got, repair, tc.repair, m.env.Stdout)
		}
	}
}

// What a node sees may change while its start waits for a disk.
func TestLVM_LooksAgainBeforeARemoval(t *testing.T) {
	t.Parallel()
	const leg = "  lv|raid1|partial\n  [lv_rimage_1]|linear|partial\n  [lv_rimage_0]|linear|"
	for name, change := range map[string]func(*lvmMachine){
		"the disk appears, and is excluded": func(m *lvmMachine) { m.labelled = "DEVNAME=/dev/b\n" },
		"the other leg goes too":            func(m *lvmMachine) { m.hidden = leg + "partial\n" },
	} {
		m := lvmMachine{attr: "wz-pn-", id: stoppedSystemID, local: "two", hidden: leg + "\n", third: goneDisk}
		a, searches := LVM(m.install(t, nil)), 0
		m.env.Runner.Programs["blkid"] = platformtest.Program{
			Do: func(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
				searches++
				if searches == 5 { // Two precede the claim, and two the wait.
					change(&m)
				}
				return m.run(ctx, cmd)
			},
		}
		got := agentstest.Do(t, m.env, a, agents.RGManager, "start", 0, "vg_name=vg")
		if calls := agentstest.CommandLines(m.env.Runner.Calls); got != agents.Generic ||
			strings.Contains(calls, "vgreduce") {
			t.Errorf("%s: status %d after:\n%s", name, got, calls)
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

// If neither LVM nor the kernel can be asked, the volumes may still be active.
func TestLVM_NoProofWithoutTheKernel(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"stop", "status"} {
		m := lvmMachine{lost: true}
		a := LVM(m.install(t, nil))
		// A file in place of the folder makes the listing fail, even for root.
		if err := os.RemoveAll(filepath.Join(m.env.Root, sysBlock)); err != nil {
			t.Fatal(err)
		}
		agentstest.Write(t, m.env, "sys/class/block", "")
		if got := agentstest.Do(t, m.env, a, agents.RGManager, action, 0, "vg_name=vg"); got != agents.Generic {
			t.Errorf("%s: status %d, want %d\n%s", action, got, agents.Generic, m.env.Stdout)
		}
	}
}

func TestExamineLVM(t *testing.T) {
	t.Parallel()
	for want, m := range map[string]lvmMachine{
		"its system ID <nil>":          {id: stoppedSystemID, local: "two"},
		"nothing yet: its first start": {local: "two"},
		"lacks the disk id-b of vg;":   {attr: "wz-pns"},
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

func TestKeepsData(t *testing.T) {
	t.Parallel()
	// The layout is followed by a letter for each leg: x lacks its disk.
	for volume, want := range map[string]bool{
		"linear ": false, "raid0_meta x.": false, "raid1 x.": true, "raid1 xx": false, "mirror .x": true,
		"raid5_ls x..": true, "raid4 xx.": false, "raid6_zr xx...": true, "raid6 xxx..": false,
		"raid10 x..x": true, "raid10 ..xx": false, "raid10 xx.x.x.x.x.x.x.x": false, "thin-pool ": true,
	} {
		segtype, legs, _ := strings.Cut(volume, " ")
		missing := map[int]bool{}
		for i, leg := range legs {
			missing[i] = leg == 'x'
		}
		for range 100 { // The order of a map changes.
			if keepsData(segtype, missing) != want {
				t.Fatalf("%s: want %t", volume, want)
			}
		}
	}
}

func TestIsGroupActive_WithoutSysfs(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	if active, err := IsGroupActive(env.Env, "vg"); active || err != nil {
		t.Errorf("without block devices: %v, %v", active, err)
	}
	if err := env.FS.MkdirAll("/sys/class", 0o755); err != nil {
		t.Fatal(err)
	}
	if err := env.FS.WriteFile("/sys/class/block", nil, 0o644); err != nil { // A file cannot be listed.
		t.Fatal(err)
	}
	if _, err := IsGroupActive(env.Env, "vg"); err == nil {
		t.Error("an unreadable sysfs counts as an inactive group")
	}
}
