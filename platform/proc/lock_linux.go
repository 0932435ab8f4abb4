package proc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
)

// ErrLocked means that another process holds the lock.
var ErrLocked = errors.New("another process holds the lock")

// Lock locks the file at path without waiting, and makes it if it is missing. If
// another process holds the lock it returns ErrLocked and the id of that process,
// as the kernel reports it. The lock ends with the process, with
// release, and when any file of this name is closed in the process (fcntl(2)).
//
// Whoever can open a file can lock it, even with only read access. So the file
// is for its owner alone, and must have no other use: a pid file, for instance,
// is for everybody. It stays when the lock ends, because a second process may
// have just opened it.
func Lock(path string) (release func(), holder int, err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR|syscall.O_NOFOLLOW, 0o600)
	if err != nil {
		return nil, 0, err
	}
	lock := syscall.Flock_t{Type: syscall.F_WRLCK, Whence: io.SeekStart}
	if err := syscall.FcntlFlock(f.Fd(), syscall.F_SETLK, &lock); err != nil {
		defer f.Close()
		if errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EACCES) {
			holder, _ = lockOwner(f) // After an error it is 0, which means unknown.
			return nil, holder, ErrLocked
		}
		return nil, 0, fmt.Errorf("lock %s: %w", path, err)
	}
	return func() { f.Close() }, 0, nil
}

// LockHolder returns the process that holds the lock of a file, 0 if none does or
// there is no such file. The holder itself must not call it, because closing the file would end its lock.
func LockHolder(path string) (int, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer f.Close()
	return lockOwner(f)
}

func lockOwner(f *os.File) (int, error) {
	lock := syscall.Flock_t{Type: syscall.F_WRLCK, Whence: io.SeekStart}
	if err := syscall.FcntlFlock(f.Fd(), syscall.F_GETLK, &lock); err != nil {
		return 0, fmt.Errorf("ask for the lock of %s: %w", f.Name(), err)
	}
	if lock.Type == syscall.F_UNLCK {
		return 0, nil
	}
	return int(lock.Pid), nil
}

// Hold locks a file that is always replaced as a whole, such as cluster.conf. Unlike Lock, it uses flock(2), whose
// lock survives when the process opens and closes the same file again. It returns ErrLocked at once if another process
// holds the lock. The holder reads the file, replaces it, and releases the lock.
func Hold(path string) (release func(), err error) {
	for {
		// NFS gives an exclusive lock only on a file that is open for writing. Elsewhere, read access is enough.
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			f, err = os.Open(path)
		}
		if err != nil {
			return nil, err
		}
		if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
			f.Close()
			if errors.Is(err, syscall.EWOULDBLOCK) {
				return nil, ErrLocked
			}
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		// The previous holder may have replaced the file between our open and our lock. The lock would then be on a
		// file that nobody else opens, so try again.
		current, err := isStillAt(f, path)
		if current {
			return func() {
				// Closing is not enough: a child that is being started has a copy of the descriptor.
				_ = syscall.Flock(int(f.Fd()), syscall.LOCK_UN) // It fails only after an earlier release.
				f.Close()
			}, nil
		}
		f.Close()
		if err != nil {
			return nil, err
		}
	}
}

// isStillAt reports whether path still names the open file f.
func isStillAt(f *os.File, path string) (bool, error) {
	opened, err := f.Stat()
	if err != nil {
		return false, err
	}
	named, err := os.Stat(path)
	if err != nil {
		return false, err
	}
	return os.SameFile(opened, named), nil
}
