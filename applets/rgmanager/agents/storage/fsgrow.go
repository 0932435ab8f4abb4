// This file is each node's part in growing a mounted file system. The node that has it mounted tells its Layout. All
// nodes then Rescan the disks below it, and if they agree on the sizes, that node calls Grow.

package storage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// minGain is how many bytes a device must have beyond its file system for that to grow. Our choice: ext4 and XFS leave
// a last group of blocks unused if it could not hold its own tables, which take up to 6 MiB.
const minGain = 8 << 20

// growers has the program that grows each type of file system while it is mounted.
var growers = map[string]string{"ext3": "resize2fs", "ext4": "resize2fs", "xfs": "xfs_growfs"}

// Layout describes a mounted file system and what it lies on. All sizes are in bytes.
type Layout struct {
	// Type is that of the file system, and Size what its superblock says.
	Type string `json:"type"`
	Size uint64 `json:"size"`
	// Capacity is its size as df shows it.
	Capacity   uint64 `json:"capacity"`
	Device     string `json:"device"`
	DeviceSize uint64 `json:"device_size"`
	// Group and Volume are set if the device is a logical volume. GroupFree is what the group has left.
	Group     string `json:"group,omitempty"`
	Volume    string `json:"volume,omitempty"`
	GroupFree uint64 `json:"group_free,omitempty"`
	// Advice says how to enlarge a device that does not follow its disk by itself, such as a partition.
	Advice string `json:"advice,omitempty"`
}

// HasRoom reports whether the file system is smaller than its device.
func (l Layout) HasRoom() bool { return l.DeviceSize >= l.Size+minGain }

// SharedDisk is a disk below a file system, as one node sees it.
type SharedDisk struct {
	// ID is the same on all nodes. It is the UUID of a physical volume, or "" for the file system's own device.
	ID     string `json:"id,omitempty"`
	Device string `json:"device"`
	// Size is in bytes.
	Size uint64 `json:"size"`
}

// Extension says how large a logical volume is to become. The zero value leaves it alone.
type Extension struct {
	// To is in bytes. All stands for all that its group has left.
	To  uint64 `json:"to,omitempty"`
	All bool   `json:"all,omitempty"`
}

// mounted returns the mount of the file system, and fails if the mount point has another one.
func (f FileSystem) mounted(ctx context.Context, c *agents.Call) (*agents.Mount, error) {
	m, _, err := mounter{kind: f.Type}.currentMount(ctx, c)
	return m, err
}

// Layout examines the mounted file system. It fails if that cannot be grown on this node.
func (f FileSystem) Layout(ctx context.Context, env platform.Env) (l Layout, err error) {
	c := f.look(env)
	m, err := f.mounted(ctx, c)
	switch {
	case err != nil:
		return l, err
	case growers[m.Type] == "":
		return l, fmt.Errorf("it is %s, and only ext3, ext4 and XFS can be grown; use its own tools", m.Type)
	case m.ReadOnly:
		return l, fmt.Errorf("%s is mounted read-only", f.Dir())
	}
	if _, err := c.Find(growers[m.Type]); err != nil {
		return l, err
	}
	d := deviceOfMount(c, m)
	l = Layout{Type: m.Type, Device: d.path, DeviceSize: d.size(c), Advice: d.adviseLayer(c)}
	if l.Size, err = mountedSize(ctx, c, m); err != nil {
		return l, err
	}
	if l.Size == 0 || l.DeviceSize == 0 {
		return l, fmt.Errorf("the kernel does not tell the size of %s", d.path)
	}
	usage, err := f.UsageAt(ctx, env, m.Point)
	l.Capacity = usage.Size
	if err != nil || d.mapper(c) != "LVM" {
		return l, err
	}
	return l, l.readVolume(ctx, c, d.attribute(c, "dm/name"))
}

// xfsData finds the size of a block, and the number of blocks, in the geometry that xfs_growfs(8) prints.
var xfsData = lazyregexp.New(`(?m)^data\s*=\s*bsize=(\d+)\s+blocks=(\d+)`)

