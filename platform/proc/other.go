//go:build !linux

// This file has stubs for the parts of this package that need Linux, so that it also builds for AIX and other systems.

package proc

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"

	"github.com/haobox/haobox/platform"
)

// cgroup exists on Linux only.
type cgroup struct{}

func newCgroup(string, bool) *cgroup { return nil }

func (*cgroup) join(*syscall.SysProcAttr) {}

func (*cgroup) kill() error { return nil }

func (*cgroup) release(bool) {}

// ErrLocked means that another process holds the lock. Only Hold on Linux returns it.
var ErrLocked = errors.New("another process holds the lock")

// Hold does nothing: AIX has no flock(2), and cluster.conf is edited there only for
// tests.
func Hold(string) (release func(), err error) { return func() {}, nil }

// HideInput cannot turn off a terminal's echo here, so ok is always false.
func HideInput(*os.File) (restore func(), ok bool) { return nil, false }

// launch is a start through a launcher process. Only daemons use that, and they run on Linux only.
type launch struct{}

func startCommand(c *exec.Cmd, _ bool) (*launch, error) { return nil, c.Start() }

// residentChild is a program of a resident launcher.
type residentChild struct{ ownChild }

func startInWave(context.Context, *exec.Cmd, platform.Cmd) *residentChild { return nil }

func (*residentChild) watch(context.Context, func() error) {}

func (*launch) failure() error { return nil }

func (*launch) finish() error { return nil }

func private(*syscall.SysProcAttr) error { return errors.New("this system has no private namespaces") }

// KillTree kills a process group. Differs from Linux: a descendant in a group
// of its own stays.
func KillTree(leader int) error { return syscall.Kill(-leader, syscall.SIGKILL) }

// KillMarked does nothing. Differs from Linux: nothing tells what environment a
// process was started with.
func KillMarked(string) {}

// As always fails. Calling a function with another user's rights needs credentials for each thread, as Linux has.
func As(platform.Rights, func() error) error { return errors.ErrUnsupported }
