package storage

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestFS_OneDiskOrTwo: which devices with one label are the same disk. TestFS_Copy and
// TestDisk_Stacked have the real blkid.
func TestFS_OneDiskOrTwo(t *testing.T) {
	t.Parallel()
	const record = "S:disk/by-label/my\\x20data\nE:ID_FS_TYPE=xfs\n"
	for _, tc := range []struct {
		// found are the lines of blkid; "hangs" is no answer. want is what is mounted, or the two that are refused.
		name, found, want string
		// files are below /sys/class/block.
		files map[string]string
	}{
		{"a copy", "DEVNAME=/dev/sda DEVNAME=/dev/sdb", "/dev/sda and /dev/sdb", nil},
		{"multipath", "DEVNAME=/dev/sda DEVNAME=/dev/sdb DEVNAME=/dev/dm-0", "/dev/dm-0",
			map[string]string{"sda/holders/dm-0": "", "sdb/holders/dm-0": ""}},
		{"multipath without udev", "DEVNAME=/dev/sda DEVNAME=/dev/mapper/m", "/dev/mapper/m",
			map[string]string{"sda/holders/dm-0": "", "dm-0/dm/name": "m\n"}},
		{"a partition of multipath", "DEVNAME=/dev/sda1 DEVNAME=/dev/dm-1", "/dev/dm-1",
			map[string]string{"sda/holders/dm-0": "", "dm-0/holders/dm-1": ""}},
		{"multipath and its copy", "DEVNAME=/dev/sda DEVNAME=/dev/sdb DEVNAME=/dev/dm-0 DEVNAME=/dev/dm-1",
			"/dev/dm-0 and /dev/dm-1",
			map[string]string{"sda/holders/dm-0": "", "sdb/holders/dm-1": ""}},
		{"a copy beside multipath that cannot be read", "DEVNAME=/dev/sda DEVNAME=/dev/sdb", "/dev/sda and /dev/sdb",
			map[string]string{"sda/holders/dm-0": ""}},
		{"two paths without multipath", "DEVNAME=/dev/sda DEVNAME=/dev/sdb", "/dev/sda",
			map[string]string{"sda/device/wwid": "naa.6005\n", "sdb/device/wwid": "naa.6005\n"}},
		{"a copy on the same disk", "DEVNAME=/dev/sda1 DEVNAME=/dev/sda2", "/dev/sda1 and /dev/sda2",
			map[string]string{"sda/device/wwid": "naa.6005\n"}},
		{"a name that the vendor made up", "DEVNAME=/dev/sda DEVNAME=/dev/sdb", "/dev/sda and /dev/sdb",
			map[string]string{"sda/device/wwid": "t10.DISK\n", "sdb/device/wwid": "t10.DISK\n"}},
		{"btrfs on two disks", "DEVNAME=/dev/sda UUID=u UUID_SUB=1 DEVNAME=/dev/sdb UUID=u UUID_SUB=2",
			"/dev/sda", nil},
		{"a copy of btrfs", "DEVNAME=/dev/sda UUID=u UUID_SUB=1 DEVNAME=/dev/sdb UUID=u UUID_SUB=1",
			"/dev/sda and /dev/sdb", nil},
		{"another btrfs", "DEVNAME=/dev/sda UUID=u UUID_SUB=1 DEVNAME=/dev/sdb UUID=v UUID_SUB=2",
			"/dev/sda and /dev/sdb", nil},
		{"the original has lost its path", "DEVNAME=/dev/sdb", "/dev/sdb and /dev/sda (unreadable)",
			map[string]string{"sda/dev": "8:0\n"}},
		{"one of two paths is lost", "DEVNAME=/dev/sdb", "/dev/sdb",
			map[string]string{"sda/dev": "8:0\n", "sda/device/wwid": "naa.6005\n", "sdb/device/wwid": "naa.6005\n"}},
		{"another node has renamed the copy", "DEVNAME=/dev/sda", "/dev/sda", map[string]string{"sdb/dev": "8:16\n"}},
		{"another disk hangs", "hangs", "/dev/sda", map[string]string{"sda/dev": "8:0\n"}},
		{"another disk hangs, and udev knows a copy", "hangs", "/dev/sda and /dev/sdb",
			map[string]string{"sda/dev": "8:0\n", "sdb/dev": "8:16\n"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := agentstest.EnvWithMounts(t, "", "blkid", "dd")
			if strings.Contains(tc.name, "lost") {
				env.Runner.Programs["dd"] = platformtest.Program{Result: platform.Result{ExitCode: 1}}
			}
			env.Runner.Programs["blkid"] = platformtest.Program{Stdout: strings.ReplaceAll(tc.found, " ", "\n"),
				Result: platform.Result{TimedOut: tc.found == "hangs"}}
			agentstest.Write(t, env, "run/udev/data/b8:0", record)
			agentstest.Write(t, env, "run/udev/data/b8:16", record)
			for _, part := range []string{"1", "2"} {
				agentstest.Write(t, env, sysBlock+"sda/sda"+part+"/partition", part+"\n")
				if err := os.Symlink("sda/sda"+part, filepath.Join(env.Root, sysBlock, "sda"+part)); err != nil {
					t.Fatal(err)
				}
			}
			for file, text := range tc.files {
				agentstest.Write(t, env, sysBlock+file, text)
			}
			status, said := agents.OK, "mounting "+tc.want+" on /m"
			if strings.Contains(tc.want, " and ") {
				status, said = agents.BadArguments, "is ambiguous: "+tc.want+" have that name"
			}
			for _, name := range []string{"LABEL=my data", `/dev/disk/by-label/my\x20data`} {
				for _, a := range []*agents.Agent{FS(agents.Machine{}), ClusterFS(agents.Machine{})} {
					agentstest.Write(t, env, "proc/self/mountinfo", "")
					before := len(env.Stdout.String())
					start := agentstest.Do(t, env, a, agents.RGManager, "start", 0, "device="+name, "mountpoint=/m")
					log := env.Stdout.String()[before:]
					valid := agentstest.Do(t, env, a, agents.RGManager, "validate-all", 0, "device="+name,
						"mountpoint=/m")
					if start != status || valid != status || !strings.Contains(log, said) {
						t.Errorf("%s %s: start %d, validate-all %d, want %d and %q in:\n%s",
							a.Type, name, start, valid, status, said, log)
					}
				}
			}
			if calls := agentstest.CommandLines(env.Runner.Calls); strings.Count(calls, "-t LABEL=my data") != 8 {
				t.Errorf("programs:\n%s", calls)
			}
		})
	}
}