// mountedSize returns the size of a mounted file system as the kernel has it. The disk gets that only later.
func mountedSize(ctx context.Context, c *agents.Call, m *agents.Mount) (uint64, error) {
	if m.Type != "xfs" { // ext4 keeps its superblock in the cache of the device.
		head, err := readHead(ctx, c, m.Source)
		return parseSuperblock(head), err
	}
	out, err := c.Query(ctx, agents.QueryLimit, "xfs_growfs", "-n", m.Point)
	if match := xfsData().FindStringSubmatch(out); match != nil {
		return number(match[1]) * number(match[2]), err
	}
	return 0, err
}

// readVolume adds the logical volume that has a name in the device mapper.
func (l *Layout) readVolume(ctx context.Context, c *agents.Call, mapped string) error {
	// The name is GROUP-VOLUME, with each hyphen within those doubled. No name has a blank.
	group, volume, _ := strings.Cut(strings.ReplaceAll(mapped, "--", " "), "-")
	l.Group, l.Volume = strings.ReplaceAll(group, " ", "-"), strings.ReplaceAll(volume, " ", "-")
	free, err := groupFree(ctx, c.Env, l.Group)
	l.GroupFree = free
	return err
}

func groupFree(ctx context.Context, env platform.Env, group string) (uint64, error) {
	c := lookAtGroup(env, group)
	rows, err := new(volumeGroup).report(ctx, c, "vgs", []string{"vg_name", "vg_free"}, inBytes...)
	if len(rows) == 0 {
		return 0, cmp.Or(err, fmt.Errorf("vgs does not list the volume group %s", group))
	}
	return number(rows[0][1]), nil
}

// Rescan has the kernel read the sizes of the disks below the file system again, and returns them. group is that of
// its Layout. The file system need not be mounted.
func (f FileSystem) Rescan(ctx context.Context, env platform.Env, group string) ([]SharedDisk, error) {
	c := f.look(env)
	return f.measure(ctx, c, group, func(d blockDevice) error { return d.rescan(ctx, c) })
}

// measure returns the disks below the file system. It calls prepare for each before it takes the size.
func (f FileSystem) measure(
	ctx context.Context, c *agents.Call, group string, prepare func(blockDevice) error,
) (all []SharedDisk, err error) {
	disks, err := f.disksBelow(ctx, c, group)
	if err != nil {
		return nil, err
	}
	for _, d := range disks {
		if err := prepare(d.blockDevice); err != nil {
			return nil, err
		}
		all = append(all, SharedDisk{ID: d.uuid, Device: d.path, Size: d.size(c)})
	}
	return all, nil
}

// disksBelow returns the disks of a group. With "", the one element is the device of the file system, without a UUID.
func (f FileSystem) disksBelow(ctx context.Context, c *agents.Call, group string) ([]physicalVolume, error) {
	if group != "" {
		return physicalVolumes(ctx, c.Env, group, NoLVMHints)
	}
	device, err := mounter{kind: f.Type}.device(ctx, c)
	return []physicalVolume{{blockDevice: deviceAt(c, device)}}, err
}

// Grow extends the logical volume, if there is one, and makes the mounted file system fill its device. agreed are the
// disks as all nodes see them. It returns the layout afterwards, which has the old Size if there was nothing to grow.
func (f FileSystem) Grow(ctx context.Context, env platform.Env, agreed []SharedDisk, x Extension) (Layout, error) {
	c := f.look(env)
	before, err := f.Layout(ctx, env)
	if err != nil {
		return before, err
	}
	now, err := f.measure(ctx, c, before.Group, func(blockDevice) error { return nil })
	if err != nil {
		return before, err
	}
	if !slices.Equal(now, agreed) {
		return before, fmt.Errorf("the disks of %s have changed meanwhile; repeat the command", f.Dir())
	}
	ctx = context.WithoutCancel(ctx) // Ctrl-C must not leave a volume that is extended, or suspended, halfway.
	if x != (Extension{}) {
		if err := extendVolume(ctx, env, before, agreed, x); err != nil {
			return before, err
		}
		if before, err = f.Layout(ctx, env); err != nil {
			return before, err
		}
	}
	if !before.HasRoom() {
		return before, nil
	}
	after, err := f.growMounted(ctx, c, before)
	if err != nil && x != (Extension{}) {
		err = fmt.Errorf("%w; the volume has its new size, so repeat the command without --size", err)
	}
	return after, err
}

