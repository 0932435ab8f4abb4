//go:build linux

// This file keeps root's programs in a sandbox away from the real machine. It builds a new root directory in memory,
// an "enclosure", with only the listed folders and devices. Whatever is not listed is not visible there.

package sandbox

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

const (
	// newRoot is where Enclose builds the new root. Any existing directory would do whose content is not needed,
	// and every Linux has this one.
	newRoot = "/sys"
	// ProgramDir is the prefix of the program's path in the enclosure: /opt/x becomes /program/opt/x.
	ProgramDir = "/program"
)

var (
	// systemFolders are what programs need in order to run. An enclosure can read them.
	systemFolders = []string{"/bin", "/etc", "/lib", "/lib32", "/lib64", "/sbin", "/usr"}
	// devices are the only ones that it has.
	devices = []string{"/dev/full", "/dev/loop-control", "/dev/null", "/dev/random", "/dev/urandom", "/dev/zero"}
	// emptyFolders and links are the rest of it.
	emptyFolders = []string{"/dev/shm", "/mnt", "/proc", "/run", "/sys", "/tmp", "/var/lib", "/var/log", "/var/tmp"}
	links        = map[string]string{"/dev/fd": "/proc/self/fd", "/dev/stderr": "fd/2", "/dev/stdin": "fd/0",
		"/dev/stdout": "fd/1", "/var/run": "/run", "/var/lock": "/run"}
)

// Enclose gives this process a root folder in memory, in which nothing of the machine can be written, and none of its
// sockets, disks or control groups can be found. It returns the path that program has there. The process must have
// been started with platform.Cmd.Private, which has taken away the network and the other processes.
//
// That stops mistakes. It does not stop a program that wants to get out, because root may still mount.
func Enclose(program string) (string, error) {
	if err := separateMounts(); err != nil {
		return "", err
	}
	if err := mount("haobox", newRoot, "tmpfs", 0, "mode=0755"); err != nil {
		return "", err
	}
	if err := furnish(program); err != nil {
		return "", err
	}
	// This puts the old root on top of the new one, from where it can be removed, pivot_root(2).
	if err := os.Chdir(newRoot); err != nil {
		return "", err
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return "", fmt.Errorf("change the root directory: %w", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return "", fmt.Errorf("leave the machine's root directory: %w", err)
	}
	return ProgramDir + program, os.Chdir("/")
}

// furnish fills newRoot with the folders, links, devices and program of an enclosure. It returns the first error.
func furnish(program string) error {
	const readOnly = true
	var errs []error
	for _, dir := range emptyFolders {
		errs = append(errs, os.MkdirAll(newRoot+dir, 0o755))
	}
	for name, target := range links {
		errs = append(errs, os.Symlink(target, newRoot+name))
	}
	for _, name := range slices.Concat(systemFolders, devices) {
		errs = append(errs, bindReadOnly(name, newRoot+name))
	}
	errs = append(errs, bindReadOnly(program, newRoot+ProgramDir+program), mountProc(newRoot+"/proc", readOnly),
		mount("sysfs", newRoot+"/sys", "sysfs", unix.MS_RDONLY|kernelFlags, ""))
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// bindReadOnly makes the file or folder name of the machine readable at the path at. It copies a symbolic link, and
// skips what does not exist.
func bindReadOnly(name, at string) error {
	info, err := os.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = os.MkdirAll(filepath.Dir(at), 0o755)
	}
	if err != nil {
		return err
	}
	if target, err := os.Readlink(name); err == nil {
		return os.Symlink(target, at)
	}
	if info.IsDir() {
		err = os.Mkdir(at, 0o755)
	} else {
		err = os.WriteFile(at, nil, 0o600)
	}
	if err != nil {
		return err
	}
	if err := mount(name, at, "", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return err
	}
	// Each mount below the new one must be made read-only by itself. mount_setattr(2) would do this in one call, but
	// only since Linux 5.12.
	below, err := mountinfo.GetMounts(mountinfo.PrefixFilter(at))
	for _, m := range below {
		if err == nil {
			err = makeReadOnly(m.Mountpoint)
		}
	}
	return err
}

// kernelFlags are those of /proc and /sys. They have the same values for mount(2) and statfs(2).
const kernelFlags = unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC

// makeReadOnly changes one mount, and not its file system. It keeps the flags that a user namespace cannot clear.
func makeReadOnly(at string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(at, &st); err != nil {
		return &os.PathError{Op: "look at", Path: at, Err: err}
	}
	return mount("", at, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|uintptr(st.Flags)&kernelFlags, "")
}

// mountProc shows the processes of this namespace. If readOnly, only the settings of its network can be changed, and
// nobody can reboot the machine through sysrq-trigger.
func mountProc(at string, readOnly bool) error {
	if err := mount("proc", at, "proc", kernelFlags, ""); err != nil || !readOnly {
		return err
	}
	// This makes the network settings a mount of their own, which stays writable.
	if err := mount(at+"/sys/net", at+"/sys/net", "", unix.MS_BIND, ""); err != nil {
		return err
	}
	return makeReadOnly(at)
}

func mount(source, at, kind string, flags uintptr, options string) error {
	if err := unix.Mount(source, at, kind, flags, options); err != nil {
		return &os.PathError{Op: "mount", Path: at, Err: err}
	}
	return nil
}

// nodeCapabilities are those that the daemons of a node need, capabilities(7). They cannot make a device file, load a
// module, or set the clock.
var nodeCapabilities = []uintptr{
	unix.CAP_CHOWN, unix.CAP_DAC_OVERRIDE, unix.CAP_FOWNER, unix.CAP_FSETID, unix.CAP_IPC_LOCK, unix.CAP_KILL,
	unix.CAP_NET_ADMIN, unix.CAP_NET_BIND_SERVICE, unix.CAP_NET_RAW, unix.CAP_SETGID, unix.CAP_SETUID,
	unix.CAP_SYS_ADMIN, unix.CAP_SYS_NICE, unix.CAP_SYS_PTRACE, unix.CAP_SYS_RESOURCE,
}

// LimitRoot leaves only nodeCapabilities to the programs that this goroutine starts from now on.
func LimitRoot() error {
	if os.Geteuid() != 0 {
		return nil
	}
	// Capabilities belong to a thread. It is never unlocked, so that no other goroutine runs with the reduced set.
	runtime.LockOSThread()
	for c := uintptr(0); ; c++ {
		if slices.Contains(nodeCapabilities, c) {
			continue
		}
		err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0)
		if errors.Is(err, unix.EINVAL) { // c is past the last capability that this kernel knows.
			return nil
		}
		if err != nil {
			return fmt.Errorf("give up capability %d: %w", c, err)
		}
	}
}
