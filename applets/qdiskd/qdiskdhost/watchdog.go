//go:build linux

// This file arms the machine's watchdog, which resets the node if qdiskd stops feeding it. Several fields have similar
// names:
//
//   - setup.WatchdogPath and setup.WatchdogTimeout are what cluster.conf asks for.
//   - setup.Watchdog is the timeout that the device has accepted, or 0 without a device.
//   - b.Watchdog is a device from the command line, which overrides that of cluster.conf.
//   - d.Watchdog is not a device. It is systemd's watchdog, which kills a daemon that hangs.

package qdiskdhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/systemd"
)

// resetSlack is how much later than its timeout a watchdog may reset the machine. Our choice.
const resetSlack = 5 * time.Second

// keeperUnit is the transient unit in which systemd keeps the watchdog open. Its name does not begin with "haobox",
// so that a pattern that stops all of our units spares it.
const keeperUnit = "qdiskd-watchdog.service"

// keeperStopLimit bounds the stop of that unit. Our choice.
const keeperStopLimit = 10 * time.Second

// watchdog is an armed watchdog. watchdogDevice is the real one.
type watchdog interface {
	Timeout() time.Duration
	// Software reports whether the kernel emulates the device (softdog).
	Software() bool
	KeepOpen() error
	Feed() error
	// Stop disarms the device. Abandon leaves it armed, so that it resets the machine.
	Stop() error
	Abandon()
}

// watchdogDevice is a watchdog of the machine.
type watchdogDevice struct{ *host.Watchdog }

// openWatchdog arms a watchdog of the machine. After an error, the first result must not be used.
func openWatchdog(path string, timeout time.Duration) (watchdog, error) {
	stopKeeper() // The last daemon may have left it behind.
	w, err := host.OpenWatchdog(path, timeout)
	return watchdogDevice{w}, err
}

// KeepOpen keeps the device open beyond the end of this process. Linux feeds a watchdog when its last descriptor is
// closed, and that could put off a reset by a whole timeout.
func (w watchdogDevice) KeepOpen() error {
	ctx, cancel := context.WithTimeout(context.Background(), w.Timeout()/2)
	defer cancel()
	return systemd.KeepOpen(ctx, keeperUnit, "Watchdog device of qdiskd (fencing relies on this unit)", w.Fd())
}

// Stop disarms the device, and frees it.
func (w watchdogDevice) Stop() error {
	err := w.Watchdog.Stop()
	stopKeeper()
	return err
}

// stopKeeper stops keeperUnit. If that fails, the device stays busy, and the next attempt to open it says so.
func stopKeeper() {
	if systemd.Running() {
		ctx, cancel := context.WithTimeout(context.Background(), keeperStopLimit)
		defer cancel()
		_ = systemd.CloseKept(ctx, keeperUnit)
	}
}

// watchdogPath returns the device to use, or "". An experiment with the cluster.conf of a real cluster must not reset
// the machine.
func (b *boot) watchdogPath(setup *quorumdisk.Setup, sharedMachine bool) string {
	fromConfig := b.Watchdog == "" && setup.WatchdogPath != ""
	mustNotReboot := sharedMachine || b.NoReboot
	if fromConfig && mustNotReboot {
		b.d.Warnf("Ignoring the watchdog of cluster.conf: this qdiskd must not reboot the machine")
		setup.Watchdog = 0
		return ""
	}
	return cmp.Or(b.Watchdog, setup.WatchdogPath)
}

// armed is a watchdog that is recorded as armed in the file daemon.ArmedPath. If this daemon does not stop cleanly,
// the next one finds that file, and waits for the reset (awaitReset).
type armed struct {
	watchdog
	files platform.FS
}

// Stop disarms the watchdog, so that the next daemon need not wait for it.
func (a armed) Stop() error {
	if err := a.watchdog.Stop(); err != nil {
		return err
	}
	return a.files.Remove(daemon.ArmedPath)
}

// arm starts the watchdog at a path with open, and puts the timeout that the device took into setup.
func arm(
	d *daemon.Daemon, path string, setup *quorumdisk.Setup, open func(string, time.Duration) (watchdog, error),
) (watchdog, error) {
	info, _ := host.InspectWatchdog(d.Env.FS, path) // If the device is missing, open says so.
	if info.NoWayOut {
		return nil, fmt.Errorf("the watchdog %s cannot be stopped, so each stop of qdiskd would reset this node: "+
			"load its module with nowayout=0", path)
	}
	wanted := setup.WatchdogTimeout
	w, err := open(path, wanted)
	if err != nil {
		return nil, fmt.Errorf("%w; \"haobox doctor\" checks the watchdog", err)
	}
	setup.Watchdog = w.Timeout()
	err = setup.Validate()
	if err == nil {
		err = daemon.RecordArmed(d.Env.FS, setup.Watchdog)
	}
	if err != nil {
		return nil, fmt.Errorf("arm the watchdog %s: %w", path, errors.Join(err, w.Stop()))
	}
	if setup.Watchdog != wanted {
		d.Warnf("The watchdog %s does not support a timeout of %v; the nearest one is %v",
			path, phrase.Duration(wanted), phrase.Duration(setup.Watchdog))
	}
	setup.HardWatchdog = !w.Software()
	// With setup.Fencing, other nodes rely on this watchdog: fence_qdisk takes the node for off when it has expired.
	if setup.Fencing && !setup.HardWatchdog {
		d.Errorf("fence_qdisk cannot fence this node: %s is softdog, which hangs with the kernel; "+
			"use a hardware watchdog, such as diag288_wdt", path)
	}
	if setup.Fencing && setup.HardWatchdog {
		err = w.KeepOpen()
		setup.WatchdogKeptOpen = err == nil
		if err != nil {
			d.Warnf("fence_qdisk will take %v longer to fence this node, because systemd does not keep %s open: %v",
				phrase.Duration(setup.Watchdog), path, err)
		}
	}
	if changed, err := host.BootAfterReset(d.Env.FS); err != nil {
		d.Warnf("The watchdog may halt this node instead of rebooting it: %v", err)
	} else if changed {
		d.Infof("Set %s to reipl, so that the watchdog reboots this node", host.RestartActionPath)
	}
	d.Watchdog.Disable() // A kill by systemd would make the reset certain, even if the daemon was only slow.
	d.Infof("Watchdog %s armed, with a timeout of %v", path, phrase.Duration(setup.Watchdog))
	return armed{w, d.Env.FS}, nil
}

// awaitReset waits for a watchdog that the last daemon left armed. systemd starts the next
// daemon sooner than most watchdogs expire, and opening the device would call off the reset.
func awaitReset(ctx context.Context, d *daemon.Daemon) error {
	timeout, _, err := daemon.ReadArmed(d.Env.FS) // The second result is the last daemon's PID.
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("find out from %s whether the watchdog is armed: %w; remove the file", daemon.ArmedPath, err)
	}
	limit := timeout + resetSlack
	d.Line(quorumdisk.Critical,
		fmt.Sprintf("The last qdiskd did not stop cleanly; waiting up to %v for the watchdog's reset",
			phrase.Duration(limit)))
	if err := d.Env.Clock.Sleep(ctx, limit); err != nil {
		return err
	}
	d.Warnf("The watchdog did not reset this node; starting anyway")
	return d.Env.FS.Remove(daemon.ArmedPath)
}
