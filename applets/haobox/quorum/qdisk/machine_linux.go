// This file looks at the disk and the watchdog of one machine, and is the only one that writes to the disk.

package qdisk

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
)

const (
	// blankHead and blankTail are how many bytes at each end of an empty disk must be zero. Our choice: file systems,
	// partition tables, LVM, RAID and LUKS all have their signatures there. Both are read in pieces of blankTail.
	blankHead, blankTail = 8 << 20, 1 << 20
	// drbdMajor is the major device number of DRBD (the kernel's devices.txt).
	drbdMajor = 147
)

// disk is a block device of this machine.
type disk struct {
	env  platform.Env
	path string
}

// labelled returns the disks that qdiskd would find for a label.
func labelled(env platform.Env, label string) (disks []disk, err error) {
	found, err := device.LabelledDisk(blockdev.SystemRoots(env.FS.Path), label, nil)
	for _, f := range found {
		disks = append(disks, disk{env, f.Path()})
	}
	return disks, err
}

// Inspect checks that this node has a suitable watchdog, and can use the disk that has just been given in.Label. It
// bypasses all caches to read the label, and changes nothing. Without a label, it checks only the watchdog.
func (h Handlers) Inspect(ctx context.Context, in Inspection) (warnings []string, err error) {
	env := h.Node.Env
	if in.Watchdog != "" && diag288IsTemporary(env.FS) {
		warnings = append(warnings, `diag288_wdt may be missing after a boot; run "`+device.LoadDiag288+`"`)
	}
	err = h.Node.QuorumDisk.CheckWatchdog(&config.Quorumd{Watchdog: in.Watchdog, Fencing: true})
	if err != nil || in.Label == "" {
		return warnings, err
	}
	found, err := labelled(env, in.Label)
	switch {
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, errors.New("no unused disk has the label that was just written, so this node does not have the " +
			"same disk; attach it there, with the same sector size and without a cache, " +
			"or set a newly formatted DASD offline and online there")
	case len(found) > 1:
		warnings = append(warnings, fmt.Sprintf("the disk has %d paths, and qdiskd uses only %s; set up multipath",
			len(found), found[0].path))
	}
	if err := found[0].checkUsable(); err != nil {
		return nil, err
	}
	return warnings, found[0].checkLogin(ctx)
}

var diag288Line = lazyregexp.New(`(?m)^\s*diag288[-_]wdt\b`)

// diag288IsTemporary reports whether the watchdog driver of IBM Z, diag288_wdt, is loaded, but modules-load.d(5) does
// not list it.
func diag288IsTemporary(files platform.FS) bool {
	for _, dir := range []string{"/etc/modules-load.d/", "/usr/lib/modules-load.d/"} {
		entries, _ := files.ReadDir(dir) // What cannot be read loads nothing.
		for _, e := range entries {
			if text, _ := files.ReadFile(dir + e.Name()); diag288Line().Match(text) {
				return false
			}
		}
	}
	_, err := files.Stat("/sys/module/diag288_wdt/initstate") // A built-in driver has no such file.
	return err == nil
}

// bounded runs a call that may block on a hung disk, and gives up after device.ProbeLimit. The call then goes on in
// its goroutine, and its result is dropped. So it must not write to the disk.
func bounded[T any](d disk, call func() (T, error)) (none T, err error) {
	var result T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = call()
		done <- err
	}()
	select {
	case err = <-done:
		return result, err
	case <-time.After(device.ProbeLimit):
		return none, fmt.Errorf("%s has not answered in %v; check the path to it",
			d.path, phrase.Duration(device.ProbeLimit))
	}
}

// with opens the disk for use, if it is writable and big enough. Each read and write has a limit.
func (d disk) with(use func(open quorumdisk.Disk, size int64) error) error {
	dev, err := bounded(d, func() (*blockdev.Device, error) {
		return blockdev.Open(d.path, blockdev.Options{Write: true})
	})
	if err != nil {
		return err
	}
	defer func() { go dev.Close() }() // Closing would wait for a call that hangs.
	if need := quorumdisk.MinFenceSize(dev.SectorSize()); dev.Size() < need {
		return fmt.Errorf("%s is too small: it has %d KiB, and needs %d", d.path, dev.Size()>>10, need>>10)
	}
	return use(blockdev.Limit(dev, device.ProbeLimit), dev.Size())
}

// checkUsable refuses a disk that is read-only, too small, a mirror, or in use on this machine.
func (d disk) checkUsable() error {
	number, _ := blockdev.NumberOf(d.path) // If the path is wrong, d.with reports that below.
	if number.Major == drbdMajor {
		return fmt.Errorf("%s is a mirror, whose halves could each give one side quorum; use a single disk", d.path)
	}
	return d.with(func(quorumdisk.Disk, int64) error {
		uses, err := bounded(d, func() ([]string, error) {
			return blockdev.Uses(d.path, blockdev.SystemRoots(d.env.FS.Path))
		})
		if len(uses) > 0 {
			return fmt.Errorf("%s is %s; choose another device", d.path, strings.Join(uses, ", "))
		}
		return err
	})
}

// checkIs refuses a disk other than that of q.
func (d disk) checkIs(q *config.Quorumd) error {
	return d.with(func(open quorumdisk.Disk, _ int64) error {
		header, err := quorumdisk.Probe(open)
		if err != nil && !device.NotQuorumDisk(err) {
			return err
		}
		own, _ := blockdev.NumberOf(d.path) // It has just been opened.
		// After an error the number is zero, which no disk has. If q has a label, only that counts.
		configured, _ := blockdev.NumberOf(q.Device)
		same := own == configured
		if q.Label != "" {
			same = q.Label == header.Label
		}
		if err == nil && same {
			return nil
		}
		return fmt.Errorf(`the cluster already has a quorum disk other than %s; run "haobox quorum disk remove" first`,
			d.path)
	})
}

