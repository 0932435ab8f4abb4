// This file measures the file systems of services and their disks, and finds a disk that this node sees too small.

package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"path"
	"strconv"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// OnDisks returns the file systems of a service that are on shared disks, in the order of cluster.conf.
func OnDisks(top *resource.Node) (all []FileSystem) {
	top.All(func(x *resource.Node) {
		if !x.Traits().FileSystem || !x.Traits().SharedDisk || x.Get("fstype") == "tmpfs" {
			return
		}
		f := FileSystem{Type: x.Resource.Rule.Type, Params: map[string]string{}}
		for _, v := range x.Values() {
			f.Params[v.Name] = v.Value
		}
		all = append(all, f)
	})
	return all
}

// Dir returns the mount point.
func (f FileSystem) Dir() string { return path.Clean(f.Params["mountpoint"]) }

// ID returns "type:name" of the resource.
func (f FileSystem) ID() string { return f.Type + ":" + f.Params["name"] }

// look is call for work beside the resource. As in a status check, its programs do not become part of the resource.
func (f FileSystem) look(env platform.Env) *agents.Call {
	c := f.call(env)
	c.Action = "status"
	return c
}

// lookAtGroup is look for a volume group.
func lookAtGroup(env platform.Env, group string) *agents.Call {
	return FileSystem{Type: "lvm", Params: map[string]string{"vg_name": group}}.look(env)
}

// MountTable returns what is mounted on this node.
func MountTable(env platform.Env) ([]agents.Mount, error) {
	return agents.Mounts(FileSystem{}.look(env))
}

// MountIn returns what is mounted at the mount point, or nil, and the size of its device in bytes. It touches no disk.
func (f FileSystem) MountIn(env platform.Env, mounts []agents.Mount) (m *agents.Mount, deviceSize uint64) {
	c := f.look(env)
	m = agents.MountAt(mounts, c.ResolveMountPoint(f.Dir(), mounts))
	if m == nil {
		return nil, 0
	}
	return m, deviceOfMount(c, m).size(c)
}

// deviceOfMount returns the device of a mount. The number that btrfs shows is not that of a device.
func deviceOfMount(c *agents.Call, m *agents.Mount) blockDevice {
	if c.Exists(sysNumbers + m.Device) {
		return deviceNumbered(c, m.Device, m.Source)
	}
	return deviceAt(c, m.Source)
}

// Usage is what statfs(2) says of a mounted file system.
type Usage struct {
	// Size, Used and Available are in bytes. Available leaves out what is reserved for root.
	Size, Used, Available uint64
	// Inodes is 0 for a file system that does not count them.
	Inodes, FreeInodes uint64
}

// UsageAt measures the file system at a mount point. A child does that, because a disk may hang, and a stop of the
// service must be able to kill whatever uses it.
func (f FileSystem) UsageAt(ctx context.Context, env platform.Env, point string) (u Usage, err error) {
	out, err := f.look(env).Query(ctx, agents.QueryLimit, "stat", "-f", "-c", "%S %b %f %a %c %d", env.FS.Path(point))
	if err != nil {
		return u, err
	}
	var unit, blocks, free, available uint64
	if _, err := fmt.Sscan(out, &unit, &blocks, &free, &available, &u.Inodes, &u.FreeInodes); err != nil {
		return Usage{}, fmt.Errorf("read what stat says of %s: %w", point, err)
	}
	u.Size, u.Used, u.Available = blocks*unit, (blocks-min(free, blocks))*unit, available*unit
	return u, nil
}

// known returns the device as far as it can be found without reading any disk.
func (f FileSystem) known(c *agents.Call) blockDevice {
	if _, _, link := splitTag(f.Source()); link != "" {
		return deviceAt(c, c.RealPath(link))
	}
	return deviceAt(c, f.Source())
}

// DeviceSize returns the size in bytes that this node's kernel has for the device, or 0. It touches no disk.
func (f FileSystem) DeviceSize(env platform.Env) uint64 {
	c := f.look(env)
	return f.known(c).size(c)
}

// CheckSizeOn fails if this node sees the device smaller than another node does. It touches no disk.
func (f FileSystem) CheckSizeOn(env platform.Env, node string, sizeThere uint64) error {
	c := f.look(env)
	return f.known(c).checkSize(c, sizeThere, "on "+node)
}

