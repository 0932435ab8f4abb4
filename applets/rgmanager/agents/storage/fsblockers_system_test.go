//go:build linux && system

package storage

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform/blockdev"
	"github.com/haobox/haobox/platform/testskip"
)

func wantFree(t *testing.T, device string) {
	t.Helper()
	if held, err := blockdev.Held(device); held || err != nil {
		t.Errorf("after the stop %s is still held: %v, %v", device, held, err)
	}
}

// TestFS_Copy: a copy of the disk appears while the file system is mounted. The service goes
// on and stops, and then does not start by that name.
func TestFS_Copy(t *testing.T) {
	testskip.IfForeign(t, "mkfs, losetup and mount")
	label, uuid := newNames()
	for _, name := range []string{"LABEL=" + label, "UUID=" + uuid, "/dev/disk/by-uuid/" + uuid} {
		t.Run(name, func(t *testing.T) {
			// The copy has the lower number, so blkid names it first.
			second := loopDevice(t, 8*mib)
			first := loopDevice(t, 8*mib, "mkfs.ext4", "-q", "-L", label, "-U", uuid)
			f := newFS(t, FS(agentstest.RealMachine()), name, "fstype=ext4")
			f.want(agents.OK, "start", 0)
			runTool(t, "dd", "if="+first, "of="+second, "bs=1M", "conv=fsync")
			f.want(agents.OK, "status", 20)
			f.want(agents.OK, "start", 0)
			f.want(agents.BadArguments, "restart", 0)
			f.want(agents.OK, "status", 0)
			f.want(agents.OK, "stop", 0)
			wantFree(t, first)
			f.want(agents.BadArguments, "start", 0)
			if out := f.env.Stdout.String(); !strings.Contains(out, second+" and "+first) &&
				!strings.Contains(out, first+" and "+second) {
				t.Errorf("the disks are not named:\n%s", out)
			}
			f.want(agents.OK, "stop", 0)
			runTool(t, "wipefs", "-a", second)
			f.want(agents.OK, "start", 0)
			// Now the name leads to the copy alone.
			runTool(t, "mkfs.ext4", "-q", "-L", label, "-U", uuid, second)
			runTool(t, "e2label", first, "other")
			f.want(agents.OK, "status", 20)
			f.want(agents.OK, "stop", 0)
			wantFree(t, first)
			runTool(t, "wipefs", "-a", first, second)
		})
	}
}

// TestDisk_Stacked: a device-mapper device and the disk below it are one, as with multipath.
func TestDisk_Stacked(t *testing.T) {
	testskip.IfNoGuestProgram(t, "dmsetup", "losetup", "mkswap", "blkid")
	if text, err := os.ReadFile("/proc/devices"); err != nil || !strings.Contains(string(text), " device-mapper\n") {
		testskip.Kernel(t, "dm_mod", "no device-mapper in /proc/devices")
	}
	name, _ := newNames()
	f := newFS(t, FS(agentstest.RealMachine()), "LABEL="+name)
	lower := loopDevice(t, mib, "mkswap", "-L", name)
	runTool(t, "dmsetup", "create", "--noudevsync", name, "--table", "0 2048 linear "+lower+" 0")
	t.Cleanup(func() { _ = exec.Command("dmsetup", "remove", "--noudevsync", "--retry", name).Run() })
	runTool(t, "dmsetup", "mknodes")
	f.want(agents.OK, "validate-all", 0)
	second := loopDevice(t, mib, "mkswap", "-L", name)
	f.want(agents.BadArguments, "validate-all", 0)
	if out := f.env.Stdout.String(); !strings.Contains(out, "/dev/mapper/"+name) ||
		!strings.Contains(out, second) ||
		strings.Contains(out, lower+" ") {
		t.Errorf("want the upper device and %s in:\n%s", second, out)
	}
}

// sparingOtherTests returns a real machine that signals only processes of this mount namespace. force_unmount kills
// whoever has a loop device open, and the tests of the quorum disk, which run at the same time, look at all devices.
func sparingOtherTests() agents.Machine {
	m := agentstest.RealMachine()
	kill := m.Kill
	m.Kill = func(pid, signal int) error {
		ours, _ := os.Readlink("/proc/self/ns/mnt")
		if theirs, _ := os.Readlink(agents.ProcFile(pid, "ns/mnt")); theirs != ours {
			return os.ErrPermission
		}
		return kill(pid, signal)
	}
	return m
}

