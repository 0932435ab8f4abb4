package agents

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

	"github.com/haobox/haobox/platform"
)

// This file finds the device of a file system. A start goes by the name in the
// configuration. Checks and stops go by what the start has mounted, because a name can
// lead to another disk later (docs/adr/0054).

const (
	// scanLimit bounds the look at all disks for a label. Our choice: one disk that has
	// lost its paths holds the look forever, and a starved guest has needed more than 10 seconds.
	scanLimit = 30 * time.Second
	// sysBlock has a folder for each disk and partition, sysfs(5).
	sysBlock = "/sys/class/block/"
	// noteFolder has a file for each device that an agent has mounted.
	noteFolder = pidRoot + "/mounted/"
)

// tagKeys are the names that are written on a disk, and so are copied with it.
var tagKeys = []string{"LABEL", "UUID", "PARTLABEL", "PARTUUID"}

// disk is something that can be mounted.
type disk struct {
	// name is for people, and path for programs: /dev/mapper/vg-lv and /dev/dm-3.
	name, path string
	// uuid is that of the file system, and part tells the disks of one btrfs apart.
	uuid, part string
}

// source is what the configuration says to mount.
func (m mounter) source(c *Call) string {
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
func (m mounter) onDisk(c *Call) bool { return m.kind != "netfs" && c.Param("fstype") != "tmpfs" }

// splitTag takes LABEL=data apart, or udev's link for it, /dev/disk/by-label/data. link is ""
// for other names.
func splitTag(name string) (key, value, link string) {
	for _, key := range tagKeys {
		folder := "/dev/disk/by-" + strings.ToLower(key) + "/"
		if value, ok := strings.CutPrefix(name, key+"="); ok {
			return key, value, folder + strings.NewReplacer("/", `\x2f`, " ", `\x20`, `\`, `\x5c`).Replace(value)
		}
		if value, ok := strings.CutPrefix(name, folder); ok {
			if plain, err := url.PathUnescape(strings.NewReplacer("%", "%25", `\x`, "%").Replace(value)); err == nil {
				value = plain
			}
			return key, value, name
		}
	}
	return "", "", ""
}

// lookUp lists all that has the configured name. missing is the status if nothing has it.
func (m mounter) lookUp(ctx context.Context, c *Call, missing int) ([]disk, error) {
	name := m.source(c)
	if !m.onDisk(c) {
		return []disk{{name: name, path: name}}, nil
	}
	key, value, link := splitTag(name)
	if link == "" {
		real := c.real(name)
		return []disk{{name: name, path: real}}, c.blockDevice(real, missing)
	}
	found, err := c.scan(ctx, key+"="+value)
	if platform.Unknown(err) {
		return nil, err
	}
	if err != nil {
		c.Warnf("%v; going by what udev knows of %s", err, name)
	}
	// blkid does not know the names of all partitions of multipath disks.
	byUdev := err != nil || strings.HasPrefix(key, "PART")
	for _, d := range c.claimants(link) {
		switch {
		case slices.ContainsFunc(found, func(o disk) bool { return o.path == d }):
		case byUdev:
			found = append(found, disk{name: d, path: d})
		// blkid passes over a disk that has lost its paths. Then the one that it has found may be the copy.
		case len(found) > 0 &&
			c.Must(ctx, QueryLimit, "dd", "if="+d, "of=/dev/null", "bs=4096", "count=1", "iflag=direct") != nil:
			found = append(found, disk{name: d + " (unreadable)", path: d})
		}
	}
	if len(found) == 0 {
		return nil, Fail(missing, "%s: no device with %s=%s", c.Instance(), key, value)
	}
	return found, nil
}

// blockDevice fails with the status missing unless the file is a block device.
func (c *Call) blockDevice(file string, missing int) error {
	info, err := c.Env.FS.Stat(file)
	switch {
	case err != nil:
		return Fail(missing, "%s: device %s: %w", c.Instance(), file, err)
	case info.Mode()&iofs.ModeDevice == 0 || info.Mode()&iofs.ModeCharDevice != 0:
		return Fail(missing, "%s: %s is not a block device", c.Instance(), file)
	}
	return nil
}

// scan reads all disks, and lists those with a tag. udev's link names only one of them,
// and the cache of libblkid believes for two seconds that a device is what it was.
func (c *Call) scan(ctx context.Context, tag string) ([]disk, error) {
	const noMatch = 2 // blkid(8), "Exit status"
	o, err := c.Exec(ctx, scanLimit, "blkid", "-c", "/dev/null", "-o", "export", "-t", tag)
	if err != nil {
		return nil, err
	}
	if !o.OK() && o.ExitCode != noMatch {
		return nil, fmt.Errorf("look at all disks with blkid: %s", o.Why())
	}
	var found []disk
	for line := range strings.Lines(o.Stdout) {
		switch key, value, _ := strings.Cut(strings.TrimSpace(line), "="); {
		case key == "DEVNAME":
			found = append(found, disk{name: value, path: c.real(value)})
		case len(found) == 0:
		case key == "UUID":
			found[len(found)-1].uuid = value
		case key == "UUID_SUB":
			found[len(found)-1].part = value
		}
	}
	return found, nil
}

// claimants lists the device that a link of udev leads to, and the others for which udev
// would make the same link.
func (c *Call) claimants(link string) (found []string) {
	if real := c.real(link); real != link {
		found = append(found, real)
	}
	for _, name := range c.names(sysBlock) {
		record := "\n" + c.read("/run/udev/data/b"+c.deviceNumber(name))
		if strings.Contains(record, "\nS:"+strings.TrimPrefix(link, "/dev/")+"\n") {
			found = append(found, "/dev/"+name)
		}
	}
	return found
}

// names lists a folder. One that cannot be read is empty.
func (c *Call) names(folder string) (out []string) {
	entries, _ := c.Env.FS.ReadDir(folder)
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return out
}

// only returns the one file system that the disks show, and refuses a choice between two.
func (m mounter) only(c *Call, found []disk) (string, error) {
	// The paths of a multipath disk show its names, too. So does what is below DRBD.
	top := slices.DeleteFunc(slices.Clone(found), func(d disk) bool {
		above := c.builtOn(c.kernelName(d.path))
		return slices.ContainsFunc(found, func(o disk) bool { return slices.Contains(above, c.kernelName(o.path)) })
	})
	var distinct []disk
	for _, d := range top {
		wwid := c.worldWideName(d.path)
		again := slices.ContainsFunc(distinct, func(o disk) bool {
			return wwid != "" && wwid == c.worldWideName(o.path)
		})
		if !again {
			distinct = append(distinct, d)
		}
	}
	var names []string
	for i, d := range distinct {
		// A further disk of a btrfs has its UUID, and a part that no other disk has.
		further := i > 0 && d.uuid == distinct[0].uuid && d.part != "" &&
			!slices.ContainsFunc(distinct[:i], func(o disk) bool { return o.part == d.part })
		if !further {
			names = append(names, d.name)
		}
	}
	if len(names) > 1 {
		return "", Fail(BadArguments, "%s: %s is ambiguous: %s have that name, and one may be an old copy; "+
			"give the copy another name, or set device to the path of the right disk",
			c.Instance(), m.source(c), strings.Join(names, " and "))
	}
	return distinct[0].path, nil
}

// kernelName is the name of a device in sysfs. Without udev, the files in /dev/mapper are
// not links to it.
func (c *Call) kernelName(device string) string {
	if mapped, ok := strings.CutPrefix(device, "/dev/mapper/"); ok {
		for _, name := range c.names(sysBlock) {
			if c.read(sysBlock+name+"/dm/name") == mapped+"\n" {
				return name
			}
		}
	}
	return path.Base(device)
}

// wholeDisk is the kernel's name of the disk that has a partition, or else name.
func (c *Call) wholeDisk(name string) string {
	if !c.exists(sysBlock + name + "/partition") {
		return name
	}
	return path.Base(path.Dir(c.real(sysBlock + name)))
}

// builtOn lists the kernel's names of the devices that are built on a device, or on the
// disk that it is a partition of, at any height.
func (c *Call) builtOn(name string) (above []string) {
	for _, lower := range slices.Compact([]string{name, c.wholeDisk(name)}) {
		for _, holder := range c.names(sysBlock + lower + "/holders") {
			above = append(append(above, holder), c.builtOn(holder)...)
		}
	}
	return above
}

// worldWideName is the same on all paths to a SCSI disk or its partition, and differs on
// a copy. It is "" for other devices: names that vendors make up need not be unique.
func (c *Call) worldWideName(device string) string {
	name := path.Base(device)
	wwid := c.read(sysBlock + c.wholeDisk(name) + "/device/wwid")
	if !strings.HasPrefix(wwid, "naa.") && !strings.HasPrefix(wwid, "eui.") {
		return ""
	}
	return wwid + c.read(sysBlock+name+"/partition")
}

// unambiguous is for the checks before a service that works is stopped: it fails if a
// start would refuse the name. The device may be missing, as in a volume group that is
// active on another node.
func (m mounter) unambiguous(ctx context.Context, c *Call) error {
	found, err := m.lookUp(ctx, c, NotInstalled)
	if err != nil {
		return nil
	}
	_, err = m.only(c, found)
	return err
}

// note says, until the next boot, that an agent has mounted a device here and has not
// seen yet that the kernel let go of it. A device that no agent has mounted has nothing
// to do with the cluster, and a stop ignores its users.
type note struct {
	// device was mounted on point. source is its name in the configuration.
	device, point, source string
}

func noteFile(device string) string { return noteFolder + url.PathEscape(device) }

// note writes the note for a device.
func (m mounter) note(c *Call, device, point string) note {
	n := note{device, point, m.source(c)}
	text := strings.Join([]string{c.Instance(), n.point, n.source, c.incarnation(device), ""}, "\n")
	if err := c.write(noteFile(device), text, 0o644); err != nil {
		c.Warnf("note that %s is mounted: %v", device, err)
	}
	return n
}

// incarnation changes when the kernel gives the name of a device to another disk. It is ""
// while there is no such device.
func (c *Call) incarnation(device string) string {
	dir := sysBlock + c.wholeDisk(c.kernelName(device))
	// diskseq: Linux 5.15
	return strings.TrimSpace(cmp.Or(c.read(dir+"/diskseq"), c.read(dir+"/dm/uuid"), c.read(dir+"/device/wwid")))
}

// notes lists what the resource has mounted. Its device or its mount point may have
// changed in the configuration since.
func (m mounter) notes(c *Call, mounts []Mount) (out []note) {
	point := m.point(c, mounts)
	for _, file := range c.names(noteFolder) {
		device, err := url.PathUnescape(file)
		lines := strings.Split(c.read(noteFolder+file), "\n")
		if err != nil || len(lines) < 4 || lines[0] != c.Instance() {
			continue
		}
		n := note{device, lines[1], lines[2]}
		if n.point != point && n.source != m.source(c) {
			continue
		}
		if now := c.incarnation(device); now == lines[3] || now == "" || m.mountedOn(c, mounts, device, n.point) {
			out = append(out, n)
		}
	}
	return out
}

// mountedOn reports whether a device is mounted on a place, perhaps under something else.
func (m mounter) mountedOn(c *Call, mounts []Mount, device, point string) bool {
	return slices.ContainsFunc(mounts, func(x Mount) bool { return x.Point == point && m.same(c, &x, device, point) })
}

// noted returns the device of a mount if a start with this configuration has made it, or "".
func (m mounter) noted(c *Call, mounts []Mount, x *Mount) string {
	for _, n := range m.notes(c, mounts) {
		if n.source == m.source(c) && m.same(c, x, n.device, x.Point) {
			return n.device
		}
	}
	return ""
}

// recognise returns the device with the configured name that a person, or an older
// release, has mounted on a place, or "".
func (m mounter) recognise(ctx context.Context, c *Call, mounts []Mount, point string, missing int) (string, error) {
	// udev's link spares each check the look at all disks.
	if _, _, link := splitTag(m.source(c)); link != "" && m.mountedOn(c, mounts, c.real(link), point) {
		return c.real(link), nil
	}
	found, err := m.lookUp(ctx, c, missing)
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

// running returns the mount that is seen at the mount point, if it is the resource's.
func (m mounter) running(ctx context.Context, c *Call) (here *Mount, device string, err error) {
	mounts, err := Mounts(c)
	if err != nil {
		return nil, "", err
	}
	here = at(mounts, m.point(c, mounts))
	if here == nil {
		return nil, "", Fail(NotRunning, "%s: %s is not mounted on %s",
			c.Instance(), m.source(c), c.Param("mountpoint"))
	}
	device = m.noted(c, mounts, here)
	if device == "" {
		if device, err = m.recognise(ctx, c, []Mount{*here}, here.Point, NotRunning); err != nil {
			return nil, "", err
		}
	}
	switch {
	case device == "":
		err = Fail(NotRunning, "%s: %s is not mounted on %s; %s is",
			c.Instance(), m.source(c), c.Param("mountpoint"), here.Source)
	case m.onDisk(c):
		err = c.blockDevice(device, NotRunning)
	}
	return here, device, err
}

// owned lists what a stop has to take off.
func (m mounter) owned(ctx context.Context, c *Call) ([]note, error) {
	mounts, err := Mounts(c)
	if err != nil {
		return nil, err
	}
	point, notes := m.point(c, mounts), m.notes(c, mounts)
	x := at(mounts, point)
	if x == nil || slices.ContainsFunc(notes, func(n note) bool { return m.mountedOn(c, mounts, n.device, point) }) {
		return notes, nil
	}
	device, err := m.recognise(ctx, c, mounts, point, NotInstalled)
	if platform.Unknown(err) {
		return nil, err
	}
	// The name may be gone with its disk. Notes of older releases have only the resource.
	if source := c.real(x.Source); device == "" && m.onDisk(c) && path.IsAbs(source) &&
		(err != nil && c.blockDevice(source, NotInstalled) != nil || c.read(noteFile(source)) == c.Instance()+"\n") {
		device = source
	}
	if device == "" {
		c.Warnf("%s is mounted on %s, but not by %s; leaving it there", x.Source, point, c.Instance())
		return notes, nil
	}
	return append(notes, m.note(c, device, point)), nil
}

// renote corrects the note after a mount for which the kernel has another name: another
// disk of a btrfs, or the path that an NFS server has led to.
func (m mounter) renote(c *Call, device string) {
	mounts, _ := Mounts(c) // if this fails, the configured name still counts
	if x := at(mounts, m.point(c, mounts)); x != nil && !m.same(c, x, device, x.Point) {
		c.warn(c.Env.FS.Remove(noteFile(device)))
		device = x.Source
		if m.onDisk(c) {
			device = c.real(device)
		}
		m.note(c, device, x.Point)
	}
}