// extendVolume gives the group all that its disks have, and extends the volume.
func extendVolume(ctx context.Context, env platform.Env, l Layout, disks []SharedDisk, x Extension) error {
	c, g := lookAtGroup(env, l.Group), volumeGroup{settings: []string{NoLVMHints}}
	for _, d := range disks {
		if err := g.change(ctx, c, "pvresize", d.Device); err != nil {
			return err
		}
	}
	free, err := groupFree(ctx, env, l.Group)
	volume := l.Group + "/" + l.Volume
	switch {
	case err != nil:
		return err
	case x.All && free > 0:
		return g.change(ctx, c, "lvextend", "--extents", "+100%FREE", volume)
	case x.To <= l.DeviceSize:
		return nil
	}
	// LVM decides whether the space is enough: a mirror needs more, and a thin volume none.
	if err := g.change(ctx, c, "lvextend", "--size", strconv.FormatUint(x.To, 10)+"b", volume); err != nil {
		return fmt.Errorf("%w; the volume group %s has %s free", err, l.Group, phrase.Size(free))
	}
	return nil
}

// whileMounted runs a program inside the mount point $1, unless that is no longer on the device with the number $2.
// The service may move at any time, and resize2fs would write to a device that is not mounted here, while another
// node mounts it. The working directory keeps it mounted until the program has ended, or a stop has killed it.
//
// The programs complain on standard error. Their standard output is only progress, and would cut into those lines.
const whileMounted = `cd "$1" || exit
[ "$(stat -c %d .)" = "$2" ] || { echo "$1 is no longer mounted"; exit 1; }
shift 2; exec "$@" >/dev/null`

// growMounted makes the file system fill its device, and reads the result back from the kernel.
func (f FileSystem) growMounted(ctx context.Context, c *agents.Call, before Layout) (Layout, error) {
	m, err := f.mounted(ctx, c)
	if err != nil {
		return before, err
	}
	command := []string{growers[m.Type], m.Source}
	if m.Type == "xfs" {
		command = []string{growers[m.Type], "-d", m.Point}
	}
	if err := runInside(ctx, c, m, command); err != nil {
		return before, err
	}
	after, err := f.Layout(ctx, c.Env)
	if err == nil && (after.HasRoom() || after.Capacity <= before.Capacity) {
		err = fmt.Errorf("%s has reported no error, but the file system has %s of the %s of %s", command[0],
			phrase.Size(after.Size), phrase.Size(after.DeviceSize), after.Device)
	}
	return after, err
}

// runInside runs a command as whileMounted describes.
func runInside(ctx context.Context, c *agents.Call, m *agents.Mount, command []string) error {
	var major, minor uint32
	if _, err := fmt.Sscanf(m.Device, "%d:%d", &major, &minor); err != nil {
		return fmt.Errorf("read the device number of %s: %w", m.Point, err)
	}
	args := []string{"-c", whileMounted, "sh", c.Env.FS.Path(m.Point), fmt.Sprint(unix.Mkdev(major, minor))}
	o, err := c.Exec(ctx, agents.LongLimit, "sh", append(args, command...)...)
	if err == nil && !o.OK() {
		err = fmt.Errorf("%s: %s", command[0], strings.TrimSuffix(o.ExitText()+": "+o.OneLine(), ": "))
	}
	return err
}
