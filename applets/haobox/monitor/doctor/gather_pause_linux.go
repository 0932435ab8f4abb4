package doctor

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sbd"
)

// With max_pause, cluster.conf lets the storage be silent for a while. This file finds the timeouts outside of
// cluster.conf that could end such a pause early: those of multipath, iSCSI, Fibre Channel, DASD and sbd.

// multipathCheck is the default polling_interval of multipath.conf(5), which is the unit of no_path_retry.
const multipathCheck = 5 * time.Second

// diskTimeouts finds the settings that give up on a silent disk, and returns a function that stores them in the
// facts. It returns nil if cluster.conf does not let the storage pause.
func (e examiner) diskTimeouts(ctx context.Context, f *Facts) (answer, error) {
	if f.Conf == nil || f.Conf.Storage.MaxPause == 0 {
		return nil, nil
	}
	if os.Geteuid() != 0 {
		return nil, errRoot
	}
	paths, err := e.pathTimeouts(ctx)
	if err != nil {
		return nil, err
	}
	watchdogs, err := e.sbdTimeouts(ctx, f)
	if err != nil {
		return nil, err
	}
	all := slices.Concat(paths, watchdogs, dasdTimeouts(e.env.FS))
	return func(f *Facts) { f.DiskTimeouts = all }, nil
}

// sysfsValue is the value of an attribute of one device.
type sysfsValue struct{ device, value string }

// sysfsValues reads an attribute of each device of a class that has it.
func sysfsValues(files platform.FS, class, attribute string) (all []sysfsValue) {
	entries, _ := files.ReadDir(class) // Without the driver there is no such folder.
	for _, entry := range entries {
		text, err := files.ReadFile(path.Join(class, entry.Name(), attribute))
		if err == nil {
			all = append(all, sysfsValue{entry.Name(), strings.TrimSpace(string(text))})
		}
	}
	return all
}

// pathTimeouts returns the timeouts of multipath if it has maps, and otherwise those of the transports. With
// multipath, the timeout of a single path does not matter, because multipath queues the I/O that the path has given
// up.
func (e examiner) pathTimeouts(ctx context.Context) ([]DiskTimeout, error) {
	isMap := func(uuid sysfsValue) bool { return strings.HasPrefix(uuid.value, "mpath-") }
	if !slices.ContainsFunc(sysfsValues(e.env.FS, "/sys/block", "dm/uuid"), isMap) {
		return transportTimeouts(e.env.FS), nil
	}
	var out strings.Builder
	res, err := e.env.Runner.Run(ctx, platform.Cmd{Path: e.env.FS.Path("/sbin/multipathd"), Stdout: &out,
		Args: []string{"multipathd", "show", "maps", "raw", "format", "%n %Q"}, Limit: diskLimit})
	switch {
	case err != nil:
		return nil, fmt.Errorf("ask multipathd for its maps: %w", err)
	case !res.OK():
		return nil, fmt.Errorf("ask multipathd for its maps: exit status %d; start multipathd.service", res.ExitCode)
	}
	return multipathTimeouts(out.String()), nil
}

// multipathTimeouts reads lines with the name of a map and its queueing, such as "data 12 chk" for a map that queues
// for 12 checks. It skips a map with "on", which queues without a limit, and one with "sec", which has no path now.
func multipathTimeouts(maps string) (all []DiskTimeout) {
	for line := range strings.Lines(maps) {
		f := strings.Fields(line)
		if len(f) < 2 {
			continue
		}
		if f[1] == "on" || f[len(f)-1] == "sec" {
			continue
		}
		checks, _ := strconv.Atoi(f[1]) // "off" and "-" are 0.
		all = append(all, DiskTimeout{"multipath fails the I/O of " + f[0], time.Duration(checks) * multipathCheck,
			`raise no_path_retry in /etc/multipath.conf, and run "multipathd reconfigure"`})
	}
	return all
}

// transportTimeouts returns the timeouts of iSCSI and Fibre Channel. A value such as "off" means that there is none.
func transportTimeouts(files platform.FS) (all []DiskTimeout) {
	for _, kind := range []struct{ class, attribute, what, fix string }{
		{"iscsi_session", "recovery_tmo", "iSCSI", "raise node.session.timeo.replacement_timeout with iscsiadm"},
		{"fc_remote_ports", "dev_loss_tmo", "Fibre Channel", "use multipath, or raise dev_loss_tmo"},
		{"fc_remote_ports", "fast_io_fail_tmo", "Fibre Channel", "use multipath, or turn fast_io_fail_tmo off"},
	} {
		for _, v := range sysfsValues(files, "/sys/class/"+kind.class, kind.attribute) {
			seconds, err := strconv.Atoi(v.value)
			if err == nil && seconds >= 0 {
				all = append(all, DiskTimeout{kind.what + " fails the I/O of " + v.device,
					time.Duration(seconds) * time.Second, kind.fix})
			}
		}
	}
	return all
}

// dasdTimeouts returns the timeouts that somebody has set on a DASD, a disk of IBM Z. By default a DASD waits without
// a limit.
func dasdTimeouts(files platform.FS) (all []DiskTimeout) {
	const class = "/sys/bus/ccw/devices"
	for _, attribute := range []string{"failfast", "timeout"} {
		for _, v := range sysfsValues(files, class, attribute) {
			seconds, _ := strconv.Atoi(v.value) // Anything but a number counts as 0, which means off.
			if seconds == 0 {
				continue
			}
			if attribute == "failfast" {
				seconds = 0 // failfast is a flag: the I/O fails at once.
			}
			all = append(all, DiskTimeout{"DASD " + v.device + " fails its I/O", time.Duration(seconds) * time.Second,
				"chzdev dasd " + v.device + " " + attribute + "=0"})
		}
	}
	return all
}

// sbdTimeouts returns the watchdog timeouts of the disks on which this node has a slot.
func (e examiner) sbdTimeouts(ctx context.Context, f *Facts) (all []DiskTimeout, err error) {
	local, _ := localnode.LocalName(ctx, e.env, f.Conf) // Another check reports a host that is not a node.
	for _, slot := range f.Conf.SBDSlots(f.Conf.Node(local)) {
		if len(slot.Devices) == 0 {
			slot.Devices = sbd.Configured(e.env.FS)
		}
		disks, err := sbd.Client{Env: e.env}.Read(ctx, slot.Devices)
		if err != nil {
			return nil, err
		}
		for _, d := range disks {
			all = append(all, DiskTimeout{"without " + d.Path + ", sbd resets this node", d.Watchdog,
				`with the cluster stopped, create the disk again with longer timeouts: "sbd -1" and "-4"`})
		}
	}
	return all, nil
}
