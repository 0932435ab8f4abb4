//go:build linux

// This file is the fallback for systems on which namespaces cannot be used. It runs programs without root, and uses
// Landlock to limit their writes to one folder.

package sandbox

import (
	"fmt"
	"os"
	"runtime"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform/proc"
)

// Nobody is the ID of the user and of the group that own no files.
const Nobody = 65534

// LeaveRoot switches this process to the user Nobody if it runs as root, and reports whether it has. It does nothing
// for the root of a user namespace who is an ordinary user outside.
func LeaveRoot() (left bool, err error) {
	if os.Geteuid() != 0 || isMappedUser() {
		return false, nil
	}
	if err := proc.Become(Nobody, Nobody); err != nil {
		return false, fmt.Errorf("give up root: %w", err)
	}
	return true, nil
}

// isMappedUser reports whether this process is what "unshare -Ur" makes of an ordinary user, user_namespaces(7).
func isMappedUser() bool {
	text, _ := os.ReadFile("/proc/self/uid_map") // If it is unreadable, the process counts as the real root.
	ids := strings.Fields(string(text))
	if len(ids) != 3 { // Such a user has one line: the ID inside, the ID outside, and the length of the range.
		return false
	}
	outside, length := ids[1], ids[2]
	return outside != "0" && length == "1"
}

// Confined calls start. The programs that it starts can gain no privileges, not even by sudo. Where the kernel has
// Landlock, they can write only below dir; since Linux 6.12, they also reach no other process by a signal or an
// abstract socket. Confined refuses to work for root, who could still reach the sockets of daemons.
func Confined(dir string, start func()) error {
	if os.Geteuid() == 0 && !isMappedUser() {
		return fmt.Errorf("confine root to %s: %w", dir, os.ErrInvalid)
	}
	done := make(chan error)
	go func() {
		// The limits apply to this thread and its children, and cannot be lifted. The thread is never unlocked, so
		// that no other goroutine runs on it.
		runtime.LockOSThread()
		err := restrict(dir)
		if err == nil {
			start()
		}
		done <- err
	}()
	return <-done
}

// The versions of Landlock that have added something, landlock(7).
const (
	// landlockRefer is the first that is of use: before it, no file could be moved to another folder.
	landlockRefer    = 2
	landlockTruncate = 3
	landlockScopes   = 6
)

const writeRights = unix.LANDLOCK_ACCESS_FS_WRITE_FILE | unix.LANDLOCK_ACCESS_FS_REFER |
	unix.LANDLOCK_ACCESS_FS_REMOVE_DIR | unix.LANDLOCK_ACCESS_FS_REMOVE_FILE | unix.LANDLOCK_ACCESS_FS_MAKE_BLOCK |
	unix.LANDLOCK_ACCESS_FS_MAKE_CHAR | unix.LANDLOCK_ACCESS_FS_MAKE_DIR | unix.LANDLOCK_ACCESS_FS_MAKE_FIFO |
	unix.LANDLOCK_ACCESS_FS_MAKE_REG | unix.LANDLOCK_ACCESS_FS_MAKE_SOCK | unix.LANDLOCK_ACCESS_FS_MAKE_SYM

// landlockVersion returns 0 if the kernel has no Landlock.
func landlockVersion() int {
	version, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, 0, 0, unix.LANDLOCK_CREATE_RULESET_VERSION)
	if errno != 0 {
		return 0
	}
	return int(version)
}

// restrict puts the limits that Confined describes on the calling thread. Without a usable Landlock it only forbids
// new privileges, and succeeds.
func restrict(dir string) error {
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("forbid new privileges: %w", err)
	}
	version, limits := landlockVersion(), unix.LandlockRulesetAttr{Handled_access_fs: writeRights}
	if version < landlockRefer {
		return nil
	}
	if version >= landlockTruncate {
		limits.Handled_access_fs |= unix.LANDLOCK_ACCESS_FS_TRUNCATE
	}
	if version >= landlockScopes {
		limits.Scoped = unix.LANDLOCK_SCOPE_SIGNAL | unix.LANDLOCK_SCOPE_ABSTRACT_UNIX_SOCKET
	}
	rules, _, errno := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&limits)),
		unsafe.Sizeof(limits), 0)
	if errno != 0 {
		return fmt.Errorf("make rules for Landlock: %w", errno)
	}
	defer unix.Close(int(rules))
	writable := map[string]uint64{dir: limits.Handled_access_fs, os.DevNull: unix.LANDLOCK_ACCESS_FS_WRITE_FILE}
	for name, rights := range writable {
		if err := allow(rules, name, rights); err != nil {
			return &os.PathError{Op: "allow writes to", Path: name, Err: err}
		}
	}
	if _, _, errno := unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, rules, 0, 0); errno != 0 {
		return fmt.Errorf("turn Landlock on: %w", errno)
	}
	return nil
}

// allow adds a rule to a Landlock rule set, which grants rights to a file, or to a folder and all that is below it.
func allow(rules uintptr, name string, rights uint64) error {
	fd, err := unix.Open(name, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	rule := unix.LandlockPathBeneathAttr{Allowed_access: rights, Parent_fd: int32(fd)}
	if _, _, errno := unix.Syscall6(unix.SYS_LANDLOCK_ADD_RULE, rules, unix.LANDLOCK_RULE_PATH_BENEATH,
		uintptr(unsafe.Pointer(&rule)), 0, 0, 0); errno != 0 {
		return errno
	}
	return nil
}
