// This file makes the process independent of the umask and the PATH of its caller.

package proc

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// umask is that of this process and its children. It is systemd's default, which agents, scripts and applications
// expect. It does not keep others from reading, so code that creates a confidential file must pass a strict mode
// itself.
const umask = 0o022

// callersUmask is the umask with which this process was started. It is restored for a command that the user runs
// interactively.
var callersUmask = umask

// SetUmask gives the process its umask for good. Call it once, before any file is created or any program is started.
func SetUmask() { callersUmask = syscall.Umask(umask) }

// SystemPath is the PATH that systemd gives its units, systemd.exec(5).
const SystemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// CompletePath adds what PATH lacks of SystemPath, because cron and su leave out the administrator's programs. It
// removes relative entries, with which whoever owns the working directory could choose a program.
func CompletePath() {
	dirs := slices.DeleteFunc(filepath.SplitList(os.Getenv("PATH")), func(d string) bool { return !filepath.IsAbs(d) })
	for _, dir := range filepath.SplitList(SystemPath) {
		if !slices.Contains(dirs, dir) {
			dirs = append(dirs, dir)
		}
	}
	_ = os.Setenv("PATH", strings.Join(dirs, ":")) // It only refuses a NUL, which no variable has.
}
