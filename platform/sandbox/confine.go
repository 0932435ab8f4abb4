//go:build linux

// This file keeps programs in a folder where there are no namespaces.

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

// LeaveRoot makes this process that of Nobody, if it is root's. The root of an ordinary user's namespace stays.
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
	text, _ := os.ReadFile("/proc/self/uid_map") // Without it, root is root.
	ids := strings.Fields(string(text))
	return len(ids) == 3 && ids[1] != "0" && ids[2] == "1"
}

// Confined calls start. The programs that it starts can gain no privileges, not even by sudo. Where the kernel has
// Landlock, they can write only below dir; since Linux 6.12, they also reach no other process by a signal or an
// abstract socket. Confined refuses to work for root, whom that would not keep from the sockets of daemons.
func Confined(dir string, start func()) error {
	if os.Geteuid() == 0 && !isMappedUser() {
		return fmt.Errorf("confine root to %s: %w", dir, os.ErrInvalid)
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // The limits are those of this thread, which ends with the goroutine.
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
