//go:build linux

package ondemand

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// dlmPID is locked while dlm_controld runs.
const dlmPID = "/run/dlm_controld/dlm_controld.pid"

// DLMProcess returns the process ID of dlm_controld, the daemon of the kernel's distributed lock manager. It returns 0
// if that is not running, and also if the lock of its PID file cannot be examined.
func DLMProcess(files platform.FS) int {
	pid, _ := proc.LockHolder(files.Path(dlmPID))
	return pid
}

// Dependents describes what relies on fencing on this node, and so forbids it to leave the fence domain: mounted
// cluster file systems and DLM lock spaces. A source that is missing adds nothing, as /sys/kernel/dlm on every machine
// that has not loaded DLM.
func Dependents(files platform.FS) (found []string, err error) {
	mounts, err := files.ReadFile("/proc/mounts")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if len(fields) < 4 {
			continue
		}
		device, folder, fsType, options := fields[0], fields[1], fields[2], fields[3] // See fstab(5).
		isGFS := fsType == "gfs" || fsType == "gfs2"
		// With lock_nolock, only this node uses the file system, so it needs no fencing.
		if !isGFS || strings.Contains(options, "lockproto=lock_nolock") {
			continue
		}
		found = append(found, fmt.Sprintf("%s file system mounted from %s on %s", fsType, device, folder))
	}
	spaces, err := files.ReadDir("/sys/kernel/dlm")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range spaces {
		found = append(found, "dlm lockspace /sys/kernel/dlm/"+e.Name())
	}
	return found, nil
}
