// This file runs each program in a temporary control group, so that a timeout can kill everything that the program has
// started, even a process that has left its session. When the program ends by itself, the processes that it leaves
// running (the "leftovers", such as a daemon) are moved out, and the temporary group is removed. They go to the group
// that platform.Cmd.Group names, or else to the group of this process.

package proc

import (
	"bytes"
	"errors"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// cgroupRoots are where version 2 of control groups is mounted: alone, or
// beside version 1 (systemd.exec(5), "hybrid").
var cgroupRoots = [...]string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}

const (
	// cgroupPrefix begins the name of a group; the number of the process that
	// made it follows.
	cgroupPrefix = "run."
	// nameTries bounds the search for a name that is free, and oldGroup is the age
	// from which nobody can still be about to use an empty group.
	nameTries = 64
	oldGroup  = time.Hour
	// emptyRounds bounds how often the processes of a group are moved out of
	// it: each round meets those that the last one's processes started
	// meanwhile.
	emptyRounds = 16
	// killedWait is how long the killed processes of a group get to disappear,
	// and killedPause is the time between two checks.
	killedWait  = 500 * time.Millisecond
	killedPause = time.Millisecond
)

// cgroups numbers the groups of this process.
var cgroups atomic.Uint32

// cgroup is a control group that one program is started in. Nothing leaves it
// by itself: not by a session of its own, nor when its parent ends.
type cgroup struct {
	dir, parent string
	// leftoverDir is the folder of the group that gets what is left: parent, or one
	// below it that is made when it is needed.
	leftoverDir string
	// shared is true if this is the named group itself, which other processes may be in.
	shared bool
	fd     *os.File
}

// newCgroup makes a temporary control group below that of this process. name is the platform.Cmd.Group for the
// leftovers, or "". With shared, it returns that named group itself instead. It returns nil if the machine has no
// cgroups(7) of version 2, or this process may not write to them.
func newCgroup(name string, shared bool) *cgroup {
	parent, ok := ownCgroup()
	if !ok {
		return nil
	}
	if shared {
		dir := filepath.Join(parent, platform.GroupPrefix+url.PathEscape(name))
		_ = os.Mkdir(dir, 0o755) // it may be there
		g := &cgroup{dir: dir, parent: parent, leftoverDir: dir, shared: true}
		return g.open()
	}
	n := cgroups.Add(1)
	if n == 1 {
		sweep(parent)
	}
	// A process of another namespace may have the same number.
	var dir string
	for try := 0; ; try++ {
		dir = filepath.Join(parent, cgroupPrefix+strconv.Itoa(os.Getpid())+"."+strconv.Itoa(int(n)))
		err := os.Mkdir(dir, 0o755)
		if err == nil {
			break
		}
		if !errors.Is(err, os.ErrExist) || try == nameTries {
			return nil
		}
		n = cgroups.Add(1)
	}
	g := &cgroup{dir: dir, parent: parent, leftoverDir: parent}
	if name != "" {
		g.leftoverDir = filepath.Join(parent, platform.GroupPrefix+url.PathEscape(name))
	}
	return g.open()
}

// open makes the group ready for join. It returns nil if that does not work.
func (g *cgroup) open() *cgroup {
	fd, err := unix.Open(g.dir, unix.O_DIRECTORY|unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		g.remove()
		return nil
	}
	g.fd = os.NewFile(uintptr(fd), g.dir)
	return g
}

// sweep removes the temporary groups of processes that were killed before they could clean up. The kernel refuses to
// remove a group that still has processes.
func sweep(parent string) {
	old, _ := filepath.Glob(filepath.Join(parent, cgroupPrefix+"*")) // the pattern is good
	for _, dir := range old {
		pid, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(dir), cgroupPrefix), ".")
		_, err := os.Stat("/proc/" + pid)
		ownerGone := errors.Is(err, os.ErrNotExist)
		info, err := os.Stat(dir)
		abandoned := err == nil && time.Since(info.ModTime()) > oldGroup
		if ownerGone || abandoned {
			_ = syscall.Rmdir(dir)
		}
	}
}

// ownCgroup is the folder of this process's group.
func ownCgroup() (string, bool) {
	text, err := platform.ReadKernelFile("/proc/self/cgroup")
	name := platform.Cgroup(string(text))
	if err != nil || name == "" {
		return "", false
	}
	for _, root := range cgroupRoots {
		var st unix.Statfs_t
		if unix.Statfs(root, &st) == nil && st.Type == unix.CGROUP2_SUPER_MAGIC {
			return filepath.Join(root, name), true
		}
	}
	return "", false
}

// join makes the program start in the group.
func (g *cgroup) join(a *syscall.SysProcAttr) { a.UseCgroupFD, a.CgroupFD = true, int(g.fd.Fd()) }

// kill ends everything in a temporary group. It spares a shared one, which may hold the processes of other programs.
// Kernels before 5.14 have no cgroup.kill. In both cases, only the caller's signals reach the program.
func (g *cgroup) kill() error {
	if g.shared {
		return nil
	}
	return unlessGone(writeExisting(filepath.Join(g.dir, "cgroup.kill"), "1"))
}

// unlessGone returns err, or nil if err says that the file cgroup.kill is gone. Either the kernel is too old to have
// it, or the group was removed meanwhile. A file that was opened before the removal gives ENODEV.
func unlessGone(err error) error {
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return err
}

// release removes the group after its program has ended. If the program was killed, it waits a moment for the
// processes to disappear. Otherwise it moves the leftovers to leftoverDir.
func (g *cgroup) release(killed bool) {
	defer g.fd.Close()
	if g.shared {
		g.remove() // unless there is something in it
		return
	}
	if g.leftoverDir != g.parent {
		defer syscall.Rmdir(g.leftoverDir) // unless there is something in it
	}
	if killed {
		for end := time.Now().Add(killedWait); !g.remove() && time.Now().Before(end); {
			time.Sleep(killedPause)
		}
		return // If a process cannot be killed, its group stays.
	}
	for range emptyRounds {
		if g.remove() {
			return
		}
		pids, err := platform.ReadKernelFile(filepath.Join(g.dir, "cgroup.procs"))
		if err != nil {
			return
		}
		needsOwnGroup := len(pids) > 0 && g.leftoverDir != g.parent
		if needsOwnGroup && os.Mkdir(g.leftoverDir, 0o755) != nil {
			if _, err := os.Stat(g.leftoverDir); err != nil {
				g.leftoverDir = g.parent
			}
		}
		for pid := range bytes.FieldsSeq(pids) {
			// One that ended meanwhile is not a fault.
			_ = writeExisting(filepath.Join(g.leftoverDir, "cgroup.procs"), string(pid))
		}
	}
}

// remove deletes the group if nothing runs in it.
func (g *cgroup) remove() bool {
	err := syscall.Rmdir(g.dir)
	return err == nil || errors.Is(err, syscall.ENOENT)
}

// writeExisting writes to a file of the kernel. Unlike os.WriteFile, it creates none, and needs no poller.
func writeExisting(file, text string) error {
	fd, err := unix.Open(file, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: file, Err: err}
	}
	f := os.NewFile(uintptr(fd), file)
	defer f.Close()
	_, err = f.WriteString(text)
	return err
}
