//go:build !linux

package device

import (
	"errors"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
)

// OpenReadOnly fails on this system.
func OpenReadOnly(string) (quorumdisk.Disk, func(), error) {
	return nil, nil, errors.New("quorum disks are read on Linux only")
}
