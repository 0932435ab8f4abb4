//go:build linux && system

// This file makes loop devices for tests, with the sector size of one's
// choice. It needs root and the kernel's loop driver, and no programs.

package platformtest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/testskip"
)

// attempts is how often Loop asks for a free device, which another process may take first. Our choice.
const attempts = 100

// Loop returns the path of a loop device of size bytes, all zero, and that of
// the file behind it. Both are removed at the end of the test. sector is the sector size in bytes. The test is
// skipped if the kernel has no loop driver.
func Loop(t testing.TB, size int64, sector int) (device, file string) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Fatal("loop devices need root")
	}
	file = filepath.Join(t.TempDir(), "disk")
	backing, err := os.OpenFile(file, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer backing.Close()
	if err := backing.Truncate(size); err != nil {
		t.Fatal(err)
	}
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		testskip.Kernel(t, "loop", fmt.Sprintf("open /dev/loop-control: %v", err))
	}
	defer control.Close()
	for range attempts {
		n, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			t.Fatalf("get a free loop device: %v", err)
		}
		device = fmt.Sprintf("/dev/loop%d", n)
		if err := node(device, n); err != nil {
			t.Fatal(err)
		}
		loop, err := os.OpenFile(device, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		// LoopConfig.Size is the kernel's block_size.
		err = unix.IoctlLoopConfigure(int(loop.Fd()), &unix.LoopConfig{Fd: uint32(backing.Fd()), Size: uint32(sector)})
		loop.Close()
		switch {
		case errors.Is(err, unix.EBUSY):
			continue // Another process has taken the device.
		case err != nil:
			t.Fatalf("set up %s with sectors of %d: %v", device, sector, err)
		}
		t.Cleanup(func() { detachLoop(t, device) })
		return device, file
	}
	t.Fatalf("no free loop device in %d attempts", attempts)
	return "", ""
}

// node creates the device file if it is missing, as on a machine without udev.
func node(device string, minor int) error {
	if _, err := os.Stat(device); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	const loopMajor = 7 // Documentation/admin-guide/devices.txt
	err := unix.Mknod(device, unix.S_IFBLK|0o600, int(unix.Mkdev(loopMajor, uint32(minor))))
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	return err
}

// detachLoop takes the file from below a loop device. While others have it open
// the device vanishes when they close it.
func detachLoop(t testing.TB, device string) {
	t.Helper()
	loop, err := os.OpenFile(device, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer loop.Close()
	if err := unix.IoctlSetInt(int(loop.Fd()), unix.LOOP_CLR_FD, 0); err != nil && !errors.Is(err, unix.ENXIO) {
		t.Errorf("detach %s: %v", device, err)
	}
}
