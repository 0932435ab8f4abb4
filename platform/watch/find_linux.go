package watch

import (
	"cmp"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// instanceVariable is in the environment of what agents start: "type:name"
// (OCF resource agent API 1.0).
const instanceVariable = "OCF_RESOURCE_INSTANCE="

// maxEnviron bounds what is read of a process's environment. Our choice: agents get
// a few KiB.
const maxEnviron = 64 << 10

// maxAncestors bounds the walk from a process to its ancestors. Our choice: IDs that are reused while /proc is read
// can form a cycle.
const maxAncestors = 64

// Processes returns the processes that resource agents have left running, by resource ("type:name"). It recognises
// them by their control group (platform.Cmd.Group, platform.Session), or else by OCF_RESOURCE_INSTANCE in their
// environment, which some servers such as nginx overwrite. proc is "/proc". root is the folder of a node that shares
// this machine with others (HAOBOX_ROOT), or "".
//
// It leaves out a process whose parent belongs to the same resource, so it returns servers and not their workers. It
// also leaves out the descendants of this process, which are agents that are still running.
func Processes(proc, root string) (map[string][]int, error) {
	entries, err := os.ReadDir(proc)
	if err != nil {
		return nil, err
	}
	type info struct {
		parent   int
		instance string
	}
	all := make(map[int]info, len(entries))
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		stat, _ := platform.ReadKernelFile(filepath.Join(proc, e.Name(), "stat")) // it may have ended
		all[pid] = info{parent: platform.ParentPID(string(stat)), instance: instanceOf(proc, root, pid)}
	}
	self := os.Getpid()
	isOwnDescendant := func(pid int) bool {
		for depth := 0; pid > 1 && depth < maxAncestors; depth++ {
			if pid == self {
				return true
			}
			pid = all[pid].parent
		}
		return false
	}
	out := map[string][]int{}
	for pid, p := range all {
		if p.instance == "" || all[p.parent].instance == p.instance {
			continue
		}
		if !isOwnDescendant(pid) {
			out[p.instance] = append(out[p.instance], pid)
		}
	}
	for _, pids := range out {
		slices.Sort(pids)
	}
	return out, nil
}

// instanceOf returns the resource ("type:name") that a process belongs to. It returns "" if there is none, or if the
// process cannot be read.
func instanceOf(proc, root string, pid int) string {
	if text, err := platform.ReadKernelFile(filepath.Join(proc, strconv.Itoa(pid), "cgroup")); err == nil {
		group := cmp.Or(groupInstance(string(text)), platform.SessionGroup(platform.Cgroup(string(text)), readText))
		if group != "" {
			nodeSuffix := platform.GroupName("", root) // A group is named after its resource, followed by this.
			instance, mine := strings.CutSuffix(group, nodeSuffix)
			if !mine {
				return "" // It belongs to another node on this machine.
			}
			return instance
		}
	}
	f, err := os.Open(filepath.Join(proc, strconv.Itoa(pid), "environ"))
	if err != nil {
		return ""
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxEnviron))
	if err != nil {
		return ""
	}
	var instance, itsRoot string
	for v := range strings.SplitSeq(string(text), "\x00") {
		if s, ok := strings.CutPrefix(v, instanceVariable); ok {
			instance = s
		} else if s, ok := strings.CutPrefix(v, host.RootVariable+"="); ok {
			itsRoot = s
		}
	}
	if itsRoot != root {
		return "" // It belongs to another node on this machine.
	}
	return instance
}

// groupInstance is the name of the innermost platform.Cmd.Group in the text of
// /proc/PID/cgroup (cgroups(7)), or "".
func groupInstance(text string) (name string) {
	if escaped, ok := strings.CutPrefix(filepath.Base(platform.Cgroup(text)), platform.GroupPrefix); ok {
		name, _ = url.PathUnescape(escaped) // A malformed name yields "".
	}
	return name
}

// readText returns "" for a file that cannot be read.
func readText(file string) string {
	text, _ := platform.ReadKernelFile(file)
	return string(text)
}
