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
	// instanceVariable is in the environment of what agents start.
	instanceVariable = "OCF_RESOURCE_INSTANCE="
	// rootVariable is there where several nodes share a machine.
	rootVariable = "HAOBOX_ROOT"
	// pidFileLimit bounds a look at a pid file: its owner can put a pipe there. Our choice.
	pidFileLimit = time.Second
	// exitWait is how long processes may outlive a stop that reported success, as
	// those of an init script that sends a signal and does not wait. Our choice.
	exitWait = 10 * time.Second
	// maxPIDFile is the longest pid file, in bytes. Our choice.
	maxPIDFile = 64
)

// ownsProcess reports whether a process is the resource's, and whether that is sure.
// It decides for all agents what a stop ends, because numbers in files and names
// of processes are what any user writes. Sure is the control group, which a
// process cannot leave (platform.Cmd.Group). Without one (control groups of
// version 1, servers of an older release) the environment tells, which some
// servers write over.
func (c *Call) ownsProcess(pid int) (mine, sure bool) {
	group := c.cgroupOf(ProcFile(pid, ""))
	if name := cgroupResource(group); name != "" {
		return name == c.cgroupName(), true
	}
	// What this action has started is put there when the action ends.
	if c.inOwnCgroup() && group != "" && group == c.cgroupOf("/proc/self/") {
		return true, true
	}
	root := ""
	for v := range strings.SplitSeq(c.ReadText(ProcFile(pid, "environ")), "\x00") {
		if name, ok := strings.CutPrefix(v, instanceVariable); ok {
			mine, sure = name == c.Instance() || c.Type == "ocf" && name == c.Name, true
		} else if r, ok := strings.CutPrefix(v, rootVariable+"="); ok {
			root = r
		}
	}
	return mine && root == c.root(), sure
}

// inContainer reports whether a process lives in a container: that is another machine,
// which may have resources of the same names (pid_namespaces(7)).
func (c *Call) inContainer(pid int) bool {
	theirs, err := c.Env.FS.Readlink(ProcFile(pid, "ns/pid"))
	if err != nil {
		return false
	}
	ours, err := c.Env.FS.Readlink("/proc/self/ns/pid")
	return err == nil && theirs != ours
}

// cgroupResource is the platform.GroupName of the resource that a control group was
// made for, or "". Users have groups of their own below that of their systemd, and
// name them as they like.
func cgroupResource(group string) string {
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

// resourceProcesses lists the processes in the control group of the resource.
func (c *Call) resourceProcesses() []int {
	all := c.Scanner.scan(c)
	mine := slices.Clone(all.byCgroup[c.cgroupName()])
	for _, pid := range all.ungrouped {
		// The environment counts only on a machine without such groups: every user
		// can start processes with any.
		if is, _ := c.ownsProcess(pid); is {
			mine = append(mine, pid)
		}
	}
	return slices.DeleteFunc(mine, func(pid int) bool {
		return c.inContainer(pid) || !Alive(c, pid) || c.isVital(pid)
	})
}

// stopProgram stops what a script or OCF agent has started. If it cannot run, cannotRun says
// why: it may be gone with its disk. Its processes are then ended instead. They are also
// ended if it reports success and leaves them, because another node may start the resource at
// once. For that, only the control group is a proof, not the environment.
func (c *Call) stopProgram(
	ctx context.Context, kill Kill, cannotRun error, run func(context.Context, *Call, string) error,
) error {
	defer c.Scanner.announceStop()()
	wait := exitWait
	c.resume(kill, c.cgroupMembers()...)
	if cannotRun == nil {
		err := run(ctx, c, "stop")
		if err != nil && Code(err) != NotInstalled {
			return err
		}
		cannotRun = err // a program that it needs is missing
	}
	switch {
	case cannotRun != nil:
		c.Warnf("%v; ending what it has started instead", cannotRun)
		wait = 0
	case c.cgroupOf("/proc/self/") == "":
		return nil
	}
	if !c.endLeftovers(ctx, kill, wait) {
		return Fail(Generic, "%s: processes that %s has started do not end", c.Instance(), c.Param("name"))
	}
	return nil
}

// endLeftovers waits for the processes of the resource to exit, and then ends those that
// are left. It reports whether all are gone.
func (c *Call) endLeftovers(ctx context.Context, kill Kill, wait time.Duration) bool {
	left := c.resourceProcesses()
	if len(left) == 0 {
		return true
	}
	defer c.removeCgroup(c.cgroupOf(ProcFile(left[0], "")))
	if c.Poll(ctx, pollInterval, wait, func() bool { return len(c.resourceProcesses()) == 0 }) {
		return true
	}
	return c.terminate(ctx, kill, c.resourceProcesses)
}

// terminate ends the processes of a list, first with SIGTERM and then with SIGKILL. That
// includes those that start meanwhile. It reports whether the list is empty.
func (c *Call) terminate(ctx context.Context, kill Kill, list func() []int) bool {
	left, lastSignal := list(), map[int]int{}
	for _, signal := range []int{SIGTERM, SIGKILL} {
		if len(left) == 0 {
			return true
		}
		gone := c.Poll(ctx, pollInterval, signalWait, func() bool {
			left = slices.DeleteFunc(left, func(pid int) bool { return lastSignal[pid] == signal })
			if len(left) > 0 {
				c.Warnf("Sending signal %d to %d processes that %s left behind: %v",
					signal, len(left), c.Instance(), left)
			}
			for _, pid := range left {
				lastSignal[pid] = signal
				if err := kill(pid, signal); err != nil && Alive(c, pid) {
					c.Warnf("Send signal %d to process %d: %v", signal, pid, err)
				}
			}
			left = list()
			return len(left) == 0
		})
		if gone {
			return true
		}
	}
	return false
}

// removeCgroup removes the folder of an empty control group. One of rgmanager is
// removed by itself.
func (c *Call) removeCgroup(group string) {
	mounts, err := Mounts(c)
	if err != nil || !strings.HasPrefix(path.Base(group), platform.GroupPrefix) {
		return
	}
	for _, m := range mounts {
		if m.Type == "cgroup2" {
			_ = c.Env.FS.Remove(path.Join(m.Point, group)) // unless something is in it
			return
		}
	}
}

// readPIDFile returns the process in a file that a server's own user may write, or 0. What it
// holds proves nothing, and nothing of it gets into a log.
func (c *Call) readPIDFile(file string) (pid int, written time.Time) {
	text, written := c.readUntrusted(file, maxPIDFile)
	first, _, _ := strings.Cut(text, "\n")
	n, err := strconv.ParseUint(strings.TrimSpace(first), 10, 31)
	if err != nil || n < 2 {
		return 0, written
	}
	return int(n), written
}

// readUntrusted reads a file of at most limit bytes that a server's own user may write. No
// link is followed out of its folder. written is zero for one that is missing or empty.
func (c *Call) readUntrusted(file string, limit int64) (text string, written time.Time) {
	type answer struct {
		text string
		at   time.Time
	}
	a, _ := withLimit(c, pidFileLimit, func() (a answer) {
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

// withLimit returns the result of f. If f takes longer than the limit, ok is false, and f
// goes on in the background.
func withLimit[T any](c *Call, limit time.Duration, f func() T) (found T, ok bool) {
	done := make(chan T, 1)
	go func() { done <- f() }()
	late, stop := c.Env.Clock.After(limit)
	defer stop()
	select {
	case found = <-done:
		return found, true
	case <-late:
		return found, false
	}
}
