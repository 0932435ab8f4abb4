package doctor

import (
	"cmp"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/util/finding"
)

// Watchdog is what the kernel says of the device that watchdogPath names. What it does not say is zero.
type Watchdog struct {
	// Idle says that nobody has armed it, and NoWayOut that nobody can disarm it.
	Idle, NoWayOut bool
	// Software says that it is softdog, a timer of the kernel.
	Software bool
	// Min and Max are the limits of its timeout.
	Min, Max time.Duration
}

// supports reports whether a timeout is within the limits that the kernel names.
func (w *Watchdog) supports(timeout time.Duration) bool {
	tooLong := w.Max > 0 && timeout > w.Max
	return timeout >= w.Min && !tooLong
}

// watchdogPath is the watchdog of cluster.conf, or else the first one of the machine.
func (f *Facts) watchdogPath() string {
	const first = "/dev/watchdog"
	if f.Conf == nil || f.Conf.Quorumd == nil {
		return first
	}
	return cmp.Or(f.Conf.Quorumd.Watchdog, first)
}

// checkWatchdog checks the device with which qdiskd takes a hanging node down. It adds at most one finding to r, and
// returns the text to show if it has added none. f.Watchdog is nil if the device is missing. q.Watchdog is "" if
// cluster.conf names none, and q.Fencing says that a fence method uses fence_qdisk.
func checkWatchdog(f *Facts, r *finding.List) string {
	if f.Conf == nil || f.Conf.Quorumd == nil {
		return ""
	}
	q, w, path := f.Conf.Quorumd, f.Watchdog, f.watchdogPath()
	module := "softdog"
	if f.Arch == "s390x" {
		module = "diag288_wdt"
	}
	load := fmt.Sprintf("modprobe %s && echo %[1]s >/etc/modules-load.d/watchdog.conf", module)
	allowStop := "put \"options " + module +
		" nowayout=0\" (or the name of its module) into /etc/modprobe.d/watchdog.conf, and reboot"
	const useHardware = "use a hardware watchdog (diag288_wdt on IBM Z, i6300esb under KVM), and name it in quorumd"
	fencingLacksDevice := q.Fencing && w == nil
	fencingHasSoftdog := q.Fencing && w != nil && w.Software
	switch {
	case fencingLacksDevice && module == "softdog": // On IBM Z, loading the module helps, which a later case advises.
		r.Add(finding.Bad, "there is no "+path+
			", so qdiskd does not start and fence_qdisk cannot fence this node", useHardware)
	case fencingHasSoftdog:
		r.Add(finding.Bad, path+" is softdog, which hangs with the kernel, so fence_qdisk cannot fence this node",
			useHardware)
	case w == nil && q.Watchdog == "":
		r.AddSafe(finding.Warning,
			"there is no "+path+": a completely hung node does not reset itself when it is evicted", load)
	case w == nil:
		r.AddSafe(finding.Bad, "there is no "+path+", so qdiskd does not start", load)
	case w.NoWayOut && q.Watchdog != "":
		r.Add(finding.Bad, path+" cannot be stopped (nowayout), so qdiskd does not start", allowStop)
	case w.NoWayOut:
		r.Add(finding.Warning, path+" cannot be stopped (nowayout), so qdiskd cannot use it", allowStop)
	case q.Watchdog == "" && w.Idle:
		r.Add(finding.Warning,
			"qdiskd does not use "+path+": a completely hung node does not reset itself when it is evicted",
			fmt.Sprintf("add watchdog=%q to quorumd, and restart qdiskd on one node at a time", path))
	case q.Watchdog == "":
		return path + " exists, but cluster.conf does not use it"
	case !w.supports(q.WatchdogTimeout):
		r.Add(finding.Warning,
			fmt.Sprintf("%s supports timeouts from %.0f to %.0f s, so qdiskd uses the nearest one instead of %.0f s",
				path, w.Min.Seconds(), w.Max.Seconds(), q.WatchdogTimeout.Seconds()),
			"set watchdog_timeout of quorumd to one of these")
	}
	return fmt.Sprintf("%s, with a timeout of %.0f s", path, q.WatchdogTimeout.Seconds())
}
