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
	// In a nested call of As, the effective user is not root. The thread then keeps the rights of the outer call.
	isRoot := os.Getuid() == 0 && os.Geteuid() == 0
	if !isRoot || user.UID == 0 {
		return f()
	}
	// The kernel keeps rights for each thread. Go's own functions would change those of all threads.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	rootGroups, err := unix.Getgroups()
	if err != nil {
		return err
	}
	rootGID := unix.Getegid()
	defer func() {
		restored := setEffectiveID(unix.SYS_SETRESUID, 0) == nil &&
			setEffectiveID(unix.SYS_SETRESGID, rootGID) == nil &&
			unix.Setgroups(rootGroups) == nil
		if !restored {
			runtime.LockOSThread() // This second lock is never released, so no other goroutine gets these rights.
		}
	}()
	// If root has no supplementary groups, a failure is harmless: f then only lacks those of the user.
	if err := unix.Setgroups(user.Groups); err != nil && len(rootGroups) > 0 {
		return fmt.Errorf("drop root's groups: %w", err)
	}
	if err := setEffectiveID(unix.SYS_SETRESGID, user.GID); err != nil {
		return err
	}
	if err := switchUser(user.UID); err != nil {
		return err
	}
	return f()
}

// setEffectiveID sets the effective ID of this thread alone. call is SYS_SETRESUID or SYS_SETRESGID.
func setEffectiveID(call uintptr, id int) error {
	if _, _, errno := unix.RawSyscall(call, keepID, uintptr(id), keepID); errno != 0 {
		return fmt.Errorf("switch to ID %d: %w", id, errno)
	}
	return nil
}

// switchUser sets the effective user of this thread, which drops all its capabilities. After LockMemory, it gives
// CAP_IPC_LOCK back. Without that, RLIMIT_MEMLOCK applies, the kernel refuses this thread any new memory, and the Go
// run time ends the process as soon as the heap grows here.
func switchUser(uid int) error {
	head, caps := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	mustLock := memoryIsLocked.Load()
	if mustLock {
		if err := unix.Capget(&head, &caps[0]); err != nil {
			return fmt.Errorf("read the capabilities: %w", err)
		}
		// Each element has 32 capabilities, and CAP_IPC_LOCK is in the first.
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
