// This file reads /proc. A file that cannot be read counts as a process that has ended. If the real cause is a lack of
// memory or descriptors, the file system of the call records that, and a stop cannot succeed (unknown.go).

package agents

import (
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/platform"
)

// Signals that agents send; the numbers are the same on every Linux.
const (
	SIGHUP   = 1
	SIGINT   = 2
	SIGQUIT  = 3
	SIGKILL  = 9
	SIGTERM  = 15
	SIGCONT  = 18
	SIGWINCH = 28
)

// Kill sends a signal to a process, or to a group if pid is negative. Signal 0
// only asks whether it exists.
type Kill func(pid, signal int) error

// Process is an entry of /proc.
type Process struct {
	PID int
	// Command is the name in /proc/PID/comm, 15 bytes at most.
	Command string
}

// Processes lists /proc. Those that end meanwhile are left out.
func Processes(c *Call) []Process {
	var out []Process
	for _, pid := range c.PIDs(func(int) bool { return true }) {
		if comm, err := c.Env.FS.ReadFile(ProcFile(pid, "comm")); err == nil {
			out = append(out, Process{PID: pid, Command: strings.TrimRight(string(comm), "\n")})
		}
	}
	return out
}

// PIDs lists the processes for which keep is true.
func (c *Call) PIDs(keep func(pid int) bool) []int {
	entries, err := c.Env.FS.ReadDir("/proc")
	if err != nil {
		return nil
	}
	var out []int
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil && keep(pid) {
			out = append(out, pid)
		}
	}
	return out
}

// Alive reports whether a process exists and is more than a zombie. One whose
// first thread has ended is alive until the last has: they share its files and
// ports.
func Alive(c *Call, pid int) bool {
	if pid <= 0 {
		return false
	}
	dir := "/proc/" + strconv.Itoa(pid)
	if !hasEnded(c, dir) {
		return true
	}
	threads, err := c.Env.FS.ReadDir(dir + "/task")
	if err != nil {
		return false
	}
	for _, t := range threads {
		if !hasEnded(c, dir+"/task/"+t.Name()) {
			return true
		}
	}
	return false
}

// hasEnded reports whether a process or thread is gone or a zombie.
func hasEnded(c *Call, dir string) bool {
	stat, err := c.Env.FS.ReadFile(dir + "/stat")
	if err != nil {
		return true
	}
	fields := platform.StatFields(string(stat))
	if len(fields) == 0 {
		return false // The file exists, and does not say that the process has ended.
	}
	state := fields[0]
	return state == "Z" || state == "X" // a zombie, or dead
}

// IsVital reports whether a process is a daemon that this node needs to stay in the cluster: one of our own, corosync,
// Pacemaker or systemd. It must run as root and outside any container. A stop never kills such a process.
func (c *Call) IsVital(pid int) bool {
	exe, err := c.Env.FS.Readlink(ProcFile(pid, "exe"))
	if err != nil || c.ProcStatus(pid, "Uid") != "0 0 0 0" {
		return false
	}
	if strings.Contains(c.ProcStatus(pid, "NSpid"), " ") { // It has a second ID in a container.
		return false
	}
	if own, err := c.Env.FS.Readlink(SelfProgram); err == nil && exe == own {
		return true
	}
	name := path.Base(strings.TrimSuffix(exe, " (deleted)"))
	ofCluster := name == "corosync" || strings.HasPrefix(name, "pacemaker")
	// systemd-udevd is a link to udevadm (seen in systemd 257).
	ofSystemd := strings.HasPrefix(name, "systemd") || name == "udevadm"
	return ofCluster || ofSystemd
}

// SystemService matches the text of /proc/PID/cgroup if the process is directly in a system service of systemd. It
// does not match the resources that rgmanager starts, because they are in groups below that of its unit.
var SystemService = lazyregexp.New(`(?m):/system\.slice/([^/]+\.slice/)*[^/]+\.service$`)

// RunsAsRegularUser reports whether a process belongs to a regular user and not to a system account (login.defs(5),
// UID_MIN and UID_MAX).
func (c *Call) RunsAsRegularUser(pid int) bool {
	user, _, _ := strings.Cut(c.ProcStatus(pid, "Uid"), " ")
	n, err := strconv.Atoi(user)
	const uidMin, uidMax = 1000, 60000
	regular := n >= uidMin && n <= uidMax
	return err == nil && regular
}

// ProcStatus is a line of /proc/PID/status with single blanks, or "".
func (c *Call) ProcStatus(pid int, key string) string {
	_, rest, _ := strings.Cut(c.ReadText(ProcFile(pid, "status")), "\n"+key+":")
	line, _, _ := strings.Cut(rest, "\n")
	return strings.Join(strings.Fields(line), " ")
}

const (
	// SignalWait is how long a process gets to exit after each signal of an escalation. Our choice.
	SignalWait = 5 * time.Second
	// PollInterval is the time between two checks of a process that starts or ends.
	PollInterval = 100 * time.Millisecond
)

// ProcFile returns the path of a file in /proc/PID.
func ProcFile(pid int, name string) string { return "/proc/" + strconv.Itoa(pid) + "/" + name }

// SystemDaemons lists the running processes with one of these names that are kernel threads or run a program of the
// system. The name alone is not enough, because any user can give a process any name.
func SystemDaemons(c *Call, names ...string) []Process {
	return slices.DeleteFunc(Processes(c), func(p Process) bool {
		if !slices.Contains(names, p.Command) {
			return true
		}
		if !Alive(c, p.PID) || c.InContainer(p.PID) {
			return true
		}
		return !runsSystemProgram(c, p)
	})
}

// runsSystemProgram reports whether a process is a kernel thread, or runs the system's program of its name.
func runsSystemProgram(c *Call, p Process) bool {
	exe, err := c.Env.FS.Readlink(ProcFile(p.PID, "exe"))
	if err != nil {
		return true // A kernel thread has no program.
	}
	dir, file := path.Split(strings.TrimSuffix(exe, " (deleted)"))
	return file == p.Command && slices.Contains([]string{"/usr/sbin/", "/usr/bin/", "/sbin/", "/bin/"}, dir)
}
