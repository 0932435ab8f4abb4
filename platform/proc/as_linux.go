package proc

import (
	"fmt"
	"os"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// keepID tells setresuid(2) and setresgid(2) to leave an ID as it is.
const keepID = ^uintptr(0)

// As calls f with the rights of a user, while the rest of the process stays root. They hold for the files that f
// opens and the sockets that it connects, but not for other goroutines. f must not start a program. A process that
// is not root just calls f.
func As(user platform.Rights, f func() error) error {
	// Inside another call, the thread has that user's rights already, and must keep them afterwards.
	isRoot := os.Getuid() == 0 && os.Geteuid() == 0
	if !isRoot || user.UID == 0 {
		return f()
	}
	// The kernel keeps rights for each thread. Go's own functions would change those of all threads.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	set := func(call uintptr, id int) error {
		if _, _, errno := unix.RawSyscall(call, keepID, uintptr(id), keepID); errno != 0 {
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
		restored := set(unix.SYS_SETRESUID, 0) == nil && set(unix.SYS_SETRESGID, own) == nil &&
			unix.Setgroups(groups) == nil
		if !restored {
			runtime.LockOSThread() // This second lock is never released, so no other goroutine gets these rights.
		}
	}()
	if err := unix.Setgroups(user.Groups); err != nil && len(groups) > 0 {
		return fmt.Errorf("drop root's groups: %w", err)
	}
	if err := set(unix.SYS_SETRESGID, user.GID); err != nil {
		return err
	}
	if err := switchUser(user.UID); err != nil {
		return err
	}
	return f()
}

// switchUser sets the effective user of this thread, which takes all its capabilities. After LockMemory, it gives
// CAP_IPC_LOCK back. Without that, RLIMIT_MEMLOCK applies, the kernel refuses this thread any new memory, and the Go
// run time ends the process as soon as the heap grows here.
func switchUser(uid int) error {
	head, caps := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	mustLock := memoryIsLocked.Load()
	if mustLock {
		if err := unix.Capget(&head, &caps[0]); err != nil {
			return fmt.Errorf("read the capabilities: %w", err)
		}
		caps[0].Effective, caps[1].Effective = caps[0].Permitted&(1<<unix.CAP_IPC_LOCK), 0
	}
	// Nothing between the two calls may need memory, not even for the stack. Raw calls need none.
	_, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, keepID, uintptr(uid), keepID)
	if errno == 0 && mustLock {
		_, _, errno = unix.RawSyscall(unix.SYS_CAPSET,
			uintptr(unsafe.Pointer(&head)), uintptr(unsafe.Pointer(&caps)), 0)
	}
	if errno != 0 {
		return fmt.Errorf("switch to ID %d: %w", uid, errno)
	}
	return nil
}
