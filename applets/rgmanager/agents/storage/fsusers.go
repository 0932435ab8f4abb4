// This file finds the processes that keep a file system busy, as "fuser -m" does, but in all mount namespaces. They
// are called its users. A process may end at any time, so a file in /proc that cannot be read counts as no use. The
// result only decides whom to kill and to name in the log. For a block device, the kernel proves the stop.

package storage

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/platform"
)

// User is a process that keeps a file system busy.
type User struct {
	agents.Process
	// What is how the process uses the file system: "cwd", "root", "exe", "fd 3", "mapped", "socket", or copyOnly.
	What string
	// Path is the file or folder that it uses.
	Path string
}

// copyOnly is User.What of a process that does no more than have a copy of the mount. In the log, the path follows it.
const copyOnly = "a mount namespace of its own with"

// userFinder finds who keeps a file system on this node, in whatever mount
// namespace: a program that was started while it was mounted may have a copy of
// the mount of its own (unshare(1), containers).
type userFinder struct {
	agents.Machine
	// matches reports whether a mount is of the file system. foreign says that it is
	// one of another namespace.
	matches func(x *agents.Mount, foreign bool) bool
	// includeCopies also counts the processes that only have such a mount in their namespace.
	includeCopies bool
	// deviceNumber is "major:minor", or "". It finds the users of a file system that is no
	// longer mounted (umount -l).
	deviceNumber string
	// deviceFile is the file in /dev, or "". It finds those who have that file open.
	deviceFile string
	// stacked are further finders, for the users of what is built on files of the file system.
	stacked []userFinder
}

// matchesHere is matches for a mount in the namespace of this process.
func (v userFinder) matchesHere(x *agents.Mount) bool {
	const foreign = false
	return v.matches(x, foreign)
}

// users lists the processes that keep the file system busy, as fuser -m does: by
// their folders, program, sockets, open and mapped files. This process and process 1 are
// left out: neither is to be killed.
func (v userFinder) users(c *agents.Call) []User {
	return slices.DeleteFunc(v.allUsers(c), func(u User) bool { return u.PID == 1 })
}

