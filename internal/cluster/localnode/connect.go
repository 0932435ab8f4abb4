//go:build linux

// This file connects commands to the cluster engine of this node, which is corosync or the embedded one. cman is the
// cluster manager of RHEL 6, whose error texts are kept.

package localnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// CallLimit bounds each question of a command to corosync. cman_tool had no limit; a stopped corosync would
// hold its callers forever.
const CallLimit = 30 * time.Second

// ConnectError means that the engine of this node cannot be asked. Its text has the words of cman, which scripts read.
type ConnectError struct {
	Err error
	// Stopped is true if the engine is corosync, and that is not running.
	Stopped bool
}

// NotRunningText is what cman_tool says first when the engine is not running.
const NotRunningText = "Cannot open connection to cman, is it running ?"

// CannotConnect returns the *ConnectError for an error of the engine or of package corosync.
func CannotConnect(env platform.Env, err error) error {
	return &ConnectError{Err: err, Stopped: OnCorosync(env) && !isDenied(err) && isNotRunning(err)}
}

func (e *ConnectError) Error() string {
	switch {
	case e.Stopped:
		return corosyncStack{}.NotRunningText()
	case isDenied(e.Err):
		return "Cannot open connection to cman, permission denied."
	case isNotRunning(e.Err):
		return NotRunningText
	}
	return fmt.Sprintf("Cannot open connection to cman: %v", e.Err)
}

// EngineStopped returns Stopped, for callers that also build on systems without corosync.
func (e *ConnectError) EngineStopped() bool { return e.Stopped }

func (e *ConnectError) Unwrap() error { return e.Err }

func isDenied(err error) bool {
	return errors.Is(err, cluster.ErrDenied) || errors.Is(err, corosync.ErrNotAllowed) ||
		errors.Is(err, fs.ErrPermission)
}

func isNotRunning(err error) bool {
	return errors.Is(err, cluster.ErrNotRunning) || errors.Is(err, corosync.ErrNotRunning)
}

// Connect opens the engine for a command. It opens the embedded engine only as an observer, so that a
// command never makes this node a member. The error is a *ConnectError.
func Connect(ctx context.Context, env platform.Env) (cluster.Engine, error) {
	e, err := StackOf(env).Inspect(ctx, CallLimit)
	if err != nil {
		return nil, CannotConnect(env, err)
	}
	return e, nil
}

// Status asks the engine for the state of the cluster, within CallLimit. The error is a *ConnectError.
func Status(ctx context.Context, env platform.Env) (cluster.Status, error) {
	s, err := engine.Ask(ctx, CallLimit, func(ctx context.Context) (cluster.Engine, error) {
		return StackOf(env).Inspect(ctx, CallLimit)
	})
	if err != nil {
		return s, CannotConnect(env, err)
	}
	return s, nil
}

// corosyncName returns the name that a running corosync has for this node, or "".
func corosyncName(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, resolverLimit)
	defer cancel()
	e, err := engine.OpenCorosync(ctx, corosync.Config{})
	if err != nil {
		return ""
	}
	defer e.Close()
	return e.Local().Name
}
