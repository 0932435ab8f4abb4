package volume

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Device returns the device that a file is on, "major:minor", or "".
func Device(file string) string {
	var st unix.Stat_t
	if unix.Stat(file, &st) != nil {
		return ""
	}
	return fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
}

// Room returns how many bytes an ordinary user can still write into new files of a folder.
func Room(dir string) (uint64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return 0, fmt.Errorf("check the free space in %s: %w", dir, err)
	}
	outOfInodes := st.Files > 0 && st.Ffree == 0 // Some file systems do not count their inodes.
	if st.Flags&unix.ST_RDONLY != 0 || outOfInodes {
		return 0, nil
	}
	return st.Bavail * uint64(st.Frsize), nil
}

// Uncache writes a file to its disk and drops it from the kernel's cache, so that the next read shows what the disk
// has.
func Uncache(file string) error {
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NONBLOCK, 0) // A named pipe must not block the call.
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Sync(); err != nil {
		return err
	}
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		return fmt.Errorf("drop %s from the cache: %w", file, err)
	}
	return nil
}

// IsShutDown reports whether the file system of a folder has given up after an error. ext4 still answers stat(2) from
// its cache then, but refuses to look up an extended attribute.
func IsShutDown(dir string) bool {
	_, err := unix.Getxattr(dir, "user.haobox", nil)
	return errors.Is(err, unix.EIO)
}
