package platform

import (
	"errors"
	"syscall"
)

// SyncDir writes the entries of an open directory to the disk, on systems that can do that.
//
// AIX syncs only what is open for writing, which a directory cannot be, and answers EBADF. Its journal keeps the order
// of the entries. Linux answers EINVAL on file systems that cannot sync a directory.
func SyncDir(dir interface{ Sync() error }) error {
	err := dir.Sync()
	if errors.Is(err, syscall.EBADF) || errors.Is(err, syscall.EINVAL) {
		return nil
	}
	return err
}
