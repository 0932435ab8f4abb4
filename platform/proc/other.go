//go:build !linux

// This file stands in for what only Linux has.

package proc

import (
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

// ErrLocked is for Linux.
var ErrLocked = errors.New("another process holds the lock")

// Hold does nothing: AIX has no flock(2), and cluster.conf is edited there only for
// tests.
func Hold(string) (release func(), err error) { return func() {}, nil }

// HideInput is for Linux.
func HideInput(*os.File) (restore func(), ok bool) { return nil, false }

// launch is for daemons, which run on Linux only.
type launch struct{}

func startCommand(c *exec.Cmd, _ bool) (*launch, error) { return nil, c.Start() }

func (*launch) failure() error { return nil }

func (*launch) finish() error { return nil }

func private(*syscall.SysProcAttr) error { return errors.New("this system has no private namespaces") }

// KillTree kills a process group. Differs from Linux: a descendant in a group
// of its own stays.
func KillTree(leader int) error { return syscall.Kill(-leader, syscall.SIGKILL) }

// KillMarked does nothing. Differs from Linux: nothing tells what environment a
// process was started with.
func KillMarked(string) {}

// As calls f with the rights of a user. Only Linux keeps rights for each thread.
func As(platform.Rights, func() error) error { return errors.ErrUnsupported }
