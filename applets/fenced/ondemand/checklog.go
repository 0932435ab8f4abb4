//go:build linux

// This file has the lines of fence_check, which go to its log whoever has asked for the check.

package ondemand

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const checkLog = "/var/log/cluster/fence_check.log"

// OpenCheckLog opens the log of fence_check for appending.
func OpenCheckLog(env platform.Env) (io.WriteCloser, error) {
	if err := env.FS.MkdirAll(path.Dir(checkLog), 0o755); err != nil {
		return nil, fmt.Errorf("open the log: %w", err)
	}
	f, err := env.FS.OpenFile(checkLog, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		return nil, fmt.Errorf("open the log: %w", err)
	}
	return f, nil
}

// CheckHeading returns the first line of a check that begins now.
func CheckHeading(env platform.Env) string {
	return fmt.Sprintf("fence_check run at %s pid: %d", env.Clock.Now().Format(time.UnixDate), os.Getpid())
}

// LockedText says that the process pid is checking the devices already.
func LockedText(pid int) string { return fmt.Sprintf("Another process (%d) is holding the lock", pid) }

// UnfinishedText says why a check has ended early. err is that of its context.
func UnfinishedText(err error) string {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("Unable to perform fence_check: the devices have not all answered within %v",
			phrase.Duration(CheckLimit))
	}
	return "Unable to perform fence_check: interrupted"
}

// Lines describes the result. withArgs adds the arguments of the agents that have failed.
func (r MethodResult) Lines(withArgs bool) []string {
	result := "success"
	switch {
	case r.Skipped:
		result = "skipped, fence_kdump has no status"
	case r.Failed:
		result = "FAILED"
	}
	lines := []string{fmt.Sprintf("Testing %s method %d: %s", r.Node, r.Method, result)}
	for _, fault := range r.Faults {
		lines = append(lines, "status "+fault.Line(r.Node))
		if fault.Detail != "" {
			lines = append(lines, "agent says: "+fault.Detail)
		}
		if !withArgs {
			continue
		}
		for _, args := range fault.Args {
			lines = append(lines, "agent args: "+args)
		}
	}
	return lines
}
