// Package cmdtest runs the applets in tests, as commands: a test binary
// answers to every applet's name, so that scripts in testdata/*.txtar call
// fence_zvm, clustat, ... as if they were installed (testscript of
// github.com/rogpeppe/go-internal). It knows no applet itself; the table is
// handed in by the test.
//
// For tests that need no process of their own, call the applet's Run with a
// platformtest.Env.
package cmdtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// Main is the body of a TestMain: called by the name of one of the commands,
// the process is that command and run gives its exit status (os.Args is the
// command line); otherwise it runs the tests. It does not return.
func Main(m *testing.M, names []string, run func() int) {
	commands := make(map[string]func(), len(names))
	for _, n := range names {
		commands[n] = func() { os.Exit(run()) }
	}
	testscript.Main(m, commands)
}

// Scripts runs every testscript of the folder dir (*.txtar) as a subtest, with
// the commands of Main in PATH and the repository's folder packaging as $PACKAGING. dir is the repository's top-level
// folder testdata, or one in it. update rewrites the expected files of "cmp" with what the commands have printed.
//
// Each script has cluster files of its own, so it neither sees nor changes those of the machine.
//
// Beside the standard conditions there are [guest], true in a virtual machine of
// tools/vm; [file:PATH], true if that exists; and [kernel:NAME], true if the kernel
// has the module NAME, loaded or built in. A script may skip only in the forms of package testskip:
//
//	[!kernel:vsock_loopback] skip 'kernel lacks vsock_loopback: no such module'
//
// Beside the standard commands there is "status N COMMAND [ARG]", which is
// exec for a command that must end with that exit status.
func Scripts(t *testing.T, dir string, update bool) {
	t.Helper()
	testscript.Run(t, scriptParams(t, dir, update))
}

// SymlinkScripts is Scripts with the binary of Build in place of the test program. Each name is a symlink to it,
// as in an installation.
func SymlinkScripts(t *testing.T, dir string, names []string) {
	t.Helper()
	binary, links := Build(t), t.TempDir()
	for _, name := range names {
		if err := os.Symlink(binary, filepath.Join(links, name)); err != nil {
			t.Fatal(err)
		}
	}
	p := scriptParams(t, dir, false)
	setup := p.Setup
	p.Setup = func(e *testscript.Env) error {
		e.Setenv("PATH", links+":"+e.Getenv("PATH"))
		return setup(e)
	}
	testscript.Run(t, p)
}

func scriptParams(t *testing.T, dir string, update bool) testscript.Params {
	t.Helper()
	platformtest.Contain() // Whatever the scripts leave running ends with this process.
	repoRoot, _, _ := strings.Cut(dir, "testdata")
	packaging, err := filepath.Abs(repoRoot + "packaging")
	if err != nil {
		t.Fatal(err)
	}
	return testscript.Params{
		Dir:                dir,
		WorkdirRoot:        platformtest.ShortDir(t), // The path of a unix socket must be short.
		UpdateScripts:      update,
		RequireUniqueNames: true,
		Condition:          condition,
		Cmds:               map[string]func(*testscript.TestScript, bool, []string){"status": status},
		Setup: func(e *testscript.Env) error {
			e.Setenv(host.ClusterVariable, e.WorkDir+".cluster")
			e.Setenv("PACKAGING", packaging)
			e.Setenv("LC_ALL", "C.UTF-8")
			e.Setenv("TZ", "UTC")
			e.Setenv("SMAPID_INSTANT", "1") // The simulated z/VM answers at once, unless a script sets a delay.
			return nil
		},
	}
}

// status is the script command of that name.
func status(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: status N COMMAND [ARG ...]")
	}
	want, err := strconv.Atoi(args[0])
	if err != nil {
		ts.Fatalf("status %s: not a number", args[0])
	}
	got := 0
	var exit *exec.ExitError
	switch err := ts.Exec(args[1], args[2:]...); {
	case errors.As(err, &exit):
		got = exit.ExitCode()
	case err != nil:
		ts.Fatalf("%s: %v", args[1], err)
	}
	if got != want {
		ts.Fatalf("%s ended with exit status %d, want %d", args[1], got, want)
	}
}

// condition is the truth of the conditions that Scripts adds.
func condition(cond string) (bool, error) {
	if cond == "guest" {
		return testskip.Guest(), nil
	}
	if name, ok := strings.CutPrefix(cond, "file:"); ok {
		_, err := os.Stat(name)
		return err == nil, nil
	}
	if name, ok := strings.CutPrefix(cond, "kernel:"); ok && name != "" {
		_, err := os.Stat(filepath.Join("/sys/module", name))
		return err == nil, nil
	}
	return false, fmt.Errorf("unknown condition %q; there are guest, file:PATH and kernel:NAME", cond)
}
