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

// DLMProcess returns the process ID of dlm_controld, or 0 if it is not running.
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
		f := strings.Fields(line) // device, folder, type, options: fstab(5)
		if len(f) < 4 {
			continue
		}
		isGFS := f[2] == "gfs" || f[2] == "gfs2"
		if !isGFS || strings.Contains(f[3], "lockproto=lock_nolock") {
			continue
		}
		found = append(found, fmt.Sprintf("%s file system mounted from %s on %s", f[2], f[0], f[1]))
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
