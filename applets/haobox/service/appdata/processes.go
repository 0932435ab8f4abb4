//go:build linux

// This file finds out which files and sockets the processes of this node are using.

package appdata

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck/prober"
	"github.com/haobox/haobox/platform/systemd"
)

var (
	// volatileFolders and volatileSuffixes mark the files that no other node needs; see file-hierarchy(7) and
	// containers-storage.conf(5). /tmp is not among them, because sample configurations keep real data there.
	volatileFolders = []string{
		"/dev", "/proc", "/sys", "/run", "/var/log", "/var/cache", "/var/lib/containers/storage/overlay-containers",
	}
	volatileSuffixes = []string{".log", ".out", ".pid", ".lock"}
	// stateFolders have a folder for the state of each application.
	stateFolders = []string{"/var/lib/private", "/var/lib", "/var/spool", "/tmp", "/var/tmp"}
)

// jvmCounters begins the name of the file in which every Java process publishes its counters, jstat(1).
const jvmCounters = "/tmp/hsperfdata_"

// isIn reports whether a file is one of some folders, or is below one.
func isIn(file string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(dir string) bool {
		return strings.HasPrefix(file+"/", strings.TrimSuffix(dir, "/")+"/")
	})
}

// runningUnit returns the name of any one unit that is running among the given units and their parts, or "". It also
// returns the processes of all that are running. Units that only group others, such as targets, do not count.
func (n Node) runningUnit(ctx context.Context, units []string) (name string, pids []int, err error) {
	if !systemd.Running() {
		return "", nil, nil
	}
	for _, unit := range units {
		group, err := initsys.UnitGroupOf(ctx, systemd.Manager{}.Describe, unit)
		if err != nil {
			return "", nil, err
		}
		for _, u := range group.Members() {
			if u.Alive() && !initsys.IsUmbrella(u) {
				name = u.Name
				pids = append(pids, u.Processes...)
			}
		}
	}
	return name, pids, nil
}

// linkedFile returns the name behind a link in /proc if wanted accepts it. It returns "" for a file that is deleted,
// or that has this name only in a container.
func (n Node) linkedFile(link string, wanted func(name string) bool) string {
	name, _ := n.Env.FS.Readlink(link) // The process may have exited.
	if !path.IsAbs(name) || !wanted(name) {
		return ""
	}
	// If a Stat fails, its result is nil, and SameFile reports false.
	held, _ := n.Env.FS.Stat(link)
	named, _ := n.Env.FS.Stat(name)
	if !os.SameFile(held, named) {
		return ""
	}
	return name
}

// writtenFiles returns the files that a process has open for writing, and that wanted accepts.
func (n Node) writtenFiles(pid int, wanted func(name string) bool) (files []string) {
	dir := fmt.Sprintf("/proc/%d/fd/", pid)
	links, _ := n.Env.FS.ReadDir(dir) // The process may have exited.
	for _, link := range links {
		// The mode of the link says how the file was opened, proc_pid_fd(5).
		if info, err := link.Info(); err != nil || info.Mode()&0o200 == 0 {
			continue
		}
		if name := n.linkedFile(dir+link.Name(), wanted); name != "" {
			files = append(files, name)
		}
	}
	return files
}

// writerIn names a process that is writing to a file in a folder, or returns "".
func (n Node) writerIn(dir string) string {
	return n.findProcess(func(pid int) bool {
		return n.writtenFiles(pid, func(name string) bool { return isIn(name, dir) }) != nil
	})
}

// residentIn names a process whose working directory is in a folder, or returns "".
func (n Node) residentIn(dir string) string {
	return n.findProcess(func(pid int) bool {
		return n.linkedFile(fmt.Sprintf("/proc/%d/cwd", pid), func(name string) bool { return isIn(name, dir) }) != ""
	})
}

// listeners returns the addresses on which some processes accept TCP connections, sorted.
func (n Node) listeners(pids []int) []netip.AddrPort {
	inodes, c := map[uint32]bool{}, &agents.Call{Env: n.Env}
	for _, pid := range pids {
		dir := fmt.Sprintf("/proc/%d/fd/", pid)
		for _, fd := range c.ListFolder(dir) {
			var inode uint32
			name, _ := n.Env.FS.Readlink(dir + fd) // The process may have exited.
			if _, err := fmt.Sscanf(name, "socket:[%d]", &inode); err == nil {
				inodes[inode] = true
			}
		}
	}
	all, _ := prober.ListeningOf(inodes) // The addresses are only used in advice, so an error is ignored.
	slices.SortFunc(all, netip.AddrPort.Compare)
	return slices.Compact(all)
}

// findProcess describes the first process that matches, for a message, or returns "".
func (n Node) findProcess(matches func(pid int) bool) string {
	c := &agents.Call{Env: n.Env}
	for _, entry := range c.ListFolder("/proc") {
		pid, err := strconv.Atoi(entry)
		if err == nil && matches(pid) {
			return fmt.Sprintf("process %d (%q)", pid, strings.TrimSpace(c.ReadText(agents.ProcFile(pid, "comm"))))
		}
	}
	return ""
}

// localState returns the folders outside the shared ones in which some processes keep their state.
func (n Node) localState(pids []int, shared []string) []string {
	var resolved, dirs []string
	for _, dir := range shared {
		dir, _ = n.resolve(dir) // /proc shows names without symlinks. Whether dir is mounted does not matter here.
		resolved = append(resolved, dir)
	}
	for _, pid := range pids {
		for _, file := range n.writtenFiles(pid, func(name string) bool { return isLocalState(name, resolved) }) {
			dirs = append(dirs, stateFolder(path.Dir(file), resolved))
		}
		// A server that opens its files only to save them often works in their folder.
		home := n.linkedFile(fmt.Sprintf("/proc/%d/cwd", pid), func(name string) bool {
			return isIn(path.Dir(name), stateFolders...) && !overlaps(name, resolved)
		})
		if home != "" {
			dirs = append(dirs, stateFolder(home, resolved))
		}
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

func isLocalState(file string, shared []string) bool {
	if strings.HasPrefix(file, jvmCounters) {
		return false
	}
	volatile := isIn(file, volatileFolders...) || slices.Contains(volatileSuffixes, path.Ext(file))
	return !volatile && !isIn(file, shared...)
}

// overlaps reports whether dir is inside a shared folder, or contains one.
func overlaps(dir string, shared []string) bool {
	return slices.ContainsFunc(shared, func(s string) bool { return isIn(dir, s) || isIn(s, dir) })
}

// stateFolder shortens /var/lib/app/db to /var/lib/app, unless a part of that is shared.
func stateFolder(dir string, shared []string) string {
	for top := dir; top != "/" && !overlaps(top, shared); top = path.Dir(top) {
		if slices.Contains(stateFolders, path.Dir(top)) {
			return top
		}
	}
	return dir
}
