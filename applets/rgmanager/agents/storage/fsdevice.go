package storage

import (
	"cmp"
	"context"
	"fmt"
	iofs "io/fs"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// This file finds the device of a file system. A start goes by the name in the
// configuration. Checks and stops go by what the start has mounted, because a name can
// lead to another disk later.
//
// A mounter is the agent of one resource type, which its field kind names: fs, clusterfs or netfs. A "tag" is a label
// or a UUID. Where a function has the parameter missing, that is the agent's exit status if the device does not exist.

const (
	// scanLimit bounds a scan of all disks for a label. Our choice: a disk that has lost its paths blocks the scan
	// forever, and a guest that was short of processor time has needed more than 10 seconds.
	scanLimit = 30 * time.Second
	// sysBlock has a folder for each disk and partition, sysfs(5).
	sysBlock = "/sys/class/block/"
	// mountRecordFolder has a file for each device that an agent has mounted.
	mountRecordFolder = agents.RunRoot + "/mounted/"
)

// tagKeys are the names that are written on a disk, and so are copied with it.
var tagKeys = []string{"LABEL", "UUID", "PARTLABEL", "PARTUUID"}

// disk is something that can be mounted.
type disk struct {
	name    string // for people, such as /dev/mapper/vg-lv
	path    string // for programs, such as /dev/dm-3
	uuid    string // of the file system
	subUUID string // tells the disks of one btrfs apart
}

// source is what the configuration says to mount.
func (m mounter) source(c *agents.Call) string {
	h := c.Param("host")
	switch {
	case m.kind != "netfs":
		return c.Param("device")
	case c.Param("fstype") == "cifs":
		return "//" + h + "/" + strings.TrimPrefix(c.Param("export"), "/")
	case strings.Contains(h, ":") && !strings.HasPrefix(h, "["):
		h = "[" + h + "]"
	}
	return h + ":" + c.Param("export")
}

// onDisk reports whether the file system is on a block device.
func (m mounter) onDisk(c *agents.Call) bool {
	return m.kind != "netfs" && c.Param("fstype") != "tmpfs"
}

// splitTag takes LABEL=data apart, or udev's link for it, /dev/disk/by-label/data. link is ""
// for other names.
func splitTag(name string) (key, value, link string) {
	for _, key := range tagKeys {
		folder := "/dev/disk/by-" + strings.ToLower(key) + "/"
		if value, ok := strings.CutPrefix(name, key+"="); ok {
			return key, value, folder + strings.NewReplacer("/", `\x2f`, " ", `\x20`, `\`, `\x5c`).Replace(value)
		}
		if value, ok := strings.CutPrefix(name, folder); ok {
			// udev writes a special character as \xNN. That is turned into %NN, which PathUnescape can decode.
			if plain, err := url.PathUnescape(strings.NewReplacer("%", "%25", `\x`, "%").Replace(value)); err == nil {
				value = plain
			}
			return key, value, name
		}
	}
	return "", "", ""
}

// findDisks lists all devices that have the configured name. Without an error, there is at least one.
//
// For a label or UUID, a scan by blkid decides. A device that only udev knows by that name is added if the scan is not
// reliable, or if the device cannot be read. Otherwise udev's information is out of date.
func (m mounter) findDisks(ctx context.Context, c *agents.Call, missing int) ([]disk, error) {
	name := m.source(c)
	if !m.onDisk(c) {
		return []disk{{name: name, path: name}}, nil
	}
	key, value, link := splitTag(name)
	if link == "" {
		real := c.RealPath(name)
		return []disk{{name: name, path: real}}, checkBlockDevice(c, real, missing)
	}
	found, err := scanDisks(ctx, c, key+"="+value)
	if platform.Unknown(err) { // The scan has not answered, or could not be started for now, so nothing is known.
		return nil, err
	}
	if err != nil {
		c.Warnf("%v; using udev's information about %s", err, name)
	}
	// blkid does not know the names of all partitions of multipath disks.
	byUdev := err != nil || strings.HasPrefix(key, "PART")
	for _, d := range udevDevices(c, link) {
		if slices.ContainsFunc(found, func(o disk) bool { return o.path == d }) {
			continue
		}
		if byUdev {
			found = append(found, disk{name: d, path: d})
			continue
		}
		if len(found) == 0 { // An unreadable disk is added only to make another one ambiguous.
			continue
		}
		// blkid skips a disk that has lost its paths. Then the one that it has found may be the copy. A read
		// that ends with an error counts as unreadable too, which makes the name ambiguous and so refuses a start.
		if readable, _ := isReadable(ctx, c, d); !readable {
			found = append(found, disk{name: d + " (unreadable)", path: d})
		}
	}
	if len(found) == 0 {
		return nil, agents.Fail(missing, "%s: no device with %s=%s", c.Instance(), key, value)
	}
	return found, nil
}

// isReadable reads from the device itself, not from the kernel's cache. A read that does not end is an error.
func isReadable(ctx context.Context, c *agents.Call, device string) (bool, error) {
	o, err := c.Exec(ctx, agents.QueryLimit, "dd", "if="+device, "of=/dev/null", "bs=4096", "count=1", "iflag=direct")
	interrupted := o.TimedOut || o.Signal != 0
	if err == nil && interrupted {
		err = fmt.Errorf("read %s: %s", device, o.Summary())
	}
	return err == nil && o.OK(), err
}

// checkBlockDevice fails with the status missing unless the file is a block device.
func checkBlockDevice(c *agents.Call, file string, missing int) error {
	info, err := c.Env.FS.Stat(file)
	switch {
	case err != nil:
		return agents.Fail(missing, "%s: device %s: %w", c.Instance(), file, err)
	case info.Mode()&iofs.ModeDevice == 0 || info.Mode()&iofs.ModeCharDevice != 0:
		return agents.Fail(missing, "%s: %s is not a block device", c.Instance(), file)
	}
	return nil
}

// scanDisks reads all disks, and lists those with a tag. udev's link would name only one of them.
// The scan bypasses the cache of libblkid, which trusts an entry for two seconds.
func scanDisks(ctx context.Context, c *agents.Call, tag string) ([]disk, error) {
	const noMatch = 2 // blkid(8), "Exit status"
	o, err := c.Exec(ctx, scanLimit, "blkid", "-c", "/dev/null", "-o", "export", "-t", tag)
	if err != nil {
		return nil, err
	}
	if !o.OK() && o.ExitCode != noMatch {
		return nil, fmt.Errorf("scan all disks with blkid: %s", o.Summary())
	}
	var found []disk
	for line := range strings.Lines(o.Stdout) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		switch {
		case key == "DEVNAME":
			found = append(found, disk{name: value, path: c.RealPath(value)})
		case key == "UUID" && len(found) > 0:
			found[len(found)-1].uuid = value
		case key == "UUID_SUB" && len(found) > 0:
			found[len(found)-1].subUUID = value
		}
	}
	return found, nil
}

// udevDevices lists the device that a link of udev leads to, and the others for which udev
// would make the same link.
func udevDevices(c *agents.Call, link string) (found []string) {
	if real := c.RealPath(link); real != link {
		found = append(found, real)
	}
	for _, name := range c.ListFolder(sysBlock) {
		// udev's database has a line "S:LINK" for each link that a device claims.
		record := "\n" + c.ReadText("/run/udev/data/b"+deviceNumber(c, name))
		if strings.Contains(record, "\nS:"+strings.TrimPrefix(link, "/dev/")+"\n") {
			found = append(found, "/dev/"+name)
		}
	}
	return found
}

// chooseDisk returns the device to mount from those that have the configured name; found must not be empty. Several
// devices may show one file system, and count as one. It fails if there are two file systems, because one of them may
// be an old copy.
func (m mounter) chooseDisk(c *agents.Call, found []disk) (string, error) {
	// The paths of a multipath disk have its tags, too, and so has the disk below DRBD. Only the topmost devices are
	// kept. At least one remains, because devices cannot be stacked in a circle.
	top := slices.DeleteFunc(slices.Clone(found), func(d disk) bool {
		above := devicesAbove(c, kernelName(c, d.path))
		return slices.ContainsFunc(found, func(o disk) bool { return slices.Contains(above, kernelName(c, o.path)) })
	})
	// Without multipath, each path to a disk is a device of its own. They have the same world wide name.
	var distinct []disk
	for _, d := range top {
		wwid := worldWideName(c, d.path)
		again := slices.ContainsFunc(distinct, func(o disk) bool {
			return wwid != "" && wwid == worldWideName(c, o.path)
		})
		if !again {
			distinct = append(distinct, d)
		}
	}
	var names []string
	for i, d := range distinct {
		// The disks of one btrfs have the same UUID, but each has its own UUID_SUB. A copy repeats both.
		further := i > 0 && d.uuid == distinct[0].uuid && d.subUUID != "" &&
			!slices.ContainsFunc(distinct[:i], func(o disk) bool { return o.subUUID == d.subUUID })
		if !further {
			names = append(names, d.name)
		}
	}
	if len(names) > 1 {
		return "", agents.Fail(agents.BadArguments,
			"%s: %s is ambiguous: %s have that name, and one may be an old copy; "+
				"give the copy another name, or set device to the path of the right disk",
			c.Instance(), m.source(c), strings.Join(names, " and "))
	}
	return distinct[0].path, nil
}

// kernelName is the name of a device in sysfs. Without udev, the files in /dev/mapper are
// not links to it.
func kernelName(c *agents.Call, device string) string {
	if mapped, ok := strings.CutPrefix(device, "/dev/mapper/"); ok {
		for _, name := range c.ListFolder(sysBlock) {
			if c.ReadText(sysBlock+name+"/dm/name") == mapped+"\n" {
				return name
			}
		}
	}
	return path.Base(device)
}

// wholeDisk is the kernel's name of the disk that has a partition, or else name.
func wholeDisk(c *agents.Call, name string) string {
	if !c.Exists(sysBlock + name + "/partition") {
		return name
	}
	return path.Base(path.Dir(c.RealPath(sysBlock + name)))
}

// devicesAbove lists the kernel's names of the devices that are built on a device, or on the
// disk that it is a partition of, at any height.
func devicesAbove(c *agents.Call, name string) (above []string) {
	for _, lower := range slices.Compact([]string{name, wholeDisk(c, name)}) {
		for _, holder := range c.ListFolder(sysBlock + lower + "/holders") {
			above = append(append(above, holder), devicesAbove(c, holder)...)
		}
	}
	return above
}

// worldWideName is the same on all paths to a SCSI disk or its partition, and differs on
// a copy. It is "" for other devices: names that vendors make up need not be unique.
func worldWideName(c *agents.Call, device string) string {
	name := path.Base(device)
	wwid := c.ReadText(sysBlock + wholeDisk(c, name) + "/device/wwid")
	if !strings.HasPrefix(wwid, "naa.") && !strings.HasPrefix(wwid, "eui.") {
		return ""
	}
	return wwid + c.ReadText(sysBlock+name+"/partition")
}

// checkUnambiguous is for the checks before a service that works is stopped: it fails if a
// start would refuse the name. The device may be missing, as in a volume group that is
// active on another node.
func (m mounter) checkUnambiguous(ctx context.Context, c *agents.Call) error {
	found, err := m.findDisks(ctx, c, agents.NotInstalled)
	if err != nil {
		return nil // Only disks that were found can make the name ambiguous.
	}
	_, err = m.chooseDisk(c, found)
	return err
}

// mountRecord records that an agent has mounted a device on this node, and has not yet seen the kernel release it. It
// lasts until the next boot. A device without a record does not belong to the cluster, so a stop ignores its users.
type mountRecord struct {
	device string // the path of what was mounted
	point  string // where it was mounted
	source string // its name in the configuration
	subdir string // the directory of it that the configuration names, or ""

	instance string // the resource
	identity string // the diskIdentity at the time
}

// file returns the path of the record. Each directory of a disk has its own. PathEscape leaves no comma in a name.
func (n mountRecord) file() string {
	return strings.TrimSuffix(mountRecordFolder+url.PathEscape(n.device)+","+url.PathEscape(n.subdir), ",")
}

func (m mounter) newRecord(c *agents.Call, device, point string) mountRecord {
	return mountRecord{
		device: device, point: point, source: m.source(c), subdir: c.Param(resource.AttrSubdir),
		instance: c.Instance(),
	}
}

// recordMount writes the record for a device. Its four lines are the resource, the mount point, the configured name
// and the diskIdentity.
func (m mounter) recordMount(c *agents.Call, device, point string) mountRecord {
	n := m.newRecord(c, device, point)
	text := strings.Join([]string{n.instance, n.point, n.source, diskIdentity(c, device), ""}, "\n")
	if err := c.WriteText(n.file(), text, 0o644); err != nil {
		c.Warnf("record that %s is mounted: %v", device, err)
	}
	return n
}

// diskIdentity changes when the kernel gives the name of a device to another disk. It is ""
// while there is no such device.
func diskIdentity(c *agents.Call, device string) string {
	dir := sysBlock + wholeDisk(c, kernelName(c, device))
	// diskseq exists since Linux 5.15.
	return strings.TrimSpace(cmp.Or(c.ReadText(dir+"/diskseq"), c.ReadText(dir+"/dm/uuid"),
		c.ReadText(dir+"/device/wwid")))
}

// allMountRecords lists what any resource has mounted.
func allMountRecords(c *agents.Call) (out []mountRecord) {
	for _, file := range c.ListFolder(mountRecordFolder) {
		first, second, _ := strings.Cut(file, ",")
		device, err := url.PathUnescape(first)
		subdir, subdirErr := url.PathUnescape(second)
		lines := strings.Split(c.ReadText(mountRecordFolder+file), "\n")
		if err != nil || subdirErr != nil || len(lines) < 4 {
			continue // recordMount has not written this file, or it has just been removed.
		}
		out = append(out, mountRecord{
			device: device, subdir: subdir, instance: lines[0], point: lines[1], source: lines[2], identity: lines[3],
		})
	}
	return out
}

// mountRecords lists what the resource has mounted. Its device or its mount point may have
// changed in the configuration since.
func (m mounter) mountRecords(c *agents.Call, mounts []agents.Mount) (out []mountRecord) {
	point := m.mountPoint(c, mounts)
	for _, n := range allMountRecords(c) {
		if n.instance != c.Instance() {
			continue
		}
		if n.point != point && n.source != m.source(c) {
			continue
		}
		// The kernel may have given the name to another disk since, which a stop must leave alone.
		now := diskIdentity(c, n.device)
		mayBeSameDisk := now == n.identity || now == ""
		if mayBeSameDisk || m.mountedOn(c, mounts, n.device, n.point) {
			out = append(out, n)
		}
	}
	return out
}

// mountedOn reports whether a device is mounted on a place, perhaps under something else.
func (m mounter) mountedOn(c *agents.Call, mounts []agents.Mount, device, point string) bool {
	return slices.ContainsFunc(mounts, func(x agents.Mount) bool {
		return x.Point == point && m.isOurMount(c, &x, device, point)
	})
}

// recordedDevice returns the device of a mount if a start with this configuration has made it, or "".
func (m mounter) recordedDevice(c *agents.Call, mounts []agents.Mount, x *agents.Mount) string {
	for _, n := range m.mountRecords(c, mounts) {
		if n.source == m.source(c) && m.isOurMount(c, x, n.device, x.Point) {
			return n.device
		}
	}
	return ""
}

// identifyDevice returns the device with the configured name that a person has mounted on a place, or "".
func (m mounter) identifyDevice(
	ctx context.Context, c *agents.Call, mounts []agents.Mount, point string, missing int,
) (string, error) {
	// udev's link spares each check a scan of all disks.
	if _, _, link := splitTag(m.source(c)); link != "" && m.mountedOn(c, mounts, c.RealPath(link), point) {
		return c.RealPath(link), nil
	}
	found, err := m.findDisks(ctx, c, missing)
	if err != nil {
		return "", err
	}
	for _, d := range found {
		if m.mountedOn(c, mounts, d.path, point) {
			return d.path, nil
		}
	}
	return "", nil
}

// currentMount returns the mount that is seen at the mount point, if it is the resource's.
func (m mounter) currentMount(ctx context.Context, c *agents.Call) (here *agents.Mount, device string, err error) {
	mounts, err := agents.Mounts(c)
	if err != nil {
		return nil, "", err
	}
	here = agents.MountAt(mounts, m.mountPoint(c, mounts))
	if here == nil {
		return nil, "", agents.Fail(agents.NotRunning, "%s: %s is not mounted on %s",
			c.Instance(), m.source(c), c.Param("mountpoint"))
	}
	device = m.recordedDevice(c, mounts, here)
	if device == "" {
		if device, err = m.identifyDevice(ctx, c, []agents.Mount{*here}, here.Point, agents.NotRunning); err != nil {
			return nil, "", err
		}
	}
	switch {
	case device == "":
		err = agents.Fail(agents.NotRunning, "%s: %s is not mounted on %s; %s is",
			c.Instance(), m.source(c), c.Param("mountpoint"), here.Source)
	case m.onDisk(c):
		err = checkBlockDevice(c, device, agents.NotRunning)
	}
	return here, device, err
}

// mountsToStop lists what a stop has to unmount: the recorded mounts of the resource, and a mount of the configured
// device that somebody else has made on the mount point. It writes a record for such a mount, so that a stop that is
// repeated after the unmount still checks the device.
func (m mounter) mountsToStop(ctx context.Context, c *agents.Call) ([]mountRecord, error) {
	mounts, err := agents.Mounts(c)
	if err != nil {
		return nil, err
	}
	point, records := m.mountPoint(c, mounts), m.mountRecords(c, mounts)
	x := agents.MountAt(mounts, point)
	if x == nil ||
		slices.ContainsFunc(records, func(n mountRecord) bool { return m.mountedOn(c, mounts, n.device, point) }) {
		return records, nil
	}
	device, searchErr := m.identifyDevice(ctx, c, mounts, point, agents.NotInstalled)
	if platform.Unknown(searchErr) {
		return nil, searchErr
	}
	source := c.RealPath(x.Source)
	fromDisk := m.onDisk(c) && path.IsAbs(source)
	if searchErr != nil && fromDisk { // No disk has the configured name, but a disk is mounted.
		switch {
		case checkBlockDevice(c, source, agents.NotInstalled) != nil:
			device = source // The disk has vanished while it was mounted, so it is taken to be that of the resource.
		case len(records) == 0:
			if device, err = m.confirmByTag(ctx, c, source); err != nil {
				return nil, err
			}
		}
	}
	if device == "" {
		c.Warnf("%s is mounted on %s, but not by %s; leaving it there", x.Source, point, c.Instance())
		return records, nil
	}
	return append(records, m.recordMount(c, device, point)), nil
}

// confirmByTag returns the mounted device if it has the configured label or UUID, and "" if it has another. A search
// for that name which finds nothing is not a proof: blkid also skips a disk that it cannot read.
func (m mounter) confirmByTag(ctx context.Context, c *agents.Call, mounted string) (string, error) {
	key, value, link := splitTag(m.source(c))
	if link == "" {
		return "", nil
	}
	switch key { // With -p, blkid has other names for the tags of a partition.
	case "PARTLABEL":
		key = "PART_ENTRY_NAME"
	case "PARTUUID":
		key = "PART_ENTRY_UUID"
	}
	out, err := c.Query(ctx, agents.QueryLimit, "blkid", "-p", "-o", "value", "-s", key, mounted)
	if err != nil {
		return "", agents.Fail(agents.Generic, "%s: cannot tell whether %s on %s is its file system: %w; unmount it",
			c.Instance(), mounted, c.Param("mountpoint"), err)
	}
	if strings.TrimSuffix(out, "\n") != value {
		return "", nil
	}
	return mounted, nil
}

// correctRecord corrects the record after a mount, if the kernel lists that under another source. This may be another
// disk of the same btrfs, or the path to which an NFS server has redirected the mount.
func (m mounter) correctRecord(c *agents.Call, device string) {
	mounts, _ := agents.Mounts(c) // if this fails, the configured name still counts
	if x := agents.MountAt(mounts, m.mountPoint(c, mounts)); x != nil && !m.isOurMount(c, x, device, x.Point) {
		c.Warn(c.Env.FS.Remove(m.newRecord(c, device, x.Point).file()))
		device = x.Source
		if m.onDisk(c) {
			device = c.RealPath(device)
		}
		m.recordMount(c, device, x.Point)
	}
}
