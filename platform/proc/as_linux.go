package proc

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// As calls f with the rights of a user, while the rest of the process stays root. They hold for the files that f
// opens and the sockets that it connects, but not for other goroutines. f must not start a program. A process that
// is not root just calls f.
func As(user platform.Rights, f func() error) error {
	// Inside another call, the thread has that user's rights already, and must keep them afterwards.
	if os.Getuid() != 0 || os.Geteuid() != 0 || user.UID == 0 {
		return f()
	}
	// The kernel keeps rights for each thread. Go's own functions would change those of all threads.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	const keep = ^uintptr(0)
	set := func(call uintptr, id int) error {
		if _, _, errno := unix.RawSyscall(call, keep, uintptr(id), keep); errno != 0 {
			return fmt.Errorf("switch to ID %d: %w", id, errno)
		}
		return nil
	}
	groups, err := unix.Getgroups()
	if err != nil {
		return err
	}
	own := unix.Getegid()
	defer func() {
		if set(unix.SYS_SETRESUID, 0) != nil || set(unix.SYS_SETRESGID, own) != nil || unix.Setgroups(groups) != nil {
			runtime.LockOSThread() // once more, so that no other goroutine ever gets this thread
		}
	}()
	if err := unix.Setgroups(user.Groups); err != nil && len(groups) > 0 {
		return fmt.Errorf("drop root's groups: %w", err)
	}
	if err := set(unix.SYS_SETRESGID, user.GID); err != nil {
		return err
	}
	if err := set(unix.SYS_SETRESUID, user.UID); err != nil {
		return err
	}
	return f()
}
