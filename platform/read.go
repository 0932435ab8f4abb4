package platform

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"

	"github.com/haobox/haobox/platform/sizelimit"
)

// ReadFileAtMost reads a file that a user has named. It may be a pipe or a device, and so may be endless.
func ReadFileAtMost(files FS, name string, limit sizelimit.Limit) ([]byte, error) {
	f, err := files.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return limit.ReadFile(f, name)
}

// firstRead is the size of ReadKernelFile's first buffer, in bytes. Our choice: most of its files fit into that.
const firstRead = 512

// ReadKernelFile is os.ReadFile for the small files in /proc and /sys, of which each action of an agent reads several.
// It needs four system calls instead of ten, because it does not offer the file to Go's poller.
func ReadKernelFile(name string) ([]byte, error) {
	fd, err := uninterrupted(func() (int, error) { return syscall.Open(name, syscall.O_RDONLY|syscall.O_CLOEXEC, 0) })
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	defer syscall.Close(fd)
	data := make([]byte, 0, firstRead)
	for {
		n, err := uninterrupted(func() (int, error) { return syscall.Read(fd, data[len(data):cap(data)]) })
		if err != nil {
			return data, &fs.PathError{Op: "read", Path: name, Err: err}
		}
		if n == 0 {
			return data, nil
		}
		data = data[:len(data)+n]
		if len(data) == cap(data) {
			data = slices.Grow(data, len(data))
		}
	}
}

// uninterrupted repeats a system call that a signal has interrupted.
func uninterrupted(call func() (int, error)) (int, error) {
	for {
		n, err := call()
		if !errors.Is(err, syscall.EINTR) {
			return n, err
		}
	}
}
