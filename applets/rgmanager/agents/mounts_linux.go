package agents

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/platform/mounttable"
)

// parseMounts reads a table in the format of proc_pid_mountinfo(5). After an error, the mounts must not be used.
func parseMounts(text []byte) (mounts []Mount, err error) {
	lines, err := mounttable.Parse(text)
	for _, l := range lines {
		// The library calls the options of the mount Options, and those of its file system VFSOptions.
		m := Mount{
			ID: l.ID, Parent: l.Parent, Device: fmt.Sprintf("%d:%d", l.Major, l.Minor),
			Point: l.Mountpoint, Source: l.Source, Type: l.FSType, Root: l.Root, Options: l.VFSOptions,
			ReadOnly: HasOption(l.Options, "ro") || HasOption(l.VFSOptions, "ro"),
		}
		// Mounts with the same "shared:N" form a peer group; see mount_namespaces(7).
		for field := range strings.FieldsSeq(l.Optional) {
			if group, ok := strings.CutPrefix(field, "shared:"); ok {
				m.Peers = group
			}
		}
		mounts = append(mounts, m)
	}
	return mounts, err
}
