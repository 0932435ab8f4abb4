package agentstest

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// Main is the body of a TestMain. Some agents start this program again under their own name; self lists those that
// the tests use, and the test binary then acts as that agent.
func Main(m *testing.M, self ...func(agents.Machine) *agents.Agent) {
	me := agents.Machine{Kill: proc.Kill, TryLock: proc.Hold, PID: os.Getpid(), Parent: os.Getppid(),
		Reboot: func() error {
			return os.ErrPermission
		}}
	for _, newAgent := range self {
		if a := newAgent(me); filepath.Base(os.Args[0]) == a.Program() {
			os.Exit(a.Main(context.Background(), host.Env(), os.Args))
		}
	}
	privateMounts()
	platformtest.Contain()
	os.Exit(m.Run())
}

// mountsVariable is set in the process that has a mount namespace of its own.
const mountsVariable = "HAOBOX_PRIVATE_MOUNTS"

// privateMounts starts this process again in a mount namespace of its own:
// what the tests mount is then not kept busy by namespaces that others make
// meanwhile. Where that does not work the tests run as they are.
func privateMounts() {
	unshare, err := exec.LookPath("unshare")
	if err != nil || os.Geteuid() != 0 {
		return
	}
	if os.Getenv(mountsVariable) != "" { // This is the process that was started again.
		return
	}
	exe, err := os.Executable()
	// In a container even root may not be allowed to.
	if err != nil || exec.Command(unshare, "--mount", "true").Run() != nil {
		return
	}
	args := append([]string{"unshare", "--mount", "--", exe}, os.Args[1:]...)
	_ = syscall.Exec(unshare, args, append(os.Environ(), mountsVariable+"=1"))
}
