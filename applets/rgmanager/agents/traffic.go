// This file measures whether a resource still reads or writes data.

package agents

import (
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/platform"
)

// Traffic counts the data that the processes of a resource and the disks of its service move. It reads only /proc and
// /sys, so a disk that hangs does not hold it up. What cannot be read counts as nothing.
type Traffic struct {
	resource *Call
	// devices are those of the mounts, as "major:minor".
	devices []string
	// last has the byte counts of the previous look, by the file that they are from.
	last map[string]uint64
}

// NewTraffic begins to count for a resource, and for the disks that are now mounted at some points.
func NewTraffic(env platform.Env, kind, name string, mountPoints []string) *Traffic {
	t := &Traffic{resource: &Call{Env: env, Type: kind, Name: name}}
	if len(mountPoints) > 0 {
		mounts, _ := Mounts(t.resource) // Without the table, only the processes count.
		for _, m := range mounts {
			if slices.Contains(mountPoints, m.Point) {
				t.devices = append(t.devices, m.Device)
			}
		}
	}
	t.Moved()
	return t
}

// Moved returns how many bytes were read and written since the last call. A byte may count twice.
func (t *Traffic) Moved() (bytes uint64) {
	now := map[string]uint64{}
	for _, device := range t.devices {
		// These columns have the sectors of completed requests: the kernel's Documentation/block/stat.rst.
		const sectorsRead, sectorsWritten, sectorSize = 2, 6, 512
		file := "/sys/dev/block/" + device + "/stat"
		now[file] = sectorSize * t.sum(file, sectorsRead, sectorsWritten)
	}
	for _, pid := range t.resource.CgroupMembers() {
		const readBytes, writeBytes = 9, 11 // The file has a name before each number; see proc_pid_io(5).
		file := ProcFile(pid, "io")
		now[file] = t.sum(file, readBytes, writeBytes)
	}
	for file, count := range now {
		bytes += count - min(count, t.last[file])
	}
	t.last = now
	return bytes
}

// sum adds the words of a file that have some positions.
func (t *Traffic) sum(file string, positions ...int) (total uint64) {
	for i, word := range strings.Fields(t.resource.ReadText(file)) {
		if n, err := strconv.ParseUint(word, 10, 64); err == nil && slices.Contains(positions, i) {
			total += n
		}
	}
	return total
}
