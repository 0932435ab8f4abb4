// This file finds the processes that su(1) and its like have moved from a resource into a login session; see
// platform.Session.

package agents

import (
	"strings"

	"github.com/haobox/haobox/platform"
)

// SessionLabel returns the entry of the environment by which the sessions of a program belong to the resource.
func (c *Call) SessionLabel() string { return platform.SessionLabel(c.cgroupName()) }

// SessionProcesses lists the processes in the login sessions of the resource. It needs no scan of /proc.
func (c *Call) SessionProcesses() (pids []int) {
	sessions, _ := c.Env.FS.ReadDir(platform.SessionsDir) // It is missing without logind.
	for _, entry := range sessions {
		// A name with a dot is a pipe, whose reader would wait, or a file that logind is still writing.
		if strings.Contains(entry.Name(), ".") {
			continue
		}
		s := platform.ParseSession(c.ReadText(platform.SessionsDir + "/" + entry.Name()))
		if s.Group == c.cgroupName() {
			pids = append(pids, c.processesIn(s.Cgroup, "")...)
		}
	}
	return pids
}

// resourceOf returns the platform.GroupName of the resource that a control group belongs to, or "".
func (c *Call) resourceOf(group string) string {
	if name := CgroupResource(group); name != "" {
		return name
	}
	return platform.SessionGroup(group, c.ReadText)
}
