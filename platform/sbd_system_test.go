//go:build linux && system

package platform_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/sbd"
	"github.com/haobox/haobox/platform/testskip"
)

// TestSend_RealSBD sends poison pills with the real sbd, to loop devices.
func TestSend_RealSBD(t *testing.T) {
	t.Parallel()
	testskip.IfNoGuestProgram(t, "sbd")
	for _, tc := range []struct{ disks, fault string }{
		{"good", ""},
		{"old", ""},
		{"good good refusing", ""},
		{"gone good good", ""},
		{"refusing", "is on 0 of 1 disks"},
		{"good refusing refusing", "is on 1 of 3 disks"},
		{"old,refusing", "is on 0 of 1 disks"},
		{"old,refusing good refusing", "is on 1 of 3 disks"},
		{"readonly", "is read-only on this node"},
	} {
		t.Run(tc.disks, func(t *testing.T) {
			t.Parallel()
			var devices []string
			for kind := range strings.FieldsSeq(tc.disks) {
				devices = append(devices, sbdDisk(t, kind, "n2"))
			}
			err := realSBD(t).Send(t.Context(), devices, "n2", "reset")
			if (err == nil) != (tc.fault == "") || !strings.Contains(fmt.Sprint(err), tc.fault) {
				t.Errorf("safety rule: got %v, want %q", err, tc.fault)
			}
		})
	}
	t.Run("the victim boots and clears its slot", func(t *testing.T) {
		t.Parallel()
		device := sbdDisk(t, "good", "n2")
		client, seen := realSBD(t), make(chan struct{}, 1)
		client.Env.Runner = pillSpy{client.Env.Runner, seen}
		done := make(chan error)
		go func() { done <- client.Send(t.Context(), []string{device}, "n2", "off") }()
		select {
		case <-seen:
		case err := <-done:
			t.Fatalf("the slot was not read back: %v", err)
		}
		output(t, "sbd", "-d", device, "message", "n2", "clear")
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Run("two long names share a slot", func(t *testing.T) {
		t.Parallel()
		shared := strings.Repeat("n", 63)
		device := sbdDisk(t, "good", shared+"1")
		err := realSBD(t).Send(t.Context(), []string{device}, shared+"2", "reset")
		list := output(t, "sbd", "-d", device, "list")
		if !strings.Contains(fmt.Sprint(err), "more than 63 characters") || !strings.Contains(list, shared+"\tclear") {
			t.Errorf("safety rule: got %v, and the slots %s", err, list)
		}
	})
}

// realSBD returns a client on a host whose name is as long as the kernel allows.
func realSBD(t *testing.T) sbd.Client {
	env := platformtest.NewEnv(t).Env
	env.Clock, env.Runner, env.FS = platform.SystemClock{}, proc.Runner{}, host.NewFS("/")
	env.Hostname = func() (string, error) { return strings.Repeat("h", 64), nil }
	return sbd.Client{Env: env}
}

// pillSpy says when sbd has shown the message "off" to its caller.
type pillSpy struct {
	platform.Runner
	seen chan struct{}
}

func (s pillSpy) Run(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
	var out strings.Builder
	cmd.Stdout = io.MultiWriter(cmd.Stdout, &out)
	res, err := s.Runner.Run(ctx, cmd)
	if strings.Contains(out.String(), "\toff\t") && len(s.seen) == 0 {
		s.seen <- struct{}{}
	}
	return res, err
}

// sbdDisk returns a link to a loop device with one slot. If kind has "old", the slot holds a pill from this host.
// With "refusing", each write fails although the device looks writable, as under another node's reservation.
func sbdDisk(t *testing.T, kind, slot string) string {
	link := filepath.Join(t.TempDir(), "disk")
	if kind == "gone" {
		return link
	}
	fd, err := unix.MemfdCreate("sbd", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fd)
	if err := unix.Ftruncate(fd, 4<<20); err != nil {
		t.Fatal(err)
	}
	attach := func(options ...string) string {
		file := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), fd)
		device := output(t, "losetup", append(options, "-f", "--show", file)...)
		t.Cleanup(func() { exec.Command("losetup", "-d", device).Run() })
		return device
	}
	device := attach()
	output(t, "sbd", "-d", device, "-1", "1", "-2", "0", "-4", "2", "create")
	output(t, "sbd", "-d", device, "allocate", slot)
	if strings.Contains(kind, "old") {
		if err := realSBD(t).Send(t.Context(), []string{device}, slot, "reset"); err != nil {
			t.Fatal(err)
		}
	}
	switch {
	case strings.Contains(kind, "refusing"):
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, unix.F_SEAL_WRITE)
	case kind == "readonly":
		device = attach("-r")
	}
	if err := errors.Join(err, os.Symlink(device, link)); err != nil {
		t.Fatal(err)
	}
	return link
}

func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v: %s", program, args, err, out)
	}
	return strings.TrimSpace(string(out))
}
