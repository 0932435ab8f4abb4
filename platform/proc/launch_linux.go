// This file starts the programs of a daemon through a "launcher": a new process of this same binary, which then
// executes the program (see package launcher). The launcher reports on a pipe. It writes launcher.Executing just
// before the exec, and an error number if anything fails. A successful exec closes the pipe.

package proc

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strconv"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc/launcher"
)

// launchLimit is how long Start waits for the kernel to load a program. After that, the caller's own limit takes
// over, and Wait reports a failure. Our choice: loading takes milliseconds unless its disk or server hangs.
const launchLimit = 2 * time.Second

// firstExtraFile is the descriptor of the first of exec.Cmd.ExtraFiles.
const firstExtraFile = 3

// Launching is how a daemon starts its programs.
type Launching struct {
	// Unprotected takes the daemon's protection from the OOM killer away from every program that it starts.
	Unprotected bool
}

// launching is nil in a process that starts its programs directly.
var launching atomic.Pointer[Launching]

// UseLauncher makes this process start each program through a launcher. While the kernel loads a program, Go's run
// time waits for it and cannot stop the world, so a program on a disk that hangs would freeze the whole process. The
// launcher's binary is already in memory. The programs also lose a negative nice value. Daemons call it once.
func UseLauncher(how Launching) { launching.Store(&how) }

// launch is a program on its way through a launcher. A nil launch is one that was started directly.
type launch struct {
	path string
	// report is the reading end of the launcher's pipe, and heard has the bytes that were read from it so far.
	report *os.File
	heard  []byte
}

// errLauncherDied means that a launcher has ended without a report, as it does when threads or memory run out.
var errLauncherDied = errors.New("the process ended before it could load the program")

// startCommand is c.Start, through a launcher if this process uses one. c.Env must be set. The launcher reads the
// descriptor of its pipe as one digit, so c may have six ExtraFiles at most.
func startCommand(c *exec.Cmd, unprotected bool) (*launch, error) {
	how := launching.Load()
	if how == nil || c.Path == "" { // An empty path would not start a launcher, so c.Start is left to refuse it.
		return nil, c.Start()
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	l := &launch{path: c.Path, report: r}
	unprotect := ""
	if unprotected || how.Unprotected {
		unprotect = "1"
	}
	c.Env = append(c.Env[:len(c.Env):len(c.Env)], launcher.Variable+"="+c.Path, launcher.DirVariable+"="+c.Dir,
		launcher.ReportVariable+"="+strconv.Itoa(firstExtraFile+len(c.ExtraFiles)),
		launcher.UnprotectVariable+"="+unprotect, launcher.UserVariable+"="+takeUser(c))
	c.Path, c.Dir, c.ExtraFiles = "/proc/self/exe", "", append(c.ExtraFiles, w)
	if err := c.Start(); err != nil {
		r.Close()
		return nil, err
	}
	return l, nil
}

// takeUser returns the launcher.UserVariable for the credential of c, and removes that. The launcher must begin as
// root, because the user may not be allowed to run this binary.
func takeUser(c *exec.Cmd) (ids string) {
	if c.SysProcAttr == nil || c.SysProcAttr.Credential == nil {
		return ""
	}
	user := c.SysProcAttr.Credential
	c.SysProcAttr.Credential = nil
	for _, id := range append([]uint32{user.Uid, user.Gid}, user.Groups...) {
		ids += strconv.FormatUint(uint64(id), 10) + ","
	}
	return ids
}

// failure says why the program could not be loaded. It returns nil if that has worked, or is still going on after
// launchLimit.
func (l *launch) failure() error {
	if l == nil {
		return nil
	}
	_ = l.report.SetReadDeadline(time.Now().Add(launchLimit)) // It is a pipe, and open.
	more, err := io.ReadAll(l.report)
	l.heard = append(l.heard, more...)
	if len(l.heard) == 0 {
		if err == nil { // The pipe was closed without a report.
			return platform.NoAnswer(errLauncherDied)
		}
		return nil // The deadline has passed, and the launcher is still at work.
	}
	last := l.heard[len(l.heard)-1] // If the exec fails, an error number follows launcher.Executing.
	if last == launcher.Executing {
		return nil
	}
	return &os.PathError{Op: "fork/exec", Path: l.path, Err: syscall.Errno(last)}
}

// finish returns a failure that has come after launchLimit, and closes the pipe. Call it once, after the process has
// ended.
func (l *launch) finish() error {
	if l == nil {
		return nil
	}
	defer l.report.Close()
	return l.failure()
}
