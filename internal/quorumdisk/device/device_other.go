//go:build !linux

package device

import (
	"errors"

	"github.com/haobox/haobox/internal/quorumdisk"
)

// OpenReadOnly fails on this system.
func OpenReadOnly(string) (quorumdisk.Disk, func(), error) {
	return nil, nil, errors.New("quorum disks are read on Linux only")
}
