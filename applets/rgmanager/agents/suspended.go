// This file finds processes that exist but cannot run: a signal has stopped them, or their control group is frozen.

package agents

import (
	"context"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

// suspendedLimit is how long a process may stay suspended before that counts as a failure. Our choice: tools such as
// cpulimit(1) stop a process for a fraction of a second.
const suspendedLimit = 2 * time.Second

// cgroupMounts are where systemd mounts version 2 of control groups: alone, or beside version 1.
var cgroupMounts = [...]string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}

// readCgroup returns the path and the text of a file of a control group. Both are "" if the file is missing or empty,
// or if group is "", which stands for a process without a control group of version 2.
func (c *Call) readCgroup(group, name string) (file, text string) {
	for _, mount := range cgroupMounts {
		file = path.Join(mount, group, name)
		text = c.ReadText(file)
		if group != "" && text != "" {
			return file, text
		}
	}
	return "", ""
}

// stoppedBySignal reports whether a process waits for SIGCONT. One that a debugger holds has another state.
func (c *Call) stoppedBySignal(pid int) bool {
	fields := platform.StatFields(c.ReadText(ProcFile(pid, "stat")))
	return len(fields) > 0 && fields[0] == "T" // The first field is the state; see proc(5).
}

// FrozenCgroup returns the folder of the control group of a process if that is frozen, or "".
func (c *Call) FrozenCgroup(pid int) string {
	file, events := c.readCgroup(c.cgroupOf(ProcFile(pid, "")), "cgroup.events")
	if !strings.Contains(events, "frozen 1") {
		return ""
	}
	return path.Dir(file)
}

// SuspensionReason returns why the processes of a server cannot run, or "". It considers only those whose parent is
// not in the list, and all of them must be suspended. Otherwise a user who stops a job in a login session could fail
// the service.
func (c *Call) SuspensionReason(pids []int) (why string) {
	for _, pid := range pids {
		stat := c.ReadText(ProcFile(pid, "stat"))
		ended := stat == ""
		switch {
		case ended || slices.Contains(pids, platform.ParentPID(stat)):
			continue
		case c.stoppedBySignal(pid):
			why = fmt.Sprintf("process %d is stopped by a signal", pid)
		case c.FrozenCgroup(pid) != "":
			why = fmt.Sprintf("the control group of process %d is frozen", pid)
		default:
			return ""
		}
	}
	return why
}

// CheckNotSuspended fails if the processes of one server stay suspended for suspendedLimit.
func (c *Call) CheckNotSuspended(ctx context.Context, pids ...int) error {
	var why string
	awake := func() bool {
		why = c.SuspensionReason(pids)
		return why == ""
	}
	if c.Poll(ctx, PollInterval, suspendedLimit, awake) {
		return nil
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return Fail(Generic, "%s cannot serve clients: %s; freeze a service before you suspend its processes",
		c.Instance(), why)
}

// Resume lets suspended processes run again, so that they can obey a stop.
func (c *Call) Resume(kill Kill, pids ...int) {
	for _, pid := range pids {
		if group := c.FrozenCgroup(pid); group != "" {
			c.Warnf("Thawing the control group of process %d", pid)
			c.Warn(WriteKernelFile(c, group+"/cgroup.freeze", "0"))
		}
		if c.stoppedBySignal(pid) {
			c.Warnf("Sending SIGCONT to process %d, which is stopped", pid)
			_ = kill(pid, SIGCONT) // it may have ended
		}
	}
}

// CgroupMembers lists the processes that rgmanager has started for the resource. They are in the resource's control
// group, which is below that of this process, or in its login sessions. Unlike ResourceProcesses it needs no scan of
// /proc, so each check can afford it. It is empty without version 2 of control groups.
func (c *Call) CgroupMembers() []int {
	own := c.processesIn(c.cgroupOf("/proc/self/"), platform.GroupPrefix+url.PathEscape(c.cgroupName()))
	return append(own, c.SessionProcesses()...)
}

// processesIn lists the processes of a control group, or of the one below it that is named.
func (c *Call) processesIn(group, below string) (pids []int) {
	_, text := c.readCgroup(group, path.Join(below, "cgroup.procs"))
	for word := range strings.FieldsSeq(text) {
		pid, err := strconv.Atoi(word)
		if err != nil || pid <= 1 { // 0 is a process of another PID namespace, and 1 is init.
			continue
		}
		if !c.isOutputCopier(pid) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// isOutputCopier reports whether a process is the tee(1) that takes the late output of a server.
func (c *Call) isOutputCopier(pid int) bool { return c.ReadText(ProcFile(pid, "comm")) == "tee\n" }