// checkVacant refuses a disk that anybody may need. It returns the label that the disk has, or "".
func (d disk) checkVacant(ctx context.Context, isOurs func(label string) bool) (label string, err error) {
	if err := d.checkUsable(); err != nil {
		return "", err
	}
	err = d.with(func(open quorumdisk.Disk, size int64) (err error) {
		label, err = d.checkContent(ctx, open, size, isOurs)
		return err
	})
	return label, err
}

// checkContent accepts zeros, and an idle quorum disk that this cluster has made. It reads only the first blankHead
// and the last blankTail bytes, apart from the blocks of such a quorum disk.
func (d disk) checkContent(
	ctx context.Context, open quorumdisk.Disk, size int64, isOurs func(string) bool,
) (label string, err error) {
	remedy := fmt.Sprintf(`choose another device, or if no machine needs it, erase it with "shred -n 0 -z %s"`, d.path)
	var from int64
	header, err := quorumdisk.Probe(open)
	if err == nil { // After any error, the loop below reads the header's sector again, and accepts only zeros.
		if err := d.checkIdle(ctx, open); err != nil {
			return "", err
		}
		if !isOurs(header.Label) {
			return "", fmt.Errorf("%s has the label %q from %q, and may be the quorum disk of another cluster; %s",
				d.path, header.Label, header.Host, remedy)
		}
		label, from = header.Label, quorumdisk.MinFenceSize(open.SectorSize())
	}
	for ; from < size; from += blankTail {
		if from >= blankHead { // Skip the middle of the disk.
			from = max(from, size-blankTail)
		}
		piece := make([]byte, min(blankTail, size-from))
		if err := open.ReadAt(piece, from); err != nil {
			return "", err
		}
		if slices.Max(piece) != 0 {
			return "", fmt.Errorf("%s holds data, such as a file system or a partition table; %s", d.path, remedy)
		}
	}
	return label, nil
}

func (d disk) checkIdle(ctx context.Context, open quorumdisk.Disk) error {
	if ids := device.ActiveWriters(ctx, d.env.Clock, open); ids != nil {
		return fmt.Errorf("%s is the quorum disk of a running cluster: node %d is writing to it", d.path, ids[0])
	}
	return context.Cause(ctx)
}

var (
	iscsiSession = lazyregexp.New(`/(session\d+)/`)
	loginAtBoot  = lazyregexp.New(`(?m)\.startup = (automatic|onboot)$`)
)

// checkLogin refuses an iSCSI disk that is known to be missing after a boot.
func (d disk) checkLogin(ctx context.Context) error {
	number, err := blockdev.NumberOf(d.path)
	if err != nil {
		return err
	}
	target := iscsiTarget(d.env.FS, "/sys/dev/block/"+number.String())
	if target == "" {
		return nil
	}
	var out strings.Builder
	_, _ = d.env.Runner.Run(ctx, platform.Cmd{ // Without a record, the firmware may be what logs in.
		Path: "iscsiadm", Args: []string{"iscsiadm", "-m", "node", "-T", target}, Stdout: &out,
		Limit: device.ProbeLimit,
	})
	if strings.Contains(out.String(), "node.startup = manual") && !loginAtBoot().MatchString(out.String()) {
		return fmt.Errorf(`%s would be missing after a boot; run "iscsiadm -m node -T %s -o update -n node.startup `+
			`-v automatic"`, d.path, target)
	}
	return nil
}

// iscsiTarget returns the name of the target behind a block device's folder in sysfs, or "".
func iscsiTarget(files platform.FS, dir string) string {
	// A stacked device, such as a multipath map, lists the devices below it. The first one stands for all of them.
	paths, _ := files.ReadDir(dir + "/slaves")
	if len(paths) > 0 {
		return iscsiTarget(files, "/sys/class/block/"+paths[0].Name())
	}
	place, _ := filepath.EvalSymlinks(files.Path(dir)) // After an error it is "", which has no session.
	session := iscsiSession().FindStringSubmatch(place)
	if session == nil {
		return ""
	}
	name, _ := files.ReadFile("/sys/class/iscsi_session/" + session[1] + "/targetname")
	return strings.TrimSpace(string(name))
}

func (d disk) format(label string) error {
	host, err := d.env.Hostname()
	if err != nil {
		return err
	}
	return d.with(func(open quorumdisk.Disk, _ int64) error {
		now := uint64(max(d.env.Clock.Now().Unix(), 0))
		return quorumdisk.Format(open, quorumdisk.Header{Host: host, Label: label}, now, nil)
	})
}

// erase makes an idle quorum disk empty again. The label goes last, so that a second attempt finds the disk.
func (d disk) erase(ctx context.Context) error {
	return d.with(func(open quorumdisk.Disk, _ int64) error {
		sector := open.SectorSize()
		zeros := make([]byte, quorumdisk.MinFenceSize(sector))
		if err := d.checkIdle(ctx, open); err != nil {
			return err
		}
		if err := open.WriteAt(zeros[sector:], int64(sector)); err != nil {
			return err
		}
		return open.WriteAt(zeros[:sector], 0)
	})
}
