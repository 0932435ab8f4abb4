// This file checks that the local sbd daemon would really reset this machine when another node fences it. Each node
// has a slot on shared disks, into which another node writes a poison pill. sbd's main process, the "inquisitor",
// feeds the watchdog, and has a "watcher" process for each disk. If sbd cannot read the disks, the watchdog resets the
// machine.

package sbd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// Unit is the daemon's unit. It starts and stops only with corosync's.
	Unit = "sbd.service"
	// pidFile is the one that the unit names.
	pidFile = "/run/sbd.pid"
)

// ErrNotRunning means that there is no daemon.
var ErrNotRunning = errors.New("sbd is not running")

// Daemon returns the id of the process that feeds the watchdog, or "".
func Daemon(files platform.FS) string {
	text, _ := files.ReadFile(pidFile) // Without it, no process has that title.
	pid := strings.TrimSpace(string(text))
	if pid == "" || !strings.HasPrefix(title(files, pid), "sbd: inquisitor") {
		return ""
	}
	return pid
}

// title returns what ps(1) shows of a process, or "".
func title(files platform.FS, pid string) string {
	text, _ := files.ReadFile(path.Join("/proc", pid, "cmdline"))
	first, _, _ := strings.Cut(string(text), "\x00")
	return first
}

// Guards returns nil if a poison pill in the named slot of these devices is sure to reset this machine in time: sbd
// either reads the pill, or loses the disks and lets the watchdog expire. It needs the rights of root.
func (c Client) Guards(ctx context.Context, devices []string, slot string) error {
	files := c.Env.FS
	pid := Daemon(files)
	if pid == "" {
		return ErrNotRunning
	}
	timeout, err := watchdogOf(files, pid)
	if err != nil {
		return err
	}
	disks, err := c.Read(ctx, devices)
	if err != nil {
		return err
	}
	watched, err := watchers(files, pid)
	if err != nil {
		return err
	}
	// If sbd has more disks than the fence device, it could lose those with the pill and keep running on the others.
	for _, configured := range Configured(files) {
		if !slices.ContainsFunc(devices, func(d string) bool { return sameDevice(files, d, configured) }) {
			return fmt.Errorf("SBD_DEVICE has %s, but the fence device does not", configured)
		}
	}
	for _, d := range disks {
		own, err := d.Slot(slot)
		if err != nil {
			return err
		}
		reads := func(w watcher) bool { return w.slot == own.Number && sameDevice(files, w.device, d.Path) }
		switch {
		case !slices.ContainsFunc(watched, reads):
			return fmt.Errorf("sbd is not watching the slot %s on %s", slot, d.Path)
		case timeout >= d.Delivery(): // After Delivery, the node that wrote the pill regards this one as off.
			return fmt.Errorf("the watchdog takes %g s, but %s lets the others wait only %g s",
				timeout.Seconds(), d.Path, d.Delivery().Seconds())
		}
	}
	return nil
}

// watchdogOf returns the timeout of the watchdog that a process has open. It is 0 if the kernel does not tell,
// as one without CONFIG_WATCHDOG_SYSFS does. Guards then cannot compare the timeout, and accepts it: by default, sbd
// sets the watchdog to the timeout in the disk's header, and Disk.Delivery is at least twice that.
func watchdogOf(files platform.FS, pid string) (time.Duration, error) {
	folder := path.Join("/proc", pid, "fd")
	open, err := files.ReadDir(folder)
	if err != nil {
		return 0, fmt.Errorf("look for the watchdog of sbd: %w", err)
	}
	for _, fd := range open {
		target, _ := files.Readlink(path.Join(folder, fd.Name())) // It may be closed by now.
		number, is := strings.CutPrefix(target, "/dev/watchdog")
		if !is {
			continue
		}
		if number == "" { // /dev/watchdog is the old name of /dev/watchdog0.
			number = "0"
		}
		text, err := files.ReadFile("/sys/class/watchdog/watchdog" + number + "/timeout")
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return 0, fmt.Errorf("read the timeout of sbd's watchdog: %w", err)
		}
		seconds, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return time.Duration(seconds) * time.Second, nil
	}
	return 0, errors.New("sbd is running without a watchdog")
}

// watcher is a process that reads a slot.
type watcher struct {
	device string
	slot   int
}

// watchers finds the watchers by their titles. Only children of the daemon count, because any user can give a process
// such a title.
func watchers(files platform.FS, daemon string) (all []watcher, err error) {
	processes, err := files.ReadDir("/proc")
	if err != nil {
		return nil, fmt.Errorf("look for the watchers of sbd: %w", err)
	}
	pattern := regexp.MustCompile(`^sbd: watcher: (\S+) - slot: (\d{1,3})\b`)
	for _, p := range processes {
		m := pattern.FindStringSubmatch(title(files, p.Name()))
		if m == nil {
			continue
		}
		status, _ := files.ReadFile(path.Join("/proc", p.Name(), "status")) // It may have ended.
		if strings.Contains(string(status), "\nPPid:\t"+daemon+"\n") {
			slot, _ := strconv.Atoi(m[2]) // These are a few digits.
			all = append(all, watcher{m[1], slot})
		}
	}
	return all, nil
}

func sameDevice(files platform.FS, a, b string) bool {
	x, errA := files.Stat(a)
	y, errB := files.Stat(b)
	sameFile := errA == nil && errB == nil && os.SameFile(x, y)
	return a == b || sameFile
}
