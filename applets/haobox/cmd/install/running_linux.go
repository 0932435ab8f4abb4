package install

import (
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// runningDaemon names a daemon of the cluster that is running on the system with this root, or returns "".
func runningDaemon(root platform.FS) string {
	for _, name := range []string{"rgmanager", "fenced", "qdiskd"} {
		if daemon.LockHolder(platform.Env{FS: root}, name) != 0 {
			return name
		}
	}
	return ""
}
