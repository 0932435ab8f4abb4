//go:build linux

// This file feeds a hardware watchdog, which takes the machine down when
// nobody feeds it for its time (Documentation/watchdog/watchdog-api.rst of the
// kernel). On z/VM it is the module diag288_wdt, elsewhere softdog will do.

package host

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// WatchdogPath is the first watchdog of the machine.
const WatchdogPath = "/dev/watchdog"

// RestartActionPath says what Linux on IBM Z does after a restart interrupt, with which z/VM answers an expired
// watchdog.
const RestartActionPath = "/sys/firmware/shutdown_actions/on_restart"

// BootAfterReset makes the watchdog of a z/VM guest reboot it. The kernel's default, "stop", halts the guest until a
// person comes. Any other action is the administrator's, and stays. Other machines have no such setting.
func BootAfterReset(files platform.FS) (changed bool, err error) {
	action, err := files.ReadFile(RestartActionPath)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil || strings.TrimSpace(string(action)) != "stop" {
		return false, err
	}
	// files.WriteFile would replace the file, which sysfs does not allow.
	err = os.WriteFile(files.Path(RestartActionPath), []byte("reipl\n"), 0o644)
	return err == nil, err
}

// Watchdog is an open watchdog. From Open on the machine goes down unless it is
// fed. Not safe for concurrent use.
type Watchdog struct {
	f       *os.File
	timeout time.Duration
	// software is true for softdog.
	software bool
}

// softdogIdentity is what the module softdog calls itself.
const softdogIdentity = "Software Watchdog"

// OpenWatchdog starts a watchdog with a timeout in whole seconds, at least one. If the
// device refuses or rounds it, the nearest one that it takes counts: see Timeout.
func OpenWatchdog(path string, timeout time.Duration) (*Watchdog, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open the watchdog: %w", err)
	}
	d, fd := &Watchdog{f: f}, int(f.Fd())
	info, err := unix.IoctlGetWatchdogInfo(fd)
	if err != nil {
		f.Close() // Stop would write to it, and it may be a disk
		return nil, fmt.Errorf("%s is not a watchdog: %w", path, err)
	}
	d.software = unix.ByteSliceToString(info.Identity[:]) == softdogIdentity
	// The kernel reads and writes an int of 32 bits.
	seconds, err := unix.IoctlGetUint32(fd, unix.WDIOC_GETTIMEOUT)
	if err == nil {
		wanted := int(max(timeout, time.Second).Round(time.Second) / time.Second)
		setNearest(wanted, int(seconds), func(n int) error {
			return unix.IoctlSetPointerInt(fd, unix.WDIOC_SETTIMEOUT, n)
		})
		seconds, err = unix.IoctlGetUint32(fd, unix.WDIOC_GETTIMEOUT)
	}
	if err != nil {
		_ = d.Stop()
		return nil, fmt.Errorf("read the timeout of the watchdog %s: %w", path, err)
	}
	d.timeout = time.Duration(seconds) * time.Second
	return d, nil
}

// setNearest sets the timeout that is nearest to the wanted one. A device refuses one that is
// out of its range, and no ioctl tells that range. But the current timeout lies within it.
func setNearest(wanted, current int, set func(seconds int) error) {
	for n := wanted; n != current && errors.Is(set(n), unix.EINVAL); {
		n += cmp.Compare(current, n)
	}
}

// WatchdogInfo is what the kernel says of a watchdog (sysfs-class-watchdog). What it does
// not say is zero: the files need CONFIG_WATCHDOG_SYSFS, and the range Linux 5.14.
type WatchdogInfo struct {
	// Idle says that nobody has armed it, and NoWayOut that nobody can disarm it.
	Idle, NoWayOut bool
	// Software says that it is softdog, a timer of the kernel.
	Software bool
	// Min and Max are the limits of its timeout.
	Min, Max time.Duration
}

// InspectWatchdog looks at a watchdog without opening it, because that would arm it.
func InspectWatchdog(files platform.FS, path string) (WatchdogInfo, error) {
	device, err := filepath.EvalSymlinks(files.Path(path))
	if err != nil {
		return WatchdogInfo{}, err
	}
	name := filepath.Base(numbered(device))
	read := func(file string) string {
		text, _ := files.ReadFile("/sys/class/watchdog/" + name + "/" + file)
		return strings.TrimSpace(string(text))
	}
	seconds := func(file string) time.Duration {
		n, _ := strconv.Atoi(read(file))
		return time.Duration(n) * time.Second
	}
	return WatchdogInfo{Idle: read("state") == "inactive", NoWayOut: read("nowayout") == "1",
		Software: read("identity") == softdogIdentity,
		Min:      seconds("min_timeout"), Max: seconds("max_timeout")}, nil
}

// numbered returns /dev/watchdog0 for /dev/watchdog, which is the same device. Other paths are unchanged.
func numbered(device string) string {
	if filepath.Base(device) == "watchdog" {
		return device + "0"
	}
	return device
}

// WatchdogHolders returns the names of the processes that have a watchdog open for writing.
func WatchdogHolders(files platform.FS, path string) (programs []string) {
	device, err := filepath.EvalSymlinks(files.Path(path))
	if err != nil {
		return nil
	}
	links, _ := filepath.Glob(files.Path("/proc") + "/[0-9]*/fd/*")
	for _, link := range links {
		if target, _ := os.Readlink(link); numbered(target) != numbered(device) {
			continue
		}
		// The link's mode is that of the descriptor (proc(5)). Any user can get one with O_PATH.
		if info, err := os.Lstat(link); err == nil && info.Mode()&0o200 != 0 {
			name, _ := os.ReadFile(filepath.Join(link, "../../comm"))
			programs = append(programs, strings.TrimSpace(string(name)))
		}
	}
	return programs
}

// Timeout returns how long the watchdog waits for a Feed before it resets the
// machine.
func (d *Watchdog) Timeout() time.Duration { return d.timeout }

// Software reports whether the watchdog is softdog, which does nothing when the kernel hangs.
func (d *Watchdog) Software() bool { return d.software }

// Fd returns the file descriptor of the device.
func (d *Watchdog) Fd() uintptr { return d.f.Fd() }

// Feed restarts the watchdog's timer.
func (d *Watchdog) Feed() error {
	if _, err := d.f.Write([]byte{0}); err != nil {
		return fmt.Errorf("feed the watchdog: %w", err)
	}
	return nil
}

// Stop disarms the watchdog ("magic close") and closes it. A device with
// NoWayOut ignores that without an error, and takes the machine down later.
func (d *Watchdog) Stop() error {
	// The magic close waits for the last copy of the descriptor. This call acts at once, if the driver knows it.
	_ = unix.IoctlSetPointerInt(int(d.Fd()), unix.WDIOC_SETOPTIONS, unix.WDIOS_DISABLECARD)
	_, err := d.f.Write([]byte("V"))
	if cerr := d.f.Close(); err == nil {
		err = cerr
	}
	return err
}

// Abandon closes the watchdog without disarming it: the machine goes down when
// its time is over.
func (d *Watchdog) Abandon() { d.f.Close() }
