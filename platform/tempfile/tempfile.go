//go:build unix

// Package tempfile replaces files as a whole, and makes temporary folders. Nothing of either stays behind for long,
// even if the process is killed.
//
// The owner of a temporary file holds a record lock on it, which ends with the process. So whoever can lock the file
// knows that it is abandoned, whatever machine or PID namespace made it. Each process removes such files from a folder
// when it first uses that folder, and a daemon calls Sweep when it starts. All this needs only what AIX and Linux
// share. O_TMPFILE would not do even on Linux: a file needs a name before it can replace another one.
package tempfile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

const (
	// A temporary file is called prefix, the token of its process, a number, and suffix.
	prefix, suffix = ".haobox-", ".tmp"
	// folderSuffix turns that name into the name of the folder that belongs to the file.
	folderSuffix = ".d"
	// maxTries bounds how often a new file may be lost to a sweep in the moment before it is locked. Our choice.
	maxTries = 100
)

var (
	// ownPrefix begins the names of this process. Its own locks do not keep it out, and it would drop one by closing
	// the file, so a sweep must know these files by name.
	ownPrefix = sync.OnceValue(func() string { return prefix + rand.Text() + "-" })
	serial    atomic.Uint64
	// swept has the paths of the folders that this process has used. A sweep at each write would make it quadratic
	// to fill a folder.
	swept sync.Map
)

// Replace gives a file new content and the mode perm, whatever the umask. A reader sees the old or the new content,
// also after a power cut. Any number of processes and goroutines may replace a file at once.
func Replace(path string, data []byte, perm fs.FileMode) error {
	dir, err := openFolder(filepath.Dir(path))
	if err != nil {
		return writeError(path, err)
	}
	defer dir.Close()
	return ReplaceIn(dir, filepath.Base(path), data, perm)
}

// ReplaceIn is Replace for a file of an open folder.
func ReplaceIn(dir *os.File, name string, data []byte, perm fs.FileMode) error {
	if err := replace(dir, name, data, perm); err != nil {
		return writeError(filepath.Join(dir.Name(), name), err)
	}
	return platform.SyncDir(dir)
}

// writeError puts the name that the user knows in the place of the temporary one.
func writeError(path string, err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	return &fs.PathError{Op: "write", Path: path, Err: err}
}

func replace(dir *os.File, name string, data []byte, perm fs.FileMode) error {
	f, err := create(dir)
	if err != nil {
		return err
	}
	defer f.Close() // That ends the lock, so it must follow the rename. Sync has reported any error of the disk.
	err = fill(f, data, perm)
	if err == nil {
		err = unix.Renameat(int(dir.Fd()), f.Name(), int(dir.Fd()), name)
	}
	if err != nil {
		_ = unix.Unlinkat(int(dir.Fd()), f.Name(), 0) // If that fails too, a later sweep finds the file.
	}
	return err
}

func fill(f *os.File, data []byte, perm fs.FileMode) error {
	if _, err := f.Write(data); err != nil {
		return err
	}
	if err := f.Chmod(perm); err != nil {
		return err
	}
	return f.Sync()
}

// Folder makes a folder below os.TempDir that only this user can enter. remove deletes it with its content.
func Folder() (path string, remove func(), err error) {
	dir, err := openFolder(os.TempDir())
	if err != nil {
		return "", nil, err
	}
	defer dir.Close()
	f, err := create(dir) // A folder cannot be locked for writing, so this file holds the lock for it.
	if err != nil {
		return "", nil, writeError(dir.Name(), err)
	}
	file := filepath.Join(dir.Name(), f.Name())
	remove = func() { discard(file); f.Close() }
	if err := os.Mkdir(file+folderSuffix, 0o700); err != nil {
		remove()
		return "", nil, err
	}
	return file + folderSuffix, remove, nil
}

// create returns a new, locked file of dir. Its Name has no folder.
func create(dir *os.File) (*os.File, error) {
	if _, done := swept.LoadOrStore(dir.Name(), true); !done {
		sweepFolder(dir.Name())
	}
	for range maxTries {
		name := fmt.Sprint(ownPrefix(), serial.Add(1), suffix)
		// The mode keeps other users from taking the lock first.
		fd, err := unix.Openat(int(dir.Fd()), name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
		if errors.Is(err, unix.EINTR) || errors.Is(err, unix.EEXIST) {
			continue
		}
		if err != nil {
			return nil, err
		}
		f := os.NewFile(uintptr(fd), name)
		if claim(f) {
			return f, nil
		}
		f.Close()
	}
	return nil, errors.New("another program keeps removing the temporary file")
}

// claim locks a new file. It returns false if a sweep was faster, and has removed the file or is about to. Where the
// file system has no locks, the file is safe without one, because a sweep gets none either.
func claim(f *os.File) bool {
	err := lock(f, unix.F_WRLCK)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES) {
		return false
	}
	var st unix.Stat_t
	return unix.Fstat(int(f.Fd()), &st) == nil && st.Nlink > 0
}

func lock(f *os.File, kind int16) error {
	return unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: kind})
}

func openFolder(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY, 0)
}

// Sweep removes the abandoned files of a folder and of those below it. What it cannot remove waits for the next time.
func Sweep(folder string) {
	_ = fs.WalkDir(os.DirFS(folder), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil {
			removeIfAbandoned(filepath.Join(folder, name), e)
		}
		return nil // A folder that cannot be read must not hide the others.
	})
}

func sweepFolder(folder string) {
	list, _ := os.ReadDir(folder) // The write that follows says what is wrong.
	for _, e := range list {
		removeIfAbandoned(filepath.Join(folder, e.Name()), e)
	}
}

func removeIfAbandoned(path string, e fs.DirEntry) {
	isTemporary := e.Type().IsRegular() && strings.HasPrefix(e.Name(), prefix) && strings.HasSuffix(e.Name(), suffix)
	if !isTemporary || strings.HasPrefix(e.Name(), ownPrefix()) {
		return
	}
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer f.Close() // The lock lasts until the file is gone, so that claim sees the one or the other.
	if lock(f, unix.F_RDLCK) == nil {
		discard(path)
	}
}

// discard removes a temporary file, and first its folder if it has one. The file stays as long as that folder does.
func discard(path string) {
	var st unix.Stat_t
	hasFolder := unix.Lstat(path+folderSuffix, &st) == nil
	// In /tmp anybody can make these names, and must not get root to delete a tree by that.
	if hasFolder && (int(st.Uid) != os.Geteuid() || os.RemoveAll(path+folderSuffix) != nil) {
		return
	}
	_ = os.Remove(path)
}
