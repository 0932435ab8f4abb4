package agents

import (
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Mount is a line of /proc/self/mountinfo, proc(5).
type Mount struct {
	ID, Parent int
	// Device is "major:minor".
	Device string
	// Point is where it is mounted, Source what is mounted.
	Point, Source, Type string
	// ReadOnly is the mount's own or the file system's option.
	ReadOnly bool
	// Root is the folder of the file system that is seen at Point.
	Root string
	// Options are those of the file system, with the kernel's escapes.
	Options string
	// Peers is the same for all mounts that pass mounts and unmounts on to each other, or
	// "", mount_namespaces(7).
	Peers string
}

// mountTable is the mount table of this process.
const mountTable = "/proc/self/mountinfo"

// Mounts reads the mount table of this process.
func Mounts(c *Call) ([]Mount, error) { return readMounts(c, mountTable) }

func readMounts(c *Call, file string) ([]Mount, error) {
	text, err := c.Env.FS.ReadFile(file)
	if err != nil {
		return nil, fmt.Errorf("read the mount table: %w", err)
	}
	mounts, err := parseMounts(text)
	if err != nil {
		return nil, fmt.Errorf("read the mount table: %w", err)
	}
	return mounts, nil
}

func hasOption(list, option string) bool {
	return slices.Contains(strings.Split(list, ","), option)
}

// MountAt returns the mount that is seen at a place, the last one there, or nil.
func MountAt(mounts []Mount, point string) *Mount {
	for i := range slices.Backward(mounts) {
		if mounts[i].Point == point {
			return &mounts[i]
		}
	}
	return nil
}

// realPath resolves symlinks as far as they lead, below the root folder.
func (c *Call) realPath(name string) string {
	p, err := filepath.EvalSymlinks(c.Env.FS.Path(name))
	if err != nil {
		return name
	}
	if root := c.Env.FS.Path("/"); root != "/" {
		p = "/" + strings.TrimPrefix(strings.TrimPrefix(p, root), "/")
	}
	return p
}

// maxSymlinks is how many symlinks are followed on the way to a mount point: as
// many as the kernel follows, path_resolution(7).
const maxSymlinks = 40

// ResolveMountPoint resolves the symlinks of a mount point as realPath does, but never asks
// for anything that is mounted: that is a folder, and may not answer.
func (c *Call) ResolveMountPoint(name string, mounts []Mount) string {
	root := strings.TrimSuffix(c.Env.FS.Path("/"), "/")
	done, links := "/", 0
	for rest := path.Clean(name); rest != ""; {
		var elem string
		elem, rest, _ = strings.Cut(rest, "/")
		if elem == "" || elem == "." {
			continue
		}
		next := path.Join(done, elem) // ".." is the folder above, because done has no links
		if elem == ".." || MountAt(mounts, next) != nil {
			done = next
			continue
		}
		target, err := c.Env.FS.Readlink(next)
		if err != nil { // no symlink, or not there
			done = next
			continue
		}
		links++
		if links > maxSymlinks {
			return name
		}
		if path.IsAbs(target) {
			done = "/"
			if below, ok := strings.CutPrefix(target, root+"/"); ok {
				target = below
			}
		}
		rest = target + "/" + rest
	}
	return done
}

// sameDevice reports whether a mount's source is the device: by name, or by
// the number that the kernel has for it.
func (c *Call) sameDevice(m *Mount, device string) bool {
	if !strings.HasPrefix(m.Source, "/") {
		return false
	}
	return m.Source == device || c.realPath(m.Source) == device || c.deviceNumber(device) == m.Device
}

// deviceNumber is "major:minor" of a block device, or "".
func (c *Call) deviceNumber(device string) string {
	return strings.TrimSpace(c.ReadText(sysBlock + path.Base(device) + "/dev"))
}

// User is a process that keeps a file system busy.
type User struct {
	Process
	// What it has there: "cwd", "root", "exe", "fd 3", "mapped", "socket", or copyOnly.
	What string
	// Path of it.
	Path string
}

// copyOnly is User.What of a process that does no more than have a copy of the mount.
const copyOnly = "a mount namespace of its own with"

// userFinder finds who keeps a file system on this node, in whatever mount
// namespace: a program that was started while it was mounted may have a copy of
// the mount of its own (unshare(1), containers).
type userFinder struct {
	Machine
	// matches reports whether a mount is of the file system. foreign says that it is
	// one of another namespace.
	matches func(x *Mount, foreign bool) bool
	// includeCopies also counts the processes that only have such a mount in their namespace.
	includeCopies bool
	// deviceNumber is "major:minor", or "". It finds the users of a file system that is no
	// longer mounted (umount -l).
	deviceNumber string
	// deviceFile is the file in /dev, or "". It finds those who have that file open.
	deviceFile string
	// stacked find the users of what is built on files of the file system.
	stacked []userFinder
}

// users lists the processes that keep the file system busy, as fuser -m does: by
// their folders, program, sockets, open and mapped files. This process and process 1 are
// left out: neither is to be killed.
func (v userFinder) users(c *Call) []User {
	return slices.DeleteFunc(v.allUsers(c), func(u User) bool { return u.PID == 1 })
}

// allUsers is users with process 1, which has the sockets of systemd's units.
func (v userFinder) allUsers(c *Call) []User {
	sockets := c.boundSockets()
	here, _ := c.Env.FS.Readlink("/proc/self/ns/mnt")
	tables := map[string][]Mount{}
	var out []User
	for _, p := range Processes(c) {
		if p.PID == v.PID {
			continue
		}
		space, err := c.Env.FS.Readlink(ProcFile(p.PID, "ns/mnt"))
		if err != nil {
			space = here
		}
		mounts, known := tables[space]
		if !known {
			file := mountTable
			if space != here {
				file = ProcFile(p.PID, "mountinfo")
			}
			all, _ := readMounts(c, file) // of one that has ended there is none
			for i := range all {
				if v.matches(&all[i], space != here) {
					mounts = append(mounts, all[i])
				}
			}
			tables[space] = mounts
		}
		if what, where, ok := c.findUse(p.PID, mounts, sockets); ok {
			out = append(out, User{p, what, where})
		} else if v.includeCopies && space != here && len(mounts) > 0 {
			out = append(out, User{p, copyOnly, mounts[0].Point})
		} else if what, where, ok := v.findDetachedUse(c, p.PID); ok {
			out = append(out, User{p, what, where})
		}
	}
	for _, other := range v.stacked {
		out = append(out, other.allUsers(c)...)
	}
	slices.SortStableFunc(out, func(a, b User) int { return a.PID - b.PID })
	return slices.CompactFunc(out, func(a, b User) bool { return a.PID == b.PID })
}

// logUsers logs who is in the way, and reports whether anybody is.
func (v userFinder) logUsers(c *Call, what string) bool {
	users := v.allUsers(c)
	for _, u := range users {
		c.Errorf("process %d (%s) still uses %s: %s %s", u.PID, u.Command, what, u.What, u.Path)
	}
	return len(users) > 0
}

// boundSockets maps what /proc/PID/fd shows of a UNIX socket to its file, proc_net(5).
func (c *Call) boundSockets() map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(c.ReadText("/proc/net/unix")) {
		// Num RefCount Protocol Flags Type St Inode Path
		if f := strings.Fields(line); len(f) > 7 && path.IsAbs(f[7]) {
			out["socket:["+f[6]+"]"] = strings.Join(f[7:], " ")
		}
	}
	return out
}

