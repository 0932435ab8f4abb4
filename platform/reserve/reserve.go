// Package reserve sets aside some space in /run, so that the daemons can still write their state there after another
// program has filled the file system. The reserve is a folder of small files, so it holds both blocks
// and inodes. Processes share it without a lock: at worst, one of them has to give up one file more.
package reserve

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"github.com/haobox/haobox/platform"
)

// Folder has the files. Only its owner can use them.
const Folder = "/run/haobox/reserve"

// The reserve has this many files of this many bytes. Our choice: enough for the sockets and records of all daemons,
// and for a copy of a large cluster.conf.
const (
	fileCount = 32
	fileSize  = 4096
)

func file(files platform.FS, n int) string { return filepath.Join(files.Path(Folder), strconv.Itoa(n)) }

// Create makes the reserve, as far as there is room. The folder above it must exist.
func Create(files platform.FS) {
	_ = os.Mkdir(files.Path(Folder), 0o700) // The folder may exist already, and the daemons can run without it.
	refill(files)
}

// refill replaces the files that were given up, until one cannot be written. Use gives up the last file first, and
// refill makes it last, so the reserve is complete if that file exists.
func refill(files platform.FS) {
	if _, err := os.Lstat(file(files, fileCount-1)); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	for n := range fileCount {
		f, err := os.OpenFile(file(files, n), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err != nil {
			return
		}
		_, err = f.Write(make([]byte, fileSize))
		if errors.Join(err, f.Close()) != nil {
			_ = os.Remove(f.Name()) // an empty one would hold no block
			return
		}
	}
}

// Use calls create, which makes a file in /run. While that fails for lack of room, it gives up a part of the reserve
// and calls it again. Afterwards it takes back what is free, such as the room of a file that was replaced.
func Use(files platform.FS, create func() error) error {
	defer refill(files)
	err := create()
	for n := fileCount - 1; n >= 0 && platform.Full(err); n-- {
		if os.Remove(file(files, n)) == nil {
			err = create()
		}
	}
	return err
}
