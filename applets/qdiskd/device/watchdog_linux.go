package device

import (
	"errors"
	"fmt"
	"io/fs"
	"runtime"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform/host"
)

// LoadDiag288 is the command that gives a machine on IBM Z its watchdog, now and after each boot.
const LoadDiag288 = "modprobe diag288_wdt && echo diag288_wdt >/etc/modules-load.d/watchdog.conf"

// CheckWatchdog returns why qdiskd could not use the watchdog of q on this machine, with the remedy, or nil. It does
// not open the device, because that would arm it.
func (c Checker) CheckWatchdog(q *config.Quorumd) error {
	if q.Watchdog == "" {
		return nil
	}
	remedy := "give the machine a hardware watchdog and load its module (i6300esb under KVM, diag288_wdt on IBM Z)"
	if runtime.GOARCH == "s390x" {
		remedy = `run "` + LoadDiag288 + `"`
	}
	info, err := host.InspectWatchdog(c.FS, q.Watchdog)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("there is no %s; %s", q.Watchdog, remedy)
	case err != nil:
		return fmt.Errorf("inspect the watchdog: %w", err)
	case info.Software && q.Fencing: // With fence_qdisk, the other nodes rely on the watchdog to reset a hung machine.
		return fmt.Errorf("%s is softdog, which hangs with the kernel; unload it, then %s", q.Watchdog, remedy)
	case info.NoWayOut:
		return fmt.Errorf("%s cannot be stopped; load its module with nowayout=0", q.Watchdog)
	}
	// holders are the programs that have the device open. Linux lets it be opened only once, so naming one is enough.
	holders := host.WatchdogHolders(c.FS, q.Watchdog)
	switch {
	case holders == nil || slices.Contains(holders, "qdiskd"):
		return nil
	case holders[0] == "systemd":
		return fmt.Errorf(`%s is in use by systemd; set RuntimeWatchdogSec=0 in /etc/systemd/system.conf, and run `+
			`"systemctl daemon-reexec"`, q.Watchdog)
	default:
		return fmt.Errorf("%s is in use by %q; stop and disable that, or use another watchdog",
			q.Watchdog, holders[0])
	}
}
