//go:build linux

package daemon

import (
	"errors"
	"io/fs"

	"github.com/haobox/haobox/platform"
)

// SavedServicesFile is rgmanager's list of the services that may be running on this node, for its
// next process: a JSON array of api.SavedService. It must not survive a boot.
const SavedServicesFile = RunDir + "/rgmanager.services"

// AnyServiceSaved reports whether SavedServicesFile lists a service, or cannot be examined. It needs no
// file descriptor.
func AnyServiceSaved(files platform.FS) bool {
	info, err := files.Stat(SavedServicesFile)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return info.Size() > int64(len("[]"))
}
