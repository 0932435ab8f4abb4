// This file finds the processes that belong to a resource, and ends those that its stop has left.

package agents

import (
	"context"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

const (
	// InstanceVariable names the resource in the environment of every program that an agent starts.
	InstanceVariable = "OCF_RESOURCE_INSTANCE="
	// RootVariable is set if several nodes share one machine, as they do in the demo and in tests.
	RootVariable = "HAOBOX_ROOT"
	// pidFileLimit is the time limit for reading a pid file, because its owner could replace it with a pipe. Our
	// choice.
	pidFileLimit = time.Second
	// ExitWait is how long processes may outlive a stop that reported success, as
	// those of an init script that sends a signal and does not wait. Our choice.
	ExitWait = 10 * time.Second
	// maxPIDFile is the longest pid file, in bytes. Our choice.
	maxPIDFile = 64
)

// OwnsProcess reports whether a process belongs to the resource, and whether that is certain. All agents use it to
// decide what a stop may kill, because any user can forge a pid file or the name of a process. Only the control group
// is certain: that of the resource (platform.Cmd.Group), or of a login session that it has opened. Without one (cgroup
// v1, or a server that was started by hand) the environment decides, although some servers overwrite theirs.
func (c *Call) OwnsProcess(pid int) (mine, sure bool) {
	group := c.cgroupOf(ProcFile(pid, ""))
	if name := c.resourceOf(group); name != "" {
		return name == c.cgroupName(), true
	}
	// Processes that this action has started stay in the agent's group until the action ends.
	inAgentsGroup := c.inOwnCgroup() && group != "" && group == c.cgroupOf("/proc/self/")
	if inAgentsGroup {
		return true, true
	}
	name, root, sure := EnvironResource(c.ReadText(ProcFile(pid, "environ")))
	if !sure {
		return false, false
	}
	namedByOCFAgent := c.Type == "ocf" && name == c.Name
	named := name == c.Instance() || namedByOCFAgent
	return named && root == c.root(), true
}

// EnvironResource returns the resource that the text of /proc/PID/environ names, and its RootVariable. The name is
// "type:name", or only the name for an OCF agent.
func EnvironResource(environ string) (name, root string, found bool) {
	for v := range strings.SplitSeq(environ, "\x00") {
		if n, ok := strings.CutPrefix(v, InstanceVariable); ok {
			name, found = n, true
		} else if r, ok := strings.CutPrefix(v, RootVariable+"="); ok {
			root = r
		}
	}
	return name, root, found
}

// InContainer reports whether a process lives in a container: that is another machine,
// which may have resources of the same names (pid_namespaces(7)).
func (c *Call) InContainer(pid int) bool {
	theirs, err := c.Env.FS.Readlink(ProcFile(pid, "ns/pid"))
	if err != nil {
		return false
	}
	ours, err := c.Env.FS.Readlink("/proc/self/ns/pid")
	return err == nil && theirs != ours
}

// CgroupResource is the platform.GroupName of the resource that a control group was
// made for, or "". Users have groups of their own below that of their systemd, and
// name them as they like.
func CgroupResource(group string) string {
	if strings.Contains(group, "/user@") {
		return ""
	}
	for _, dir := range slices.Backward(strings.Split(group, "/")) {
		if name, ok := strings.CutPrefix(dir, platform.GroupPrefix); ok {
			name, _ = url.PathUnescape(name)
			return name
		}
	}
	return ""
}

// cgroupOf is the control group of a process (cgroups(7), version 2), or "".
func (c *Call) cgroupOf(dir string) string { return platform.Cgroup(c.ReadText(dir + "cgroup")) }

// ResourceProcesses lists the live processes of the resource that a stop may kill. That excludes those in containers,
// and the vital daemons of the node, such as corosync.
func (c *Call) ResourceProcesses() []int {
	all := c.Scanner.scan(c)
	mine := slices.Clone(all.byCgroup[c.cgroupName()])
	for _, pid := range all.ungrouped {
		// The environment counts only on a machine without control groups, because any user can start a process with
		// any environment.
		if owned, _ := c.OwnsProcess(pid); owned {
			mine = append(mine, pid)
		}
	}
	return slices.DeleteFunc(mine, func(pid int) bool {
		return c.InContainer(pid) || !Alive(c, pid) || c.IsVital(pid)
	})
}

// StopProgram stops what a script or an OCF agent has started. It calls run with "stop", and then ends the processes
// that are left, because another node may start the resource at once. That last step needs control groups: the
// environment of a process is not enough to kill it after a successful stop.
//
// cannotRun is why the script cannot be run, or nil. It may be gone with its disk, for example. StopProgram then only
// ends the processes.
func (c *Call) StopProgram(
	ctx context.Context, kill Kill, cannotRun error, run func(context.Context, *Call, string) error,
) error {
	// Stops that run at the same time share one scan of /proc, so the scanner must know of this one.
	stopDone := c.Scanner.announceStop()
	defer stopDone()
	wait := ExitWait
	c.Resume(kill, c.CgroupMembers()...) // A stopped or frozen process could not obey the stop.
	if cannotRun == nil {
		err := run(ctx, c, "stop")
		if err != nil && Code(err) != NotInstalled {
			return err
		}
		cannotRun = err // a program that it needs is missing
	}
	switch {
	case cannotRun != nil:
		c.Warnf("%v; killing the processes that it started instead", cannotRun)
		wait = 0
	case c.cgroupOf("/proc/self/") == "": // This machine has no control groups.
		return nil
	}
	if !c.EndLeftovers(ctx, kill, wait) {
		return Fail(Generic, "%s: processes started by %s do not exit", c.Instance(), c.Param("name"))
	}
	return nil
}

// EndLeftovers waits for the processes of the resource to exit, and then ends those that
// are left. It reports whether all are gone.
func (c *Call) EndLeftovers(ctx context.Context, kill Kill, wait time.Duration) bool {
	left := c.ResourceProcesses()
	if len(left) == 0 {
		return true
	}
	// Read the path of the resource's control group from its processes, while they still exist.
	inGroup := func(pid int) bool { return CgroupResource(c.cgroupOf(ProcFile(pid, ""))) != "" }
	if i := slices.IndexFunc(left, inGroup); i >= 0 {
		defer c.removeCgroup(c.cgroupOf(ProcFile(left[i], "")))
	}
	if c.Poll(ctx, PollInterval, wait, func() bool { return len(c.ResourceProcesses()) == 0 }) {
		return true
	}
	return c.Terminate(ctx, kill, c.ResourceProcesses)
}

// Terminate ends the processes of a list, first with SIGTERM and then with SIGKILL. That
// includes those that start meanwhile. It reports whether the list is empty.
func (c *Call) Terminate(ctx context.Context, kill Kill, list func() []int) bool {
	// left is always the latest list, and lastSignal has the signal that each process got last.
	left, lastSignal := list(), map[int]int{}
	// signalAll sends a signal to the processes that have not had it yet, and reports whether the list is then empty.
	signalAll := func(signal int) bool {
		targets := slices.DeleteFunc(left, func(pid int) bool { return lastSignal[pid] == signal })
		if len(targets) > 0 {
			c.Warnf("Sending signal %d to %d processes that %s left behind: %v",
				signal, len(targets), c.Instance(), targets)
		}
		for _, pid := range targets {
			lastSignal[pid] = signal
			if err := kill(pid, signal); err != nil && Alive(c, pid) {
				c.Warnf("Send signal %d to process %d: %v", signal, pid, err)
			}
		}
		left = list()
		return len(left) == 0
	}
	end := func(signal int, wait time.Duration) bool {
		return len(left) == 0 || c.Poll(ctx, PollInterval, wait, func() bool { return signalAll(signal) })
	}
	if end(SIGTERM, SignalWait) {
		return true
	}
	// A killed process may be waiting for a paused disk, or freeing much memory. So the wait is repeated as long as
	// the killed processes are busy.
	wait := max(SignalWait, c.Tolerance)
	for ctx.Err() == nil {
		killed, before := slices.Clone(left), c.Work(left)
		if end(SIGKILL, wait) {
			return true
		}
		if !c.Work(killed).BusySince(before, wait) {
			break
		}
	}
	return end(SIGKILL, 0) // This last attempt does not wait, and is made even if ctx has ended.
}

// Work samples /proc/PID/stat and /proc/PID/io of some processes. Two samples show whether they were busy in between.
func (c *Call) Work(pids []int) platform.Work {
	work := platform.Work{}
	for _, pid := range pids {
		work.Add(pid, c.ReadText(ProcFile(pid, "stat")), c.ReadText(ProcFile(pid, "io")))
	}
	return work
}

// removeCgroup removes a control group that was made for a resource, if it is empty. It leaves other groups alone.
func (c *Call) removeCgroup(group string) {
	mounts, err := Mounts(c)
	if err != nil || !strings.HasPrefix(path.Base(group), platform.GroupPrefix) {
		return
	}
	for _, m := range mounts {
		if m.Type == "cgroup2" {
			_ = c.Env.FS.Remove(path.Join(m.Point, group)) // It fails if the group still has processes.
			return
		}
	}
}

// ReadPIDFile returns the number in a pid file, or 0. The server's user can write that file, so the caller must check
// that the process belongs to the resource. The contents are never logged.
func (c *Call) ReadPIDFile(file string) (pid int, written time.Time) {
	text, written := c.ReadUntrusted(file, maxPIDFile)
	first, _, _ := strings.Cut(text, "\n")
	n, err := strconv.ParseUint(strings.TrimSpace(first), 10, 31)
	if err != nil || n < 2 { // A signal to 0 would hit this process group, and process 1 is init.
		return 0, written
	}
	return int(n), written
}

// ReadUntrusted reads a file of at most limit bytes that a server's own user may write. No
// link is followed out of its folder. written is zero for one that is missing or empty.
//
// The user can make the file unreadable, so that must not fail the action: the text is then "", and the caller goes on
// as without the file. An error for lack of memory or descriptors is recorded, and keeps a stop from succeeding.
func (c *Call) ReadUntrusted(file string, limit int64) (text string, written time.Time) {
	type answer struct {
		text string
		at   time.Time
	}
	a, _ := WithLimit(c, pidFileLimit, func() (a answer) {
		root, err := c.Env.FS.OpenRoot(path.Dir(file))
		if err != nil {
			return
		}
		defer root.Close()
		info, err := root.Lstat(path.Base(file))
		if err != nil {
			return
		}
		a.at = info.ModTime()
		if !info.Mode().IsRegular() || info.Size() > limit {
			return
		}
		text, err := root.ReadFile(path.Base(file))
		_ = c.uncertainty.record(err)
		a.text = strings.TrimSpace(string(text))
		if a.text == "" {
			return answer{} // it is about to be written
		}
		return
	})
	return a.text, a.at
}

// WithLimit returns the result of f. If f takes longer than the limit, ok is false, and f
// goes on in the background.
func WithLimit[T any](c *Call, limit time.Duration, f func() T) (found T, ok bool) {
	done := make(chan T, 1)
	go func() { done <- f() }()
	late, stop := platform.AfterLimit(c.Env.Clock, limit)
	defer stop()
	select {
	case found = <-done:
		return found, true
	case <-late:
		return found, false
	}
}