// TestFS_Blockers: without force_unmount a stop names what keeps the file system. With it, the
// stop frees that, and nothing else.
func TestFS_Blockers(t *testing.T) {
	// Its cases are not parallel: see TestFS_HeldElsewhere.
	testskip.IfForeign(t, "mkfs, losetup, unshare and mount")
	const wait = "; echo ready; read x <&4"
	for _, tc := range []struct {
		// block runs in the file system, and $1 is a folder outside. hold runs on until it is
		// killed. after must succeed at the end.
		name, block, hold, named, after string
	}{
		{name: "mounts below, one in use",
			block: `mkdir a; mount -t tmpfs t a; mkdir a/b; mount -t tmpfs t a/b; mount -t tmpfs t a/b`,
			hold:  `cd a/b` + wait, named: "the mount of t on "},
		{name: "a chroot with the node's mounts", named: "/chroot/pts",
			block: `mount -t tmpfs t $1; mount --make-shared $1; mkdir $1/pts chroot; mount -t tmpfs t $1/pts; ` +
				`mount --rbind $1 chroot`,
			after: `mountpoint $1/pts`},
		{name: "bind mounts, the last one in use", block: `mkdir $1/a $1/b; mount --bind . $1/a; mount --bind . $1/b`,
			hold: `:` + wait, named: ": cwd "},
		{name: "an image that is mounted elsewhere, and in use",
			block: `truncate -s 2M i; mkfs.ext2 -q i; mount -o loop i $1`,
			hold:  `cd $1` + wait, named: "/i on ", after: `! mountpoint $1`},
		{name: "a loop device that is open", block: `truncate -s 1M i; losetup -f --show i >$1/loop`,
			hold: `cd /; exec 5<$(cat $1/loop)` + wait, named: "the loop device "},
		{name: "a swap file", block: `dd if=/dev/zero of=s bs=1M count=1; chmod 600 s; mkswap s; swapon s`,
			named: "the swap space "},
		{name: "an overlay",
			block: `mkdir l u w; mount -t overlay -o lowerdir=$PWD/l,upperdir=$PWD/u,workdir=$PWD/w o $1`,
			hold:  `cd $1` + wait, named: "the overlay on "},
		{name: "a socket", named: ": socket ", hold: `exec perl -MSocket -e 'socket(S, AF_UNIX, SOCK_STREAM, 0);
			bind(S, pack_sockaddr_un("$ENV{PWD}/s")) or die; chdir "/"; $| = 1; print "ready\n"; sleep'`},
		// A namespace can be kept only by one that the kernel counts as older, which holds on one processor.
		{name: "a namespace without a process", named: "in the namespace ",
			block: `mount -t tmpfs t $1; mount --make-private $1; touch $1/ns; cd /
				for cpu in $(seq 0 $(($(nproc --all) - 1))); do
					taskset -c $cpu unshare --mount=$1/ns true && break
				done`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			device, outside := loopDevice(t, 16*mib, "mkfs.ext4", "-q"), t.TempDir()
			f := newFS(t, FS(sparingOtherTests()), device, "fstype=ext4")
			t.Cleanup(func() {
				_ = exec.Command("sh", "-c", `swapoff $2/s; umount -lR $1/* $1`, "sh", outside, f.point).Run()
			})
			f.want(agents.OK, "start", 0)
			runTool(t, "sh", "-ec", `cd $2; `+tc.block, "sh", outside, f.point)
			if tc.hold != "" {
				holderOf(t, f.point, tc.hold, outside)
			}
			real := f.env.Env.Clock
			f.env.Env.Clock = f.env.Clock // for the pauses between the tries
			f.want(agents.Generic, "stop", 0)
			if _, errors, _ := strings.Cut(f.env.Stdout.String(), "<err>"); !strings.Contains(errors, tc.named) {
				t.Errorf("no error with %q in:\n%s", tc.named, f.env.Stdout)
			}
			f.env.Env.Clock = real
			f.want(agents.OK, "stop", 0, "force_unmount=1")
			wantFree(t, device)
			runTool(t, "sh", "-ec", tc.after, "sh", outside)
		})
	}
}

// TestFS_Frozen: a file system that a backup has left frozen unmounts, but would keep its device.
func TestFS_Frozen(t *testing.T) {
	testskip.IfForeign(t, "mkfs, losetup and mount")
	device := loopDevice(t, 16*mib, "mkfs.ext4", "-q")
	f := newFS(t, FS(agentstest.RealMachine()), device, "fstype=ext4", "force_unmount=1")
	f.want(agents.OK, "start", 0)
	runTool(t, "fsfreeze", "--freeze", f.point)
	f.want(agents.OK, "stop", 0)
	wantFree(t, device)
}

// TestFS_CopyOfADaemon: a daemon that the node needs loses its copy of the mount, and lives.
func TestFS_CopyOfADaemon(t *testing.T) {
	testskip.IfForeign(t, "mkfs, losetup, unshare and mount")
	device, daemon := loopDevice(t, 16*mib, "mkfs.ext4", "-q"), filepath.Join(t.TempDir(), "systemd-of-the-test")
	runTool(t, "cp", "/bin/sh", daemon)
	f := newFS(t, FS(agentstest.RealMachine()), device, "fstype=ext4", "force_unmount=1")
	f.want(agents.OK, "start", 0)
	cmd := holderOf(t, "/", `exec unshare -m --propagation private "$1" -c 'echo ready; read x <&4'`, daemon)
	f.want(agents.OK, "stop", 0)
	wantFree(t, device)
	if !agents.Alive(&agents.Call{Env: f.env.Env}, cmd.Process.Pid) {
		t.Errorf("the daemon was killed:\n%s", f.env.Stdout)
	}
}
