//go:build linux

// This file finds the daemons that still run an old haobox program after an update has replaced its file.

package daemon

import (
	"context"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// ownProgram returns the path that this process was started from. A daemon calls it at its start, so that the path is
// remembered before an update can rename the file.
var ownProgram = sync.OnceValue(func() string {
	file, _ := os.Executable() // It fails without /proc, and then there are no processes to look at.
	return file
})

// firstUser is the lowest user id of a person (UID_MIN of login.defs(5)).
const firstUser = 1000

// Replaced returns our daemons on this node whose program was removed, renamed or replaced.
// It sees only the processes that the caller may trace: root without a sandbox sees all.
func Replaced(env platform.Env) []string {
	return replaced(host.NewFS(""), ownProgram(), env.Getenv(host.RootVariable))
}

// replaced returns the daemons in /proc that run a former version of the file program. It counts only those whose
// HAOBOX_ROOT is root, because several nodes can share a machine.
func replaced(files platform.FS, program, root string) (daemons []string) {
	all, _ := files.ReadDir("/proc")
	ownNamespace, _ := files.Readlink("/proc/self/ns/pid")
	for _, p := range all {
		dir := "/proc/" + p.Name()
		exe, _ := files.Readlink(dir + "/exe") // It is "" if this is not a process, or the process has ended.
		if !isFormerVersion(exe, program) {
			continue
		}
		// Containers have programs of their own, and what people start says nothing about the node.
		namespace, _ := files.Readlink(dir + "/ns/pid")
		info, err := files.Stat(dir)
		if err != nil || namespace != ownNamespace {
			continue
		}
		if !isSystemOrOwn(info) {
			continue
		}
		environ, _ := files.ReadFile(dir + "/environ")
		if rootOf(environ) != root {
			continue
		}
		args, _ := files.ReadFile(dir + "/cmdline")
		if name := daemonName(strings.Split(string(args), "\x00")); name != "" {
			daemons = append(daemons, name)
		}
	}
	slices.Sort(daemons)
	return slices.Compact(daemons)
}

// isFormerVersion reports whether exe is program with a suffix that marks an old file. The kernel adds " (deleted)",
// and people add ".old" or "~".
func isFormerVersion(exe, program string) bool {
	suffix, ok := strings.CutPrefix(exe, program)
	return ok && strings.IndexAny(suffix, " .~") == 0
}

// rootOf returns HAOBOX_ROOT from the content of /proc/PID/environ, whose entries end with NUL. It is "" if unset.
func rootOf(environ []byte) string {
	_, rest, _ := strings.Cut("\x00"+string(environ), "\x00"+host.RootVariable+"=")
	value, _, _ := strings.Cut(rest, "\x00")
	return value
}

// isSystemOrOwn reports whether the folder of a process belongs to a system user, or to the user of this process.
func isSystemOrOwn(info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return false
	}
	return st.Uid < firstUser || int(st.Uid) == os.Geteuid()
}

// daemonName returns the daemon that a command line starts, or "".
func daemonName(args []string) string {
	command := path.Base(args[0])
	if command == "haobox" && len(args) > 1 {
		command = args[1]
	}
	switch command {
	case string(api.Agents):
		return "haobox agents"
	case "ricci":
		if slices.Contains(args, "--worker") {
			return "ricci --worker"
		}
		return command
	case "fenced", "rgmanager", "qdiskd", "modclusterd", "luci", "haobox-snmp":
		return command
	}
	return ""
}

// askReplaced is Replaced for a daemon. A daemon in a sandbox cannot see all processes, so it asks "haobox agents",
// which runs outside. If that does not answer, it reports what it can see itself.
func askReplaced(ctx context.Context, env platform.Env) []string {
	if env.Getenv(confinedVariable) == "" {
		return Replaced(env)
	}
	daemons, err := api.GetReplacedDaemons.Call(ctx, api.NewClient(env.FS))
	if err != nil {
		return Replaced(env)
	}
	return daemons
}
