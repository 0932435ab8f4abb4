package platformtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"

	"github.com/haobox/haobox/platform"
)

// sweeper is a shell script that waits for the end of its standard input. Then it kills what is in the control group
// $0, and removes that with all groups below it. It retries, because a group is busy until its processes have ended.
const sweeper = `cat; echo 1 >"$0/cgroup.kill"
for try in 1 2 3 4 5 6 7 8 9 10; do find "$0" -depth -type d -exec rmdir {} + && break; sleep 0.2; done`

// sweeperStdin is the sweeper's standard input. It closes when this process ends, however it ends.
//
//nolint:unused // It keeps the garbage collector from closing the file.
var sweeperStdin *os.File

// Contain moves this process into a control group of its own, which disappears with all that is in it when the
// process ends. Tests that kill our daemons call it, because those would leave their groups on the machine. It ignores
// all errors: if this user cannot make control groups of version 2, the daemons make none either.
var Contain = sync.OnceFunc(func() {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil || platform.Cgroup(string(own)) == "" {
		return
	}
	// Version 2 is mounted at the first path, or at the second on a system that also has version 1.
	for _, tree := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		parent := filepath.Join(tree, platform.Cgroup(string(own)))
		if _, err := os.Stat(filepath.Join(parent, "cgroup.controllers")); err != nil {
			continue
		}
		if group, err := os.MkdirTemp(parent, "haobox-test."); err == nil {
			if err := moveInto(group); err != nil {
				_ = os.Remove(group)
			}
		}
		return
	}
})

// moveInto starts the sweeper outside of the group, and then enters it.
func moveInto(group string) error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer r.Close()
	sweeperStdin = w
	// The sweeper must survive the signal that ends the tests. It outlives this process, so nobody waits for it.
	cmd := exec.Command("sh", "-c", "trap '' INT TERM HUP; "+sweeper, group)
	cmd.Stdin = r
	if err := cmd.Start(); err != nil {
		return err
	}
	if err := os.Chmod(group, 0o755); err != nil { // MkdirTemp has made it unreadable for other users.
		return err
	}
	return os.WriteFile(filepath.Join(group, "cgroup.procs"), fmt.Append(nil, os.Getpid()), 0)
}
