package agentstest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// Main is the body of a TestMain. Some agents start this program again under their own name, and the test binary must
// then act as that agent. constructors has one function for each such agent that the tests use.
func Main(m *testing.M, constructors ...func(agents.Machine) *agents.Agent) {
	machine := agents.Machine{
		Kill: proc.Kill, TryLock: proc.Hold, PID: os.Getpid(), Parent: os.Getppid(),
		Reboot: func() error { return os.ErrPermission }, // A test must never reboot the computer.
	}
	for _, newAgent := range constructors {
		if a := newAgent(machine); filepath.Base(os.Args[0]) == a.Program() {
			os.Exit(a.Main(context.Background(), host.Env(), os.Args))
		}
	}
	privateMounts()
	platformtest.Contain()
	os.Exit(m.Run())
}

// mountsVariable is set in the process that has a mount namespace of its own.
const mountsVariable = "HAOBOX_PRIVATE_MOUNTS"

// privateMounts starts this process again in a mount namespace of its own. Otherwise a namespace that another process
// creates meanwhile would inherit the tests' mounts, and keep them busy. It returns only if that is done already or is
// not possible; the tests then run in the present namespace.
func privateMounts() {
	unshare, err := exec.LookPath("unshare")
	if err != nil || os.Geteuid() != 0 {
		return
	}
	if os.Getenv(mountsVariable) != "" { // This is the process that was started again.
		return
	}
	exe, err := os.Executable()
	// In a container even root may not be allowed to create a namespace, so try it first.
	if err != nil || exec.Command(unshare, "--mount", "true").Run() != nil {
		return
	}
	args := append([]string{"unshare", "--mount", "--", exe}, os.Args[1:]...)
	_ = syscall.Exec(unshare, args, append(os.Environ(), mountsVariable+"=1"))
}