// checkSize fails if the device is known to have fewer bytes than are needed. than says where those come from.
func (d blockDevice) checkSize(c *agents.Call, needed uint64, than string) error {
	size := d.size(c)
	if size == 0 || size >= needed { // A device that is not in use here, such as DRBD's, may have no size.
		return nil
	}
	return fmt.Errorf("%s is %s smaller there than %s; %s", d.path, phrase.Size(needed-size), than, d.adviseRescan(c))
}

// checkHoldsFileSystem fails if the file system on a device is known to reach beyond its end.
func checkHoldsFileSystem(ctx context.Context, c *agents.Call, device string) error {
	d := deviceAt(c, device)
	if d.size(c) == 0 {
		return nil
	}
	// Another node has the file system mounted, so this node's cache may be out of date.
	head, _ := readHead(ctx, c, device, "iflag=direct") // blkid has just read it, and reports a disk that fails.
	return d.checkSize(c, parseSuperblock(head), "its file system")
}

// headSize is how many bytes at the start of a device hold the superblocks of ext4 and XFS.
const headSize = 4096

func readHead(ctx context.Context, c *agents.Call, device string, options ...string) ([]byte, error) {
	args := append([]string{"if=" + device, "bs=" + strconv.Itoa(headSize), "count=1", "status=none"}, options...)
	out, err := c.Query(ctx, agents.QueryLimit, "dd", args...)
	return []byte(out), err
}

// parseSuperblock returns the size in bytes of the ext2, ext3, ext4 or XFS that begins with head, and otherwise 0. The
// offsets are those of "ext4 Data Structures and Algorithms" and "XFS Algorithms & Data Structures".
func parseSuperblock(head []byte) uint64 {
	if len(head) < headSize {
		return 0
	}
	if bytes.HasPrefix(head, []byte("XFSB")) { // sb_blocksize and sb_dblocks follow.
		return uint64(binary.BigEndian.Uint32(head[4:])) * binary.BigEndian.Uint64(head[8:])
	}
	const (
		magic, magicAt   = 0xef53, 0x38
		lowAt, highAt    = 0x4, 0x150 // s_blocks_count
		shiftAt, maxLog  = 0x18, 6    // A block has 1 KiB << s_log_block_size, at most 64 KiB.
		featuresAt, wide = 0x60, 0x80 // INCOMPAT_64BIT says that highAt counts.
	)
	super, little := head[1024:], binary.LittleEndian
	shift := little.Uint32(super[shiftAt:])
	if little.Uint16(super[magicAt:]) != magic || shift > maxLog {
		return 0
	}
	blocks := uint64(little.Uint32(super[lowAt:]))
	if little.Uint32(super[featuresAt:])&wide != 0 {
		blocks |= uint64(little.Uint32(super[highAt:])) << 32
	}
	return blocks << (10 + shift)
}

// physicalVolume is a disk of a volume group.
type physicalVolume struct {
	blockDevice
	uuid string
	// end is where the group's last extent on it ends, in bytes.
	end uint64
}

// inBytes makes LVM's reports print plain numbers.
var inBytes = []string{"--units", "b", "--nosuffix"}

// physicalVolumes lists the disks of a group, which may belong to another node.
func physicalVolumes(
	ctx context.Context, env platform.Env, group string, settings ...string,
) ([]physicalVolume, error) {
	c, g := lookAtGroup(env, group), volumeGroup{settings: settings}
	rows, err := g.report(ctx, c, "vgs", []string{"pv_name", "pv_uuid", "pe_start", "pv_size"}, inBytes...)
	var all []physicalVolume
	for _, row := range rows {
		all = append(all, physicalVolume{deviceAt(c, row[0]), row[1], number(row[2]) + number(row[3])})
	}
	return all, err
}

// number returns 0 for a field of a report that is empty.
func number(field string) uint64 {
	n, _ := strconv.ParseUint(field, 10, 64)
	return n
}

// CheckGroupSize fails if a volume group is known to reach beyond the end of one of its disks.
func CheckGroupSize(ctx context.Context, env platform.Env, group string) error {
	all, _ := physicalVolumes(ctx, env, group) // ExamineLVM reports a group that cannot be read.
	for _, pv := range all {
		if err := pv.checkSize(lookAtGroup(env, group), pv.end, "its part of the volume group "+group); err != nil {
			return err
		}
	}
	return nil
}
