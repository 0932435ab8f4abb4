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

// RunVariable names a folder that takes the place of /run and /var/run, whatever RootVariable says.
const RunVariable = "HAOBOX_RUN"

// ClusterVariable is RootVariable for the cluster's own folders alone, such as /etc/cluster and /run/haobox. Tests set
// it, because they use the rest of the machine. The other two variables take precedence.
const ClusterVariable = "HAOBOX_CLUSTER_ROOT"

// Settle makes this process independent of its caller's umask and PATH. Call it first.
func Settle() {
	proc.SetUmask()
	if os.Getenv(RootVariable) == "" { // A relocated node keeps its PATH, so that it does not run the machine's tools.
		proc.CompletePath()
	}
}

// Env returns the surroundings of this process. Nothing is opened or
// connected before it is used. Call it once.
func Env() platform.Env {
	// Go ends a process that writes to a broken pipe on descriptor 1 or 2. With a duplicate, the write only fails.
	stderr := reopenStream(os.Stderr, 2)
	files := newRooted(os.Getenv(RootVariable))
	files.run, files.cluster = os.Getenv(RunVariable), os.Getenv(ClusterVariable)
	return platform.Env{
		Stdin:    os.Stdin,
		Stdout:   reopenStream(os.Stdout, 1),
		Stderr:   stderr,
		Getenv:   os.Getenv,
		Environ:  os.Environ,
		Hostname: os.Hostname,
		Clock:    platform.SystemClock{},
		Runner:   proc.Runner{},
		FS:       files,
		Log:      slog.New(syslog.NewHandler(stderr, os.Getenv(RootVariable))),
	}
}

// End closes the log of Env. It waits for a short time until syslog has taken the lines that are still queued.
func End(env platform.Env) {
	if h, is := env.Log.Handler().(*syslog.Handler); is {
		h.Close()
	}
}
