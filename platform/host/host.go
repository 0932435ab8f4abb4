// Package host builds the platform.Env of the real machine, and reboots that machine:
// at once or through a watchdog.
package host

import (
	"log/slog"
	"os"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/syslog"
)

// RootVariable relocates / for tests and for several nodes on one machine.
const RootVariable = "HAOBOX_ROOT"

// RunVariable relocates /run (and /var/run), which it takes out of the root.
const RunVariable = "HAOBOX_RUN"

// Settle makes this process independent of its caller's umask and PATH. Call it first.
func Settle() {
	proc.SetUmask()
	if os.Getenv(RootVariable) == "" { // The machine's programs are not those of a relocated node.
		proc.CompletePath()
	}
}

// Env returns the surroundings of this process. Nothing is opened or
// connected before it is used. Call it once.
func Env() platform.Env {
	stderr := reopenStream(os.Stderr, 2)
	return platform.Env{
		Stdin:    os.Stdin,
		Stdout:   reopenStream(os.Stdout, 1),
		Stderr:   stderr,
		Getenv:   os.Getenv,
		Environ:  os.Environ,
		Hostname: os.Hostname,
		Clock:    platform.SystemClock{},
		Runner:   proc.Runner{},
		FS:       NewRunFS(os.Getenv(RootVariable), os.Getenv(RunVariable)),
		Log:      slog.New(syslog.NewHandler(stderr, os.Getenv(RootVariable))),
	}
}

// End ends the log of Env: lines that it has not taken yet are handed over,
// within a short limit.
func End(env platform.Env) {
	if h, is := env.Log.Handler().(*syslog.Handler); is {
		h.Close()
	}
}
