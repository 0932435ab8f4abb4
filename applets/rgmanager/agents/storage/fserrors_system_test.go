//go:build linux && system

package storage

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform/testskip"
	disks "github.com/haobox/haobox/platform/volume"
)

// TestFS_ShutDown: a file system that has given up is still mounted "rw", and fails the shallowest check.
func TestFS_ShutDown(t *testing.T) {
	testskip.IfForeign(t, "mkfs, losetup and mount")
	const shutdown, withoutFlush = 0x8004587d, 2 // ioctl_xfs_goingdown(2), which ext4 has too
	f := newFS(t, FS(agentstest.RealMachine()), loopDevice(t, 16*mib, "mkfs.ext4", "-q"), "fstype=ext4")
	f.want(agents.OK, "start", 0)
	f.want(agents.OK, "status", 0)
	dir, err := os.Open(f.point)
	if err != nil {
		t.Fatal(err)
	}
	err = unix.IoctlSetPointerInt(int(dir.Fd()), shutdown, withoutFlush)
	dir.Close()
	if err != nil || !disks.IsShutDown(f.point) { // older kernels show nothing in the mount table
		t.Errorf("the shutdown is not seen: %v", err)
	}
	f.want(agents.Generic, "status", 0)
	f.want(agents.OK, "stop", 0)
}

// TestFS_StopOfAnUnreadableDisk: blkid finds no label on a disk that it cannot read. That does not make the mount
// somebody else's.
func TestFS_StopOfAnUnreadableDisk(t *testing.T) {
	testskip.IfForeign(t, "mkfs, losetup and mount")
	label, _ := newNames()
	device := loopDevice(t, 16*mib, "mkfs.ext4", "-q", "-L", label)
	f := newFS(t, FS(agentstest.RealMachine()), "LABEL="+label, "fstype=ext4")
	runTool(t, "mount", "--mkdir", device, f.point) // so there is no record
	f.want(agents.OK, "stop", 0, "device=LABEL=other"+label)
	runTool(t, "truncate", "-s", "0", runTool(t, "losetup", "-nO", "BACK-FILE", device))
	runTool(t, "losetup", "-c", device)
	f.want(agents.Generic, "stop", 0)
}