// allUsers is like users, but includes process 1, which has the sockets of systemd's units. The result has each
// process once, and is sorted by PID.
func (v userFinder) allUsers(c *agents.Call) []User {
	sockets := boundSockets(c)
	here, _ := c.Env.FS.Readlink("/proc/self/ns/mnt")
	tables := map[string][]agents.Mount{} // the result of mountsOf, by namespace
	var out []User
	for _, p := range agents.Processes(c) {
		if p.PID == v.PID { // v.PID is the agent's own process.
			continue
		}
		space, err := c.Env.FS.Readlink(agents.ProcFile(p.PID, "ns/mnt"))
		if err != nil {
			space = here
		}
		mounts, known := tables[space]
		if !known {
			mounts, err = v.mountsOf(c, p.PID, space != here)
			if err == nil { // A process that has just ended has no table, but others may share its namespace.
				tables[space] = mounts
			}
		}
		hasCopy := space != here && len(mounts) > 0
		if what, where, ok := findUse(c, p.PID, mounts, sockets); ok {
			out = append(out, User{p, what, where})
		} else if v.includeCopies && hasCopy {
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

// mountsOf returns the mounts of the file system that a process sees. foreign says that it is in another namespace.
func (v userFinder) mountsOf(c *agents.Call, pid int, foreign bool) ([]agents.Mount, error) {
	file := agents.MountTable
	if foreign {
		file = agents.ProcFile(pid, "mountinfo")
	}
	all, err := agents.ReadMounts(c, file)
	var mounts []agents.Mount
	for i := range all {
		if v.matches(&all[i], foreign) {
			mounts = append(mounts, all[i])
		}
	}
	return mounts, err
}

// logUsers logs who is in the way, and reports whether anybody is.
func (v userFinder) logUsers(c *agents.Call, what string) bool {
	users := v.allUsers(c)
	for _, u := range users {
		c.Errorf("process %d (%s) still uses %s: %s %s", u.PID, u.Command, what, u.What, u.Path)
	}
	return len(users) > 0
}

// findDetachedUse is findUse for the device itself, and for what was unmounted although it was
// busy.
func (v userFinder) findDetachedUse(c *agents.Call, pid int) (what, where string, ok bool) {
	if v.deviceNumber == "" && v.deviceFile == "" {
		return "", "", false
	}
	names := []string{"cwd", "root", "exe"}
	fds, _ := c.Env.FS.ReadDir(agents.ProcFile(pid, "fd"))
	for _, fd := range fds {
		names = append(names, "fd/"+fd.Name())
	}
	for _, name := range names {
		file := agents.ProcFile(pid, name)
		p, err := c.Env.FS.Readlink(file)
		switch {
		case err != nil || !strings.HasPrefix(p, "/"):
			continue
		case v.deviceFile != "" && namesDevice(c, p, v.deviceFile):
			return strings.Replace(name, "/", " ", 1), p, true
		case v.deviceNumber == "" || v.DeviceOfFile == nil:
			continue
		}
		device, ok := agents.WithLimit(c, statLimit, func() string { return v.DeviceOfFile(c.Env.FS.Path(file)) })
		if ok && device == v.deviceNumber {
			return strings.Replace(name, "/", " ", 1), p, true
		}
	}
	return "", "", false
}

// namesDevice reports whether a file is the device. Links are followed only in /dev, where that cannot hang.
func namesDevice(c *agents.Call, file, device string) bool {
	return strings.HasPrefix(file, "/dev/") && c.RealPath(file) == device
}

// boundSockets returns the file of each bound UNIX socket, by the text that /proc/PID/fd shows for it: "socket:[123]".
func boundSockets(c *agents.Call) map[string]string {
	out := map[string]string{}
	for line := range strings.Lines(c.ReadText("/proc/net/unix")) {
		// The fields are Num, RefCount, Protocol, Flags, Type, St, Inode and Path; see proc_net(5).
		if f := strings.Fields(line); len(f) > 7 && path.IsAbs(f[7]) {
			out["socket:["+f[6]+"]"] = strings.Join(f[7:], " ")
		}
	}
	return out
}

// findUse returns how one process uses the mounts. It reads names and tables only: a look at the
// files themselves could hang.
func findUse(c *agents.Call, pid int, mounts []agents.Mount, sockets map[string]string) (what, where string, ok bool) {
	if len(mounts) == 0 {
		return "", "", false
	}
	dir := agents.ProcFile(pid, "")
	inside := func(p string) bool {
		return slices.ContainsFunc(mounts, func(m agents.Mount) bool { return isUnder(m.Point, p) })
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
			id := mountID(c, dir+"fdinfo/"+fd.Name())
			if inside(p) || slices.ContainsFunc(mounts, func(m agents.Mount) bool { return m.ID == id }) {
				return "fd " + fd.Name(), p, true
			}
		}
	}
	// The fields of maps are address, perms, offset, dev, inode and path.
	for line := range strings.Lines(c.ReadText(dir + "maps")) {
		f := strings.Fields(line)
		mapsFile := len(f) >= 6 && strings.HasPrefix(f[5], "/")
		if mapsFile && inside(strings.Join(f[5:], " ")) {
			return "mapped", f[5], true
		}
	}
	return "", "", false
}

// statLimit bounds a look at a file that a process has open: it may be on the
// file system of a server that is gone. Our choice.
const statLimit = 200 * time.Millisecond

// mountID reads "mnt_id:" of a file in /proc/PID/fdinfo, or -1.
func mountID(c *agents.Call, file string) int {
	for line := range strings.Lines(c.ReadText(file)) {
		if v, ok := strings.CutPrefix(line, "mnt_id:"); ok {
			if n, err := strconv.Atoi(strings.TrimSpace(v)); err == nil {
				return n
			}
		}
	}
	return -1
}

// sameDevice reports whether a mount's source is the device: by name, or by
// the number that the kernel has for it.
func sameDevice(c *agents.Call, m *agents.Mount, device string) bool {
	if !strings.HasPrefix(m.Source, "/") {
		return false
	}
	return m.Source == device || c.RealPath(m.Source) == device || deviceNumber(c, device) == m.Device
}

// deviceNumber is "major:minor" of a block device, or "".
func deviceNumber(c *agents.Call, device string) string {
	return strings.TrimSpace(c.ReadText(sysBlock + path.Base(device) + "/dev"))
}

// vitalUnit matches the text of /proc/PID/cgroup if the process belongs to a unit of the cluster or of systemd.
var vitalUnit = lazyregexp.New(`(?m)/(haobox-|corosync|pacemaker|systemd-)[^/]*\.service(/|$)`)

// isSpared reports whether the option force_unmount, which kills the users, leaves a process alive. It spares the
// daemons that are vital to the node, and other systemd services that only have a copy of the mount. systemd gives
// such a copy to each service with a sandbox. Outside of their units, the programs of those daemons are commands,
// which have their folder and their files from a person or a script. Sparing one would make the stop fail.
func isSpared(c *agents.Call, u User) bool {
	group := c.ReadText(agents.ProcFile(u.PID, "cgroup"))
	if c.IsVital(u.PID) {
		isDaemon := vitalUnit().MatchString(group) && agents.CgroupResource(platform.Cgroup(group)) == ""
		return isDaemon || u.What == copyOnly
	}
	if u.What != copyOnly {
		return false
	}
	if strings.Contains(c.ProcStatus(u.PID, "NSpid"), " ") { // It is in a container.
		return false
	}
	return agents.SystemService().MatchString(group) && group != c.ReadText("/proc/self/cgroup")
}
