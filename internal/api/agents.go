package api

import (
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
)

// RunRequest is the body of POST /v2/run, with the fields of platform.Cmd. Later releases may add fields, which this
// one ignores: after an update the daemon and the helper can be of two releases.
type RunRequest struct {
	Path      string        `json:"path"`
	Args      []string      `json:"args"`
	Env       []string      `json:"env"`
	Stdin     []byte        `json:"stdin"`
	Limit     time.Duration `json:"limit"`
	Grace     time.Duration `json:"grace"`
	Contained bool          `json:"contained"`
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
