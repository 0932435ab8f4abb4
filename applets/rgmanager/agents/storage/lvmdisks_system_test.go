//go:build linux && system

package storage

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/testskip"
)

// lvmNode is the real LVM with the settings and the hints of one node. It works on the metadata only, so the kernel
// needs no device mapper, and all volumes are of the kind that LVM skips at activation.
type lvmNode struct {
	t *testing.T
	// dir has the folders etc and run, which the node's programs see as /etc/lvm and /run/lvm.
	dir, name string
	disks     []string
}

// newLVMNodes returns two nodes that share two blank disks.
func newLVMNodes(t *testing.T) (n1, n2 lvmNode, disks []string) {
	t.Helper()
	testskip.IfNoGuestProgram(t, "vgcreate", "losetup", "unshare", "blkid")
	disks = []string{loopDevice(t, 32*mib), loopDevice(t, 32*mib)}
	n1, n2 = lvmNode{t, t.TempDir(), "n1", disks}, lvmNode{t, t.TempDir(), "n2", disks}
	for _, n := range []lvmNode{n1, n2} {
		runTool(t, "mkdir", "-p", "/run/lvm", n.dir+"/etc", n.dir+"/run")
		n.configure(disks, "")
	}
	return n1, n2, disks
}

// configure writes an lvm.conf whose filter accepts some disks.
func (n lvmNode) configure(accepted []string, more string) {
	n.t.Helper()
	text := fmt.Sprintf("global/activation=0\nglobal/system_id_source=\"lvmlocal\"\nlocal/system_id=%q\n"+
		"devices/obtain_device_list_from_udev=0\ndevices/global_filter=[\"a|^(%s)$|\",\"r|.*|\"]\n%s\n",
		n.name, strings.Join(accepted, ")$|\",\"a|^("), more)
	if err := os.WriteFile(n.dir+"/etc/lvm.conf", []byte(text), 0o644); err != nil {
		n.t.Fatal(err)
	}
}

func (n lvmNode) wrap(args []string) []string {
	const script = `mount --bind "$0/etc" /etc/lvm && mount --bind "$0/run" /run/lvm && exec "$@"`
	return append([]string{"unshare", "--mount", "sh", "-c", script, n.dir}, args...)
}

