package api

import (
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
)

// RunRequest is the body of POST /v2/run, with which a sandboxed daemon has its helper, "haobox agents", run a
// program. Later releases may add fields, which this one ignores: after an update the daemon and the helper can be of
// two releases.
type RunRequest struct {
	// Path is absolute, or a name to look up in PATH.
	Path string `json:"path"`
	// Args is the whole argv, including argv[0].
	Args []string `json:"args"`
	// Env is the whole environment, as KEY=value.
	Env []string `json:"env"`
	// Stdin is the program's standard input.
	Stdin []byte `json:"stdin"`
	// Limit bounds the run.
	Limit time.Duration `json:"limit"`
	// Grace is the time between SIGTERM and SIGKILL when the program has to be ended.
	Grace time.Duration `json:"grace"`
	// Contained gives the program its own control group where possible, so that SIGKILL reaches all its descendants.
	Contained bool `json:"contained"`
}

// RunResult is the answer to a RunRequest. Its zero value means success, so a key that changes its name needs a new
// version of the route: a daemon that misses the exit status would take a fence agent that failed for one that worked.
type RunResult struct {
	Result platform.Result `json:"result"`
	// Output is the end of standard output and standard error together.
	Output []byte `json:"output"`
	// Errno is set if the system refused to start the program.
	Errno syscall.Errno `json:"errno"`
	// Error says why the program did not run. It is "" if it did, however it ended.
	Error string `json:"error"`
}
