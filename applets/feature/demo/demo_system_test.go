//go:build linux && system

package demo_test

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// TestDemo_Ended interrupts and kills the demo while its nodes and its web server are running.
func TestDemo_Ended(t *testing.T) {
	t.Parallel()
	testskip.IfShort(t, "nodes with their daemons, a z/VM and a web server")
	binary := cmdtest.Build(t)
	for _, by := range []os.Signal{os.Interrupt, os.Kill} {
		t.Run(by.String(), func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), demoPatience)
			defer cancel()
			own, room := ownFile(t, binary), shortFolder(t)
			s := start(ctx, t, own, room)
			s.until(ctx, t, "web is running on n1")
			// The command, its guard, the stage, z/VM, and the four processes of a node, at least.
			if running := left(t, own, room); len(running) < 8 {
				t.Errorf("the test finds only %q", running)
			}
			if err := s.cmd.Process.Signal(by); err != nil {
				t.Fatal(err)
			}
			err := s.cmd.Wait()
			if by == os.Kill { // Its guard is nobody's child that one could wait for.
				platformtest.Within(demoPatience, func() bool { return len(left(t, own, room)) == 0 })
			} else if s.cmd.ProcessState.ExitCode() != 1 || s.errs.String() != "haobox demo: interrupted\n" {
				t.Errorf("%v: %s", err, s.errs.String())
			}
			nothingLeft(t, own, room)
		})
	}
}

// TestDemoPostgres runs the story of a replicated database, with the PostgreSQL that is installed.
func TestDemoPostgres(t *testing.T) {
	t.Parallel()
	const nobody = 65534
	room := platformtest.ShortDir(t)
	binary := room + "/haobox"
	if out, err := exec.Command("install", cmdtest.Build(t), binary).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	if err := os.Chown(room, nobody, nobody); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), demoPatience)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary, "demo", "postgres")
	cmd.Dir, cmd.Env = room, append(os.Environ(), "TMPDIR="+room, "SMAPID_INSTANT=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	out, err := cmd.CombinedOutput()
	if err != nil || len(regexp.MustCompile(`\b0 of [1-9][0-9]* `).FindAll(out, -1)) != 4 ||
		!strings.Contains(string(out), "has kept WAL") {
		t.Errorf("got %v, want four acts without a lost row, and a rewind:\n%s", err, out)
	}
	if shared, _ := exec.Command("ipcs", "-m").Output(); strings.Contains(string(shared), "nobody") {
		t.Errorf("shared memory is left:\n%s", shared)
	}
	if files, _ := os.ReadDir(room); len(files) != 1 {
		t.Errorf("left: %v", files)
	}
}
