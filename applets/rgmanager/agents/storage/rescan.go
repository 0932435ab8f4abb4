// This file finds out how large this node's kernel takes a block device to be, and makes it read that again. A kernel
// keeps the old size of a disk that has been enlarged, and cannot mount a file system that has grown beyond it.

package storage

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/shell"
)

const (
	// sysNumbers has a link for each block device, named "major:minor", sysfs(5).
	sysNumbers = "/sys/dev/block/"
	// sysSector is the unit of all sizes in sysfs, in bytes, whatever the sectors of the device are.
	sysSector = 512
)

// blockDevice is a device of this node.
type blockDevice struct {
	// name is that of its folder in sysBlock, and path that of its file.
	name, path string
}

// deviceAt returns the device of a file. The name of the file says nothing in a container, or after mknod(1).
func deviceAt(c *agents.Call, file string) blockDevice {
	real := c.RealPath(file)
	if info, err := c.Env.FS.Stat(real); err == nil && info.Mode().Type() == fs.ModeDevice {
		if st, known := info.Sys().(*syscall.Stat_t); known {
			number := uint64(st.Rdev)
			return deviceNumbered(c, fmt.Sprintf("%d:%d", unix.Major(number), unix.Minor(number)), file)
		}
	}
	return blockDevice{name: kernelName(c, real), path: file}
}

// deviceNumbered returns the device "major:minor", which has that file.
func deviceNumbered(c *agents.Call, number, file string) blockDevice {
	return blockDevice{name: path.Base(c.RealPath(sysNumbers + number)), path: file}
}

// deviceNamed returns the device with a name of the kernel, which writes a slash as "!".
func deviceNamed(name string) blockDevice {
	return blockDevice{name: name, path: "/dev/" + strings.ReplaceAll(name, "!", "/")}
}

// attribute returns the text of one of the device's files in sysfs, or "".
func (d blockDevice) attribute(c *agents.Call, file string) string {
	return strings.TrimSpace(c.ReadText(sysBlock + d.name + "/" + file))
}

// bytes returns an attribute that counts sectors, or 0 if the device lacks it.
func (d blockDevice) bytes(c *agents.Call, file string) uint64 {
	sectors, _ := strconv.ParseUint(d.attribute(c, file), 10, 64) // It is 0 for a text that is no number.
	return sectors * sysSector
}

// size returns the size in bytes, or 0 if it is unknown. It does not touch the disk.
func (d blockDevice) size(c *agents.Call) uint64 { return d.bytes(c, "size") }

// mapper returns the program that has made a device of the device mapper, such as "LVM", "mpath" or "part1", or "".
func (d blockDevice) mapper(c *agents.Call) string {
	owner, _, _ := strings.Cut(d.attribute(c, "dm/uuid"), "-")
	return owner
}

func (d blockDevice) mappedPath(c *agents.Call) string {
	return "/dev/mapper/" + d.attribute(c, "dm/name")
}

// lower returns the devices on which the device is built. For a partition, that is its disk.
func (d blockDevice) lower(c *agents.Call) (all []blockDevice) {
	if whole := wholeDisk(c, d.name); whole != d.name {
		return []blockDevice{deviceNamed(whole)}
	}
	for _, name := range c.ListFolder(sysBlock + d.name + "/slaves") {
		all = append(all, deviceNamed(name))
	}
	return all
}

// rescanStep writes 1 into a file of the kernel, or else runs a command.
type rescanStep struct {
	file    string
	command []string
}

func (s rescanStep) String() string {
	if s.file != "" {
		return "echo 1 >" + shell.Word(s.file)
	}
	return shell.Join(s.command)
}

// rescanSteps returns what makes the kernel read the size of a device again, from the lowest layer up. There are none
// for a disk whose driver does that by itself, such as virtio's.
func (d blockDevice) rescanSteps(c *agents.Call) (steps []rescanStep) {
	lower := d.lower(c)
	for _, x := range lower {
		steps = append(steps, x.rescanSteps(c)...)
	}
	run := func(words ...string) []rescanStep { return append(steps, rescanStep{command: words}) }
	folder := sysBlock + d.name
	switch mapper := d.mapper(c); {
	case c.Exists(folder+"/partition") && len(lower) == 1:
		return run("partx", "-u", "--nr", d.attribute(c, "partition"), lower[0].path)
	case strings.HasPrefix(mapper, "part") && len(lower) == 1:
		return run("kpartx", "-u", lower[0].mappedPath(c))
	case mapper == "mpath":
		return run("multipathd", "resize", "map", d.attribute(c, "dm/name"))
	case c.Exists(folder + "/loop"):
		return run("losetup", "-c", d.path)
	}
	// SCSI has the first file, and NVMe the second.
	for _, file := range []string{folder + "/device/rescan", folder + "/device/rescan_controller"} {
		if c.Exists(file) {
			return append(steps, rescanStep{file: file})
		}
	}
	return steps
}

// rescan makes the kernel read the size of the device again. Only that size shows whether it has worked.
func (d blockDevice) rescan(ctx context.Context, c *agents.Call) error {
	for _, step := range d.rescanSteps(c) {
		var err error
		if step.file != "" {
			err = agents.WriteKernelFile(c, step.file, "1")
		} else {
			err = c.ExecChecked(ctx, agents.QueryLimit, step.command[0], step.command[1:]...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// adviseRescan tells a person how to do what rescan does.
func (d blockDevice) adviseRescan(c *agents.Call) string {
	var commands []string
	for _, step := range d.rescanSteps(c) {
		commands = append(commands, step.String())
	}
	if d.mapper(c) == "LVM" { // The volume is active here, and another node has extended it.
		commands = append(commands, shell.Join([]string{"lvchange", "--refresh", d.mappedPath(c)}))
	}
	if commands == nil {
		return "attach the disk again there, or reboot that node, so that it reads the new size"
	}
	return `run "` + strings.Join(commands, " && ") + `" there, which reads the new size`
}

// adviseLayer says how to enlarge a device that does not follow the ones below it by itself, or returns "".
func (d blockDevice) adviseLayer(c *agents.Call) string {
	lower, mapper := d.lower(c), d.mapper(c)
	const format = `%s is a partition, so enlarge that too, as with "growpart %s %s"`
	switch {
	case len(lower) == 0, mapper == "mpath", mapper == "LVM":
		return ""
	case c.Exists(sysBlock + d.name + "/partition"):
		return fmt.Sprintf(format, d.path, lower[0].path, d.attribute(c, "partition"))
	case strings.HasPrefix(mapper, "part"):
		return fmt.Sprintf(format, d.path, lower[0].mappedPath(c), strings.TrimPrefix(mapper, "part"))
	}
	return fmt.Sprintf("%s is built on %s, so enlarge that layer too, with its own tool", d.path, lower[0].path)
}