// TestMounters_StopGoesByTheNote: what a stop unmounts after the start has mounted /dev/sda
// or srv:/a on /m.
func TestMounters_StopGoesByTheNote(t *testing.T) {
	t.Parallel()
	const disk, share = "device=/dev/sda fstype=ext4", "host=srv export=/a"
	for _, tc := range []struct {
		// mounted is the source that the kernel shows after the start, and later the table at the stop.
		name, start, mounted, later, diskseq, stop, want string
	}{
		{"another device is configured now", disk, "/dev/sda", "", "1", "device=/dev/sdb mountpoint=/m", "/m"},
		{"another mount point is configured now", share, "srv:/a", "", "1", share + " mountpoint=/n", "/m"},
		{"the kernel has another name for it", share, "srv:/b", "", "1", share + " mountpoint=/m", "/m"},
		{"it was moved", disk, "/dev/sda", "5 1 8:0 / /n rw - ext4 /dev/sda rw\n", "1", disk + " mountpoint=/m", "/n"},
		{"another disk has its name now", disk, "/dev/sda", "5 1 8:0 / /n rw - ext4 /dev/sda rw\n", "2",
			disk + " mountpoint=/m", ""},
		{"its name is gone, and another disk is in its place", disk, "/dev/sda",
			"5 1 8:16 / /m rw - ext4 /dev/sdb rw\n", "1",
			"device=LABEL=gone mountpoint=/m", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env, a, unmounted := agentstest.EnvWithMounts(t, ""), FS(agents.Machine{}), ""
			env.Env.FS = blockFS{env.Env.FS}
			if tc.start == share {
				a = NetFS(agents.Machine{})
			}
			env.Runner.Programs["mount"] = tableSetter(t, env, "5 1 8:0 / /m rw - x "+tc.mounted+" rw\n", new(string))
			env.Runner.Programs["umount"] = tableSetter(t, env, "", &unmounted)
			agentstest.Write(t, env, sysBlock+"sda/diskseq", "1\n")
			for _, action := range []string{"start", "status", "start"} {
				if got := agentstest.Do(t, env, a, agents.RGManager, action, 0,
					strings.Fields(tc.start+" mountpoint=/m quick_status=1")...); got != agents.OK {
					t.Fatalf("%s: %d\n%s", action, got, env.Stdout)
				}
			}
			agentstest.Write(t, env, sysBlock+"sda/diskseq", tc.diskseq+"\n")
			if tc.later != "" {
				agentstest.Write(t, env, "proc/self/mountinfo", tc.later)
			}
			if got := agentstest.Do(t, env, a, agents.RGManager, "stop", 0,
				strings.Fields(tc.stop)...); got != agents.OK || unmounted != tc.want {
				t.Errorf("status %d after the unmount of %q, want %q\n%s", got, unmounted, tc.want, env.Stdout)
			}
		})
	}
}

