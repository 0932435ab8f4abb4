//go:build linux

package qdiskdhost

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// bare is a daemon without a loop, on a machine with these files. Its clock does not wait.
func bare(t *testing.T, files map[string]string) (*daemon.Daemon, *platformtest.Clock) {
	env := platformtest.NewEnv(t)
	env.Env.FS, env.Clock.Auto = host.NewFS(t.TempDir()), true
	err := env.Env.FS.MkdirAll(daemon.RunDir, 0o755)
	for name, text := range files {
		err = errors.Join(err, env.Env.FS.MkdirAll(path.Dir(name), 0o755),
			env.Env.FS.WriteFile(name, []byte(text), 0o644))
	}
	if err != nil {
		t.Fatal(err)
	}
	log := daemon.NewLog(env.Env, daemon.Config{Name: name})
	t.Cleanup(func() { log.Close() })
	return &daemon.Daemon{Env: env.Env, Log: log}, env.Clock
}

// TestArm: the daemon goes by the timeout that the device took. A device that it cannot use is not left armed.
func TestArm(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, nowayout string
		takes          time.Duration
		openErr        error
		says           string
		refused, stops bool
	}{
		{"as asked", "0", 8 * time.Second, nil, "Watchdog /dev/watchdog armed, with a timeout of 8 s", false, false},
		{"longer", "0", 15 * time.Second, nil, "does not support a timeout of 8 s; the nearest one is 15 s",
			false, false},
		{"too short", "0", 3 * time.Second, nil, "it must be at least 4 s", true, true},
		{"nowayout", "1\n", 8 * time.Second, errBroken, "load its module with nowayout=0", true, false},
		{"busy", "0", 0, errBroken, "broken", true, false},
	} {
		d, _ := bare(t, map[string]string{"/dev/watchdog": "", "/sys/class/watchdog/watchdog0/nowayout": tc.nowayout})
		setup, w := oneNode(), &dog{timeout: tc.takes}
		setup.WatchdogTimeout = 8 * time.Second
		_, err := arm(d, "/dev/watchdog", &setup, func(string, time.Duration) (watchdog, error) {
			return w, tc.openErr
		})
		said := fmt.Sprint(err, string(d.Dump()))
		if (err != nil) != tc.refused || !strings.Contains(said, tc.says) || w.stopped.Load() != tc.stops {
			t.Errorf("%s: disarmed %v; it says %s", tc.name, w.stopped.Load(), said)
		}
		if err == nil && setup.Watchdog != tc.takes {
			t.Errorf("%s: the core gets %v", tc.name, setup.Watchdog)
		}
	}
}

// TestAwaitReset: a new daemon leaves the watchdog alone until that has expired, unless the last one disarmed it.
func TestAwaitReset(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		end  func(watchdog, *dog)
		want time.Duration
	}{
		{"stopped", func(w watchdog, _ *dog) { w.Stop() }, 0},
		{"the stop failed", func(w watchdog, d *dog) { d.err = errBroken; w.Stop() }, 20 * time.Second},
		{"abandoned", func(w watchdog, _ *dog) { w.Abandon() }, 20 * time.Second},
		{"killed", func(watchdog, *dog) {}, 20 * time.Second},
	} {
		d, clock := bare(t, nil)
		setup, device := oneNode(), &dog{timeout: 15 * time.Second}
		w, err := arm(d, "/dev/watchdog", &setup, func(string, time.Duration) (watchdog, error) { return device, nil })
		if err != nil {
			t.Fatal(err)
		}
		tc.end(w, device)
		// The machine is still up after the first wait, so the second start does not wait again.
		if err := errors.Join(awaitReset(t.Context(), d),
			awaitReset(t.Context(), d)); err != nil || clock.Slept != tc.want {
			t.Errorf("%s: it waits for %v: %v", tc.name, clock.Slept, err)
		}
	}
}

// TestArm_Softdog: softdog is armed, but it is no proof for fence_qdisk.
func TestArm_Softdog(t *testing.T) {
	t.Parallel()
	for _, software := range []bool{false, true} {
		d, _ := bare(t, nil)
		setup := oneNode()
		setup.Fencing = true
		_, err := arm(d, "/dev/watchdog", &setup, func(string, time.Duration) (watchdog, error) {
			return &dog{timeout: 15 * time.Second, software: software}, nil
		})
		said := string(d.Dump())
		if err != nil || setup.HardWatchdog == software || strings.Contains(said, "is softdog") != software {
			t.Errorf("softdog %v: a proof %v, %v; it says %s", software, setup.HardWatchdog, err, said)
		}
	}
}

// noBlocks is a file system without a free block.
type noBlocks struct{ platform.FS }

func (noBlocks) WriteFile(string, []byte, fs.FileMode) error { return syscall.ENOSPC }

// TestArm_FullRun: the watchdog is armed, and the next daemon knows it.
func TestArm_FullRun(t *testing.T) {
	t.Parallel()
	d, clock := bare(t, nil)
	d.Env.FS = noBlocks{d.Env.FS}
	setup := oneNode()
	_, err := arm(d, "/dev/watchdog", &setup, func(string, time.Duration) (watchdog, error) {
		return &dog{timeout: 15 * time.Second}, nil
	})
	if err := errors.Join(err, awaitReset(t.Context(), d)); err != nil || clock.Slept != 20*time.Second {
		t.Errorf("it waits for %v: %v", clock.Slept, err)
	}
}

// TestArm_KeepOpen checks that the node promises the shorter wait only if the device is kept open.
func TestArm_KeepOpen(t *testing.T) {
	t.Parallel()
	for _, keepErr := range []error{nil, errBroken} {
		d, _ := bare(t, nil)
		setup := oneNode()
		setup.Fencing = true
		_, err := arm(d, "/dev/watchdog", &setup, func(string, time.Duration) (watchdog, error) {
			return &dog{timeout: 15 * time.Second, err: keepErr}, nil
		})
		if err != nil || setup.WatchdogKeptOpen != (keepErr == nil) {
			t.Errorf("systemd answers %v: kept open %v, %v", keepErr, setup.WatchdogKeptOpen, err)
		}
	}
}

// TestBootID checks that one boot has one number, with the unit or without. Another number would count as a reboot.
func TestBootID(t *testing.T) {
	t.Parallel()
	d, _ := bare(t, map[string]string{"/proc/sys/kernel/random/boot_id": "01234567-89ab-cdef-0246-8ace13579bdf\n"})
	for id, same := range map[string]bool{"0123456789abcdef02468ace13579bdf": true, strings.Repeat("f", 32): false} {
		if got := bootID(d.Env.FS, id) == bootID(d.Env.FS, ""); got != same {
			t.Errorf("%s is the kernel's boot: %v", id, got)
		}
	}
}
