// Package volume finds out whether the file system below a folder takes writes. Its calls may hang with the disk.
package volume

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"time"
)

// Touch sets the time of a folder, and waits until that is on the disk. It needs no room, and leaves no file.
func Touch(dir string) error {
	if err := os.Chtimes(dir, time.Time{}, time.Now()); err != nil {
		return err
	}
	f, err := os.Open(dir + "/.") // With "/.", the call fails on a pipe or a device instead of blocking.
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// Broken reports whether an error says that a file system takes no writes at all.
func Broken(err error) bool { return errors.Is(err, syscall.EROFS) || errors.Is(err, syscall.EIO) }

// Writes returns how many writes a device has completed, from the text of /proc/diskstats (Linux documentation,
// "I/O statistics fields"). device is "MAJOR:MINOR". The count stays a text, because callers only look for a change.
// It is "" for a file system without a device of its own, such as btrfs, ZFS or NFS.
func Writes(diskstats, device string) string {
	const writesCompleted = 7 // the index of that column
	for line := range strings.Lines(diskstats) {
		if f := strings.Fields(line); len(f) > writesCompleted && f[0]+":"+f[1] == device {
			return f[writesCompleted]
		}
	}
	return ""
}