// tableSetter is a program that leaves a mount table, and notes its last word.
func tableSetter(t *testing.T, env *platformtest.Env, mountinfo string, last *string) platformtest.Program {
	return platformtest.Program{Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
		*last = cmd.Args[len(cmd.Args)-1]
		agentstest.Write(t, env, "proc/self/mountinfo", mountinfo)
		return platform.Result{}, nil
	}}
}

// TestFS_Spared: whom force_unmount does not kill. The case fs-copy-and-chroot of tools/vmlab has the real udevd.
func TestFS_Spared(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, program, group, what, pids string
		want                             bool
	}{
		{"udevd", "udevadm", "/system.slice/systemd-udevd.service/udev", copyOnly, "7", true},
		{"a unit with a sandbox", "chronyd", "/system.slice/chrony.service", copyOnly, "7", true},
		{"an instance of one", "openvpn", "/system.slice/system-openvpn.slice/openvpn@a.service", copyOnly, "7", true},
		{"one that has a file open", "chronyd", "/system.slice/chrony.service", "fd 3", "7", false},
		{"a container", "sh", "/system.slice/box.service", copyOnly, "7\t1", false},
		{"a server of the cluster", "httpd", "/system.slice/haobox-rgmanager.service/apache:web",
			copyOnly, "7", false},
		{"a server beside the agent", "httpd", "/system.slice/pacemaker.service", copyOnly, "7", false},
		{"udevd with a file open", "udevadm", "/system.slice/systemd-udevd.service/udev", "fd 3", "7", true},
		{"corosync", "corosync", "/system.slice/corosync.service", "cwd", "7", true},
		{"a person's command", "systemd-cat", "/user.slice/user-0.slice/session-1.scope", "cwd", "7", false},
		{"a command of cron", "udevadm", "/system.slice/cron.service", "fd 1", "7", false},
		{"a script's command", "udevadm", "/system.slice/haobox-rgmanager.service/haobox:script:x", "cwd", "7", false},
		{"a person", "sh", "/user.slice/user-0.slice/session-1.scope", copyOnly, "7", false},
	} {
		env := platformtest.NewEnv(t)
		agentstest.Write(t, env, "proc/self/cgroup", "0::/system.slice/pacemaker.service\n")
		agentstest.Write(t, env, "proc/7/cgroup", "0::"+tc.group+"\n")
		agentstest.Write(t, env, "proc/7/status", "Name:\tx\nUid:\t0\t0\t0\t0\nNSpid:\t"+tc.pids+"\n")
		if err := os.Symlink("/usr/bin/"+tc.program, filepath.Join(env.Root, "proc/7/exe")); err != nil {
			t.Fatal(err)
		}
		if got := isSpared((&agents.Call{Env: env.Env}),
			User{Process: agents.Process{PID: 7}, What: tc.what}); got != tc.want {
			t.Errorf("%s: spared is %v, want %v", tc.name, got, tc.want)
		}
	}
}
