//go:build linux

package daemon

import (
	"errors"
	"io/fs"

	"github.com/haobox/haobox/platform"
)

// KeptFile is rgmanager's list of the services that may be running on this node, for its
// next process: a JSON array of executor.Kept. It must not survive a boot.
const KeptFile = RunDir + "/rgmanager.services"

// AnyKept reports whether KeptFile lists a service, or cannot be examined. It needs no
// file descriptor.
func AnyKept(files platform.FS) bool {
	info, err := files.Stat(KeptFile)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return info.Size() > int64(len("[]"))
}
