//go:build linux && system

package phasim_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// TestPPC64LE runs the scripts built for linux/ppc64le under the emulator:
// the KSYS nodes' processors.
func TestPPC64LE(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "an emulator in an emulator")
	qemu, err := exec.LookPath("qemu-ppc64le-static")
	if err != nil {
		t.Fatalf("%v: install qemu-user-static (tools/packages)", err)
	}
	bin := cmdtest.BuildFor(t, "ppc64le")
	root, path := t.TempDir(), t.TempDir()
	lssrc := "#!/bin/sh\ncase \"$*\" in\n\"-s IBM.VMR\") echo ' IBM.VMR          rsct_rm          13238600     " +
		"active';;\n*) echo '   GroupLeader: ksys7001, 0x1, 1';;\nesac\n"
	if err := os.WriteFile(filepath.Join(path, "lssrc"), []byte(lssrc), 0o755); err != nil {
		t.Fatal(err)
	}
	conf := filepath.Join(root, ksys.ConfigFile)
	if err := errors.Join(os.MkdirAll(filepath.Dir(conf), 0o755),
		os.WriteFile(conf, []byte("node = ksys7001\npath = "+path+"\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	run := func(args ...string) (string, int) {
		ctx, cancel := context.WithTimeout(t.Context(), platformtest.Patience)
		defer cancel()
		cmd := exec.CommandContext(ctx, qemu, append([]string{bin}, args...)...)
		// With the slice allocator of GLib before 2.76, a child of the emulator can hang (QEMU issue 285).
		// It has hung all the same, so the program also does without parallel threads and their signals.
		cmd.Env = []string{
			"HAOBOX_ROOT=" + root, "G_SLICE=always-malloc", "GOMAXPROCS=1", "GODEBUG=asyncpreemptoff=1",
		}
		cmd.WaitDelay = platformtest.Patience // such a child keeps the output open
		out, err := cmd.CombinedOutput()
		if ctx.Err() != nil {
			platformtest.TimedOut(t, "%v under the emulator:\n%s", args, out)
		}
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			return string(out), exit.ExitCode()
		}
		if err != nil {
			t.Fatalf("%v: %v", args, err)
		}
		return string(out), 0
	}
	for _, step := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{"startupmonksys"}, 1, "REQUEST flag=created"},
		{[]string{"startupmonksys"}, 0, "OK flag=requested"},
		{[]string{"longrunmonksys"}, 0, "OK node=ksys7001 leader=ksys7001 vmr=active"},
		{[]string{"startupmonksys"}, 1, "REQUEST flag=created"},
		{[]string{"startksys", "--explain"}, 0, `"local": true`},
		{[]string{"phaksyssetup", "--type", "ha", "--nodes", "a,b", "--disk", "hdisk1", "--yes", "--dry-run"}, 0,
			"+ clmgr add cluster a_cluster"},
	} {
		if out, code := run(step.args...); code != step.code || !strings.Contains(out, step.want) {
			t.Errorf("%v: exit status %d, want %d, and %q in\n%s", step.args, code, step.code, step.want, out)
		}
	}
}
