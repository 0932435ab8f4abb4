package api

import (
	"syscall"
	"time"

	"github.com/haobox/haobox/platform"
)

// RunRequest is a platform.Cmd. Later releases may add fields, which this one ignores: after
// an update the daemon and the helper can be of two releases.
type RunRequest struct {
	Path      string        `json:"path"`
	Args      []string      `json:"args"`
	Env       []string      `json:"env"`
	Stdin     []byte        `json:"stdin"`
	Limit     time.Duration `json:"limit"`
	Grace     time.Duration `json:"grace"`
	Contained bool          `json:"contained"`
}

// RunResult is how the program ended. Errno is set if it was not started.
type RunResult struct {
	Result platform.Result `json:"result"`
	Output []byte          `json:"output"`
	Errno  syscall.Errno   `json:"errno"`
	Error  string          `json:"error"`
}
