package proc

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// asDaemon uses the launcher until the end of the test, which must not be parallel.
func asDaemon(t *testing.T, how Launching) {
	t.Helper()
	UseLauncher(how)
	t.Cleanup(func() { launching.Store(nil) })
}

func writeProgram(t *testing.T, text string, mode os.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		t.Fatal(err)
	}
	return path
}

// outcome runs a program, and returns all that its caller can see.
func outcome(t *testing.T, cmd platform.Cmd) string {
	t.Helper()
	var out bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader("input"), &out, &out
	res, err := Runner{}.Run(t.Context(), cmd)
	return fmt.Sprintf("exit %d, signal %d, error %v, output %q", res.ExitCode, res.Signal, err, &out)
}

// comparedPrograms show the surroundings that a program meets, and the errors that its caller gets.
func comparedPrograms(t *testing.T) map[string]platform.Cmd {
	script := func(text string, args ...string) platform.Cmd {
		return platform.Cmd{Path: "sh", Args: append([]string{"name", "-c", text}, args...)}
	}
	return map[string]platform.Cmd{
		"empty words":     script(`printf "[%s]" "$@"; echo error >&2; exit 7`, "", "a b", ""),
		"arguments":       script(`tr '\0' , </proc/$$/cmdline; exit 7`, "", "a b", strings.Repeat("x", 70000), ""),
		"environment":     {Path: "env", Env: []string{"B=1", "A="}},
		"no environment":  {Path: "env", Env: []string{}},
		"own environment": {Path: "env", Dir: "/usr"},
		"directory":       {Path: "bin/env", Args: []string{"env", "pwd"}, Dir: "/usr"},
		"input":           {Path: "cat"},
		"descriptors":     {Path: "ls", Args: []string{"ls", "/proc/self/fd"}},
		"signals":         {Path: "grep", Args: []string{"grep", "-E", "^Sig(Blk|Ign)", "/proc/self/status"}},
		"limits":          script("ulimit -n; umask; kill $$"),
		"no first line":   {Path: writeProgram(t, "echo $0 $1", 0o755), Args: []string{"name", "word"}},
		"empty file":      {Path: writeProgram(t, "\n", 0o755)},
		"not executable":  {Path: writeProgram(t, "echo", 0o644)},
		"no interpreter":  {Path: writeProgram(t, "#!/missing\n", 0o755)},
		"no program":      {Path: "/missing"},
		"no path":         {},
		"not in PATH":     {Path: "missing-program"},
		"no directory":    {Path: "/bin/sh", Dir: "/missing"},
	}
}

// TestLauncher_MakesNoDifference: a program meets the same surroundings, and its caller the same errors.
func TestLauncher_MakesNoDifference(t *testing.T) {
	for name, cmd := range comparedPrograms(t) {
		t.Run(name, func(t *testing.T) {
			direct := outcome(t, cmd)
			asDaemon(t, Launching{})
			if diff := cmp.Diff(direct, outcome(t, cmd)); diff != "" {
				t.Errorf("-direct +launched:\n%s", diff)
			}
		})
	}
}

// startHanging starts a script that the kernel cannot load before release is called, like one on a dead NFS mount.
// This process has a lease on the file, which the kernel takes away only after 45 s (fcntl(2)).
func startHanging(t *testing.T, text string) (p platform.Process, release func()) {
	t.Helper()
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	path := writeProgram(t, text, 0o755)
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		t.Fatal(err)
	}
	p, err = Runner{}.Start(t.Context(), platform.Cmd{Path: path, Unprotected: true})
	if err != nil {
		t.Fatal(err)
	}
	for lease := unix.F_WRLCK; lease == unix.F_WRLCK; time.Sleep(time.Millisecond) {
		lease, _ = unix.FcntlInt(f.Fd(), unix.F_GETLEASE, 0) // It changes when somebody waits for the file.
	}
	runtime.GC() // It stops the world.
	own, _ := os.Readlink("/proc/self/exe")
	if runs, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", p.PID())); runs != own {
		t.Fatalf("this process stood still until the kernel had loaded the program %q", runs)
	}
	return p, func() { f.Close() }
}

// TestLauncher_LoadingHangs: the daemon goes on, and later learns what became of the program.
func TestLauncher_LoadingHangs(t *testing.T) {
	t.Run("own", func(t *testing.T) { testLoadingHangs(t, func(t *testing.T) { asDaemon(t, Launching{}) }) })
	t.Run("resident", func(t *testing.T) { testLoadingHangs(t, inWave) })
}

func testLoadingHangs(t *testing.T, prepare func(*testing.T)) {
	t.Run("killed", func(t *testing.T) {
		prepare(t)
		p, _ := startHanging(t, "#!/bin/sh\n")
		if err := p.Signal(os.Kill); err != nil {
			t.Fatal(err)
		}
		if res, err := p.Wait(); err != nil || res.Signal != int(syscall.SIGKILL) {
			t.Errorf("got %+v, %v, want SIGKILL", res, err)
		}
	})
	t.Run("fails late", func(t *testing.T) {
		prepare(t)
		p, release := startHanging(t, "#!/missing\n")
		release()
		if res, err := p.Wait(); !errors.Is(err, syscall.ENOENT) {
			t.Errorf("got %+v, %v, want ENOENT", res, err)
		}
	})
}

// TestLauncher_Dies: a launcher whose run time cannot start says nothing about the program. Here a bad setting ends
// it, as a lack of threads would.
func TestLauncher_Dies(t *testing.T) {
	asDaemon(t, Launching{})
	res, err := Runner{}.Run(t.Context(), platform.Cmd{Path: "true", Env: []string{"GOMEMLIMIT=bad"}})
	if !platform.Unknown(err) {
		t.Errorf("got %+v, %v, want an unknown outcome", res, err)
	}
}
