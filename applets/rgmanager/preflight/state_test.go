package preflight

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestStateCheck runs the real shell and dd. A pipe in the place of the file stands for a disk that hangs.
func TestStateCheck(t *testing.T) {
	t.Parallel()
	env := host.Env()
	env.FS = host.NewFS(t.TempDir())
	file := env.FS.Path(corosyncFolder + "/.write-test")
	var c StateCheck
	await := func(what, want string) {
		t.Helper()
		platformtest.Eventually(t, "the result", func() error {
			// The negative pause leaves no time for a write that hangs.
			found, unfinished := c.Check(t.Context(), env, -writeLimit)
			if want == "" && len(found) == 0 && !unfinished ||
				want != "" && len(found) == 1 && strings.HasSuffix(found[0].Text, want) {
				return nil
			}
			return errors.New(what + " is not noticed")
		})
	}
	await("a node without the folders", "")

	if err := os.MkdirAll(file, 0o755); err != nil {
		t.Fatal(err)
	}
	await("a write that fails", "/var/lib/corosync: Is a directory")

	if err := errors.Join(os.Remove(file), syscall.Mkfifo(file, 0o600)); err != nil {
		t.Fatal(err)
	}
	await("a write that hangs", "/var/lib/corosync: its disk does not answer")

	if _, err := os.ReadFile(file); err != nil {
		t.Fatal(err)
	}
	await("the repair", "")
	if _, err := os.Stat(file); err == nil {
		t.Error("the file is left")
	}
}

// TestStateCheck_Turns: folders on one file system take turns, but a fault in one of them is found, and stays found.
func TestStateCheck_Turns(t *testing.T) {
	t.Parallel()
	env := host.Env()
	env.FS = host.NewFS(t.TempDir())
	for _, folder := range diskFolders {
		if err := env.FS.MkdirAll(folder, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	var c StateCheck
	faulty := func() bool {
		for {
			found, unfinished := c.Check(t.Context(), env, time.Hour)
			if !unfinished {
				return found != nil
			}
		}
	}
	for _, folder := range diskFolders {
		if faulty() || len(c.dueFolders(env.FS)) != 1 {
			t.Fatalf("while all is well, the next writes go to %v", c.dueFolders(env.FS))
		}
		if err := env.FS.MkdirAll(folder+"/.write-test", 0o755); err != nil {
			t.Fatal(err)
		}
		faulty()
		if second, third := faulty(), faulty(); !second || !third {
			t.Errorf("the fault in %s is not reported by each check from the second on", folder)
		}
		if err := env.FS.Remove(folder + "/.write-test"); err != nil {
			t.Fatal(err)
		}
	}
	if shareFileSystem(host.NewFS("/"), []string{"/", "/proc"}) {
		t.Error("two file systems count as one")
	}
}