// findUse returns how one process uses the mounts. It reads names and tables only: a look at the
// files themselves could hang.
func (c *Call) findUse(pid int, mounts []Mount, sockets map[string]string) (what, where string, ok bool) {
	if len(mounts) == 0 {
		return "", "", false
	}
	dir := ProcFile(pid, "")
	inside := func(p string) bool {
		return slices.ContainsFunc(mounts, func(m Mount) bool { return isUnder(m.Point, p) })
	}
	for _, what := range [...]string{"cwd", "root", "exe"} {
		if p, err := c.Env.FS.Readlink(dir + what); err == nil && inside(p) {
			return what, p, true
		}
	}
	if fds, err := c.Env.FS.ReadDir(dir + "fd"); err == nil {
		for _, fd := range fds {
			p, err := c.Env.FS.Readlink(dir + "fd/" + fd.Name())
			if file, bound := sockets[p]; bound && inside(file) {
				return "socket", file, true
			}
			if err != nil || !strings.HasPrefix(p, "/") {
				continue
			}
			id := c.mountID(dir + "fdinfo/" + fd.Name())
			if inside(p) || slices.ContainsFunc(mounts, func(m Mount) bool { return m.ID == id }) {
				return "fd " + fd.Name(), p, true
			}
		}
	}
	// address perms offset dev inode path
	for line := range strings.Lines(c.ReadText(dir + "maps")) {
		f := strings.Fields(line)
		if len(f) >= 6 && strings.HasPrefix(f[5], "/") && inside(strings.Join(f[5:], " ")) {
			return "mapped", f[5], true
		}
	}
	return "", "", false
}

// statLimit bounds a look at a file that a process has open: it may be on the
// file system of a server that is gone. Our choice.
const statLimit = 200 * time.Millisecond

// findDetachedUse is findUse for the device itself, and for what was unmounted although it was
// busy.
func (v userFinder) findDetachedUse(c *Call, pid int) (what, where string, ok bool) {
	if v.deviceNumber == "" && v.deviceFile == "" {
		return "", "", false
	}
	names := []string{"cwd", "root", "exe"}
	fds, _ := c.Env.FS.ReadDir(ProcFile(pid, "fd"))
	for _, fd := range fds {
		names = append(names, "fd/"+fd.Name())
	}
	for _, name := range names {
		file := ProcFile(pid, name)
		p, err := c.Env.FS.Readlink(file)
		switch {
		case err != nil || !strings.HasPrefix(p, "/"):
			continue
		case v.deviceFile != "" && strings.HasPrefix(p, "/dev/") && c.realPath(p) == v.deviceFile:
			return strings.Replace(name, "/", " ", 1), p, true
		case v.deviceNumber == "" || v.DeviceOfFile == nil:
			continue
		}
		device, ok := withLimit(c, statLimit, func() string { return v.DeviceOfFile(c.Env.FS.Path(file)) })
		if ok && device == v.deviceNumber {
			return strings.Replace(name, "/", " ", 1), p, true
		}
	}
	return "", "", false
}

// mountID reads "mnt_id:" of a file in /proc/PID/fdinfo, or -1.
func (c *Call) mountID(file string) int {
	for line := range strings.Lines(c.ReadText(file)) {
		if v, ok := strings.CutPrefix(line, "mnt_id:"); ok {
			if n, err := strconv.Atoi(strings.TrimSpace(v)); err == nil {
				return n
			}
		}
	}
	return -1
}