// run runs a command that must succeed, and returns the words of its standard output.
func (n lvmNode) run(args ...string) string {
	n.t.Helper()
	args = n.wrap(args)
	cmd, stderr := exec.Command(args[0], args[1:]...), new(strings.Builder)
	cmd.Stderr = stderr
	out, err := cmd.Output()
	if err != nil {
		n.t.Fatalf("%s on %s: %v\n%s", args[6:], n.name, err, stderr)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

// onLVMNode runs every program on a node.
type onLVMNode struct {
	platform.Runner
	node lvmNode
}

func (r onLVMNode) wrap(cmd platform.Cmd) platform.Cmd {
	cmd.Path, cmd.Args = "/usr/bin/unshare", r.node.wrap(cmd.Args)
	return cmd
}

func (r onLVMNode) Start(ctx context.Context, cmd platform.Cmd) (platform.Process, error) {
	return r.Runner.Start(ctx, r.wrap(cmd))
}

func (r onLVMNode) Run(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
	return r.Runner.Run(ctx, r.wrap(cmd))
}

// try returns what the readiness check says of the group "vg", and the status and log of a start after it.
func (n lvmNode) try() (notReady string, status int, log string) {
	n.t.Helper()
	env, machine := agentstest.RealEnv(n.t), agentstest.RealMachine()
	env.Env.Runner = onLVMNode{env.Env.Runner, n}
	env.Env.Hostname = func() (string, error) { return n.name, nil }
	machine.IsLocalHost = func(context.Context, platform.Env, string) bool { return false }
	machine.Manager = func(platform.Env) api.Client {
		return api.Client{Dial: func(context.Context, api.Daemon) (net.Conn, error) { return nil, os.ErrNotExist }}
	}
	_, err := ExamineLVM(n.t.Context(), env.Env, machine, []agents.Param{{Name: "vg_name", Value: "vg"}}, nil)
	if err == nil {
		c := FileSystem{Type: "fs", Params: map[string]string{"device": "/dev/vg/data"}}.call(env.Env)
		err = examineVolume(n.t.Context(), c)
	}
	if err != nil {
		notReady = err.Error()
	}
	status = agentstest.Do(n.t, env, LVM(machine), agents.RGManager, "start", 0, "vg_name=vg")
	return notReady, status, env.Stdout.String()
}

// makeMirror makes the RAID 1 volume "data". lvcreate would need the device mapper, so its parts are made as plain
// volumes, and joined in the metadata.
func (n lvmNode) makeMirror() {
	n.t.Helper()
	for i, disk := range n.disks {
		for _, part := range []string{"image", "meta"} {
			n.run("lvcreate", "-y", "-an", "-Zn", "-l1", "-n", fmt.Sprintf("PART%s_%d", part, i), "vg", disk)
		}
	}
	file := filepath.Join(n.dir, "metadata")
	n.run("vgcfgbackup", "-f", file, "vg")
	text := strings.NewReplacer("PART", "data_r", `, "VISIBLE"`, "", "logical_volumes {", `logical_volumes { data {
		id = "aaaaaa-aaaa-aaaa-aaaa-aaaa-aaaa-aaaaaa" status = ["READ", "WRITE", "VISIBLE"] flags = ["ACTIVATION_SKIP"]
		segment_count = 1 segment1 { start_extent = 0 extent_count = 1 type = "raid1" device_count = 2
		region_size = 4096 raids = ["data_rmeta_0", "data_rimage_0", "data_rmeta_1", "data_rimage_1"] } }`,
	).Replace(runTool(n.t, "cat", file))
	if err := os.WriteFile(file, []byte(text+"\n"), 0o600); err != nil {
		n.t.Fatal(err)
	}
	n.run("vgcfgrestore", "-y", "-f", file, "vg")
}

// A mirror gets its second disk on n1, after n2 has seen that disk blank. Then the group moves to n2.
func TestLVM_MirrorOnANewDisk(t *testing.T) {
	t.Parallel()
	const whole, excluded = "linear linear", `/dev/loop\d+ is a disk of vg, but LVM on this node does not use it; run`
	for _, tc := range []struct {
		name string
		// prepare runs before the move. It may be nil.
		prepare func(n1, n2 lvmNode)
		// notReady is a pattern for the readiness of n2, and legs are the types of the legs after its start.
		notReady, legs string
		status         int
	}{
		{name: "stale hints", notReady: "^$", legs: whole},
		{name: "reports with another layout", notReady: "^$", legs: whole, prepare: func(_, n2 lvmNode) {
			n2.configure(n2.disks, "report { compact_output=1 compact_output_cols=\"vg_tags\" prefixes=1\n"+
				"output_format=\"json\" columns_as_rows=1 list_item_separator=\";\" }\n"+
				"log { command_names=1 prefix=\"lvm: \" report_command_log=1 }")
		}},
		{name: "a filter rejects the disk", notReady: excluded, legs: whole, status: agents.Generic,
			prepare: func(_, n2 lvmNode) { n2.configure(n2.disks[:1], "") }},
		{name: "the devices file lacks the disk", notReady: excluded, legs: whole, status: agents.Generic,
			prepare: func(_, n2 lvmNode) {
				n2.configure(n2.disks, "devices/use_devicesfile=1")
				n2.run("lvm", "lvmdevices", "--adddev", n2.disks[0])
			}},
		{name: "the disk was away for a while", notReady: "is back, but vg still marks it", legs: whole,
			prepare: func(n1, _ lvmNode) { n1.run("vgchange", "--devices", n1.disks[0], "--addtag", "x", "vg") }},
		{name: "the disk is lost", notReady: "This node lacks the disk", legs: "linear error",
			prepare: func(n1, _ lvmNode) { n1.run("wipefs", "--all", n1.disks[1]) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			n1, n2, disks := newLVMNodes(t)
			n1.run("vgcreate", "--setautoactivation", "n", "--addtag", pairPrefix+"n1=n1", "vg", disks[0])
			n2.run("vgs", "--foreign")
			n1.run("vgextend", "vg", disks[1])
			n1.makeMirror()
			n1.run("vgchange", "--yes", "--systemid", stoppedSystemID, "vg")
			n1.configure(disks, fmt.Sprintf("local/extra_system_ids=[%q]", stoppedSystemID))
			if tc.prepare != nil {
				tc.prepare(n1, n2)
			}
			report := []string{"vgs", "--foreign", "--noheadings", "-o", "vg_seqno,vg_attr,systemid", "vg"}
			before := n1.run(report...)
			notReady, status, log := n2.try()
			legs := n1.run("lvs", "--foreign", "--noheadings", "-a", "-o", "segtype", "-S", "lv_name=~rimage", "vg")
			if !regexp.MustCompile(tc.notReady).MatchString(notReady) || status != tc.status || legs != tc.legs {
				t.Errorf("readiness %q, status %d, legs %q; want %q, %d, %q\n%s",
					notReady, status, legs, tc.notReady, tc.status, tc.legs, log)
			}
			switch after := n1.run(report...); {
			case tc.status != agents.OK && after != before:
				t.Errorf("a refused start has changed the group from %q to %q", before, after)
			case tc.status == agents.OK && !strings.HasSuffix(after, " wz--n- n2"):
				t.Errorf("the group is %q, want it complete and owned by n2\n%s", after, log)
			}
		})
	}
}

// A mirror loses a disk for good. The command that the readiness check names makes the other node ready again.
func TestLVM_AdviceForALostDisk(t *testing.T) {
	t.Parallel()
	n1, n2, disks := newLVMNodes(t)
	n1.run("vgcreate", "--setautoactivation", "n", "--addtag", pairPrefix+"n1=n1", "vg", disks[0], disks[1])
	n1.makeMirror()
	n1.run("wipefs", "--all", disks[1])
	notReady, _, _ := n2.try() // The start fails, because n1 has the group.
	advice := regexp.MustCompile(`run "(vgreduce .*)"`).FindStringSubmatch(notReady)
	if advice == nil {
		t.Fatalf("readiness %q", notReady)
	}
	n1.run(strings.Fields(advice[1])...)
	if notReady, _, _ = n2.try(); notReady != "" {
		t.Errorf("readiness after the advice: %q", notReady)
	}
}

// n1 makes a group, or extends one, on a disk that n2 has seen blank. Then the group moves to n2.
func TestLVM_VolumeOnANewDisk(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"vgcreate", "vgextend"} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			n1, n2, disks := newLVMNodes(t)
			n1.run("vgcreate", map[string]string{"vgcreate": "other", "vgextend": "vg"}[command], disks[0])
			n2.run("vgs", "--foreign")
			n1.run(command, "vg", disks[1])
			n1.run("lvcreate", "-an", "-ky", "-Zn", "-l1", "-n", "data", "vg", disks[1])
			n1.run("vgchange", "--yes", "--systemid", stoppedSystemID, "vg")
			if notReady, status, log := n2.try(); notReady != "" || status != agents.OK {
				t.Fatalf("readiness %q, status %d\n%s", notReady, status, log)
			}
			// The administrator's commands use the hints.
			if got := n2.run("vgs", "--noheadings", "-o", "vg_attr,systemid", "vg"); got != "wz--n- n2" {
				t.Errorf("vgs on n2 says %q", got)
			}
		})
	}
}
