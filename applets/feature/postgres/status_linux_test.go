package postgres

import (
	"os"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
)

// TestStatus_ServerHasEnded: the failure names the server's log, whether or not its children have ended too.
func TestStatus_ServerHasEnded(t *testing.T) {
	t.Parallel()
	const child = 101
	leaveChild := func(f *fakeNode) {
		f.put(agents.ProcFile(child, "stat"), "101 (postgres) S 1 101 101 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4712 0\n")
		_ = os.Symlink("/bin/postgres", f.env.Root+agents.ProcFile(child, "exe"))
		_ = os.Symlink("../.."+fakeData, f.env.Root+agents.ProcFile(child, "cwd"))
	}
	play(t, "status", func(f *fakeNode) { f.start(); f.exit() }, nil, []story{
		{"nothing is left", nothing, "failed", "the server in " + fakeData + " has ended: see "},
		{"a child is left", leaveChild, "failed", "that the cluster manages; that server has ended: see "},
	})
}
