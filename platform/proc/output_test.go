package proc_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// TestRun_Later: what a program leaves running can write more than a pipe holds, to
// both outputs, wherever that goes.
func TestRun_Later(t *testing.T) {
	t.Parallel()
	const script = `(until [ -e go ]; do sleep 0.02; done; set -e; echo late; echo late >&2
dd if=/dev/zero bs=1024 count=200; : >alive) &
echo early`
	for _, tc := range []struct {
		name  string
		flags int
		apart bool
		size  int
	}{
		{"into the file", os.O_WRONLY | os.O_APPEND, false, 200 << 10},
		{"from two pipes", os.O_WRONLY | os.O_APPEND, true, 200 << 10},
		{"with a file that takes nothing, as on a full disk", os.O_RDONLY, false, 0},
		{"without a file", -1, false, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			log := filepath.Join(dir, "log")
			var out, other platformtest.Buffer
			cmd := platform.Cmd{
				Path: "/bin/sh", Args: []string{"sh", "-c", script}, Dir: dir, Stdout: &out, Stderr: &out,
			}
			if tc.apart {
				cmd.Stderr = &other
			}
			cmd.LateOutput = func() platform.File {
				if tc.flags < 0 {
					return nil
				}
				f, err := os.OpenFile(log, tc.flags|os.O_CREATE, 0o600)
				if err != nil {
					t.Error(err)
				}
				return f
			}
			if res, err := (proc.Runner{}).Run(t.Context(),
				cmd); err != nil || !res.OK() || out.String() != "early\n" {
				t.Errorf("%+v, %v, output %q", res, err, out.String())
			}
			if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
			platformtest.Eventually(t, "the process outlives its output", func() error {
				if text, _ := os.ReadFile(log); len(text) < tc.size {
					return fmt.Errorf("the file has %d bytes", len(text))
				}
				_, err := os.Stat(filepath.Join(dir, "alive"))
				return err
			})
		})
	}
}

func TestRun_WithoutFirstLine(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, text, want string
		err              error
	}{
		{"a script goes to the shell", `echo "$# $2"`, "2 b c\n", nil},
		{"an empty file is not a success", "\n", "", syscall.ENOEXEC},
		{"nor is one that a crash has filled with zeros", "\x00\x00\x00\x00", "", syscall.ENOEXEC},
	} {
		file := filepath.Join(t.TempDir(), "x")
		if err := platformtest.WriteFile(file, tc.text, 0o755); err != nil {
			t.Fatal(err)
		}
		var out platformtest.Buffer
		_, err := proc.Runner{}.Run(t.Context(),
			platform.Cmd{Path: file, Args: []string{"x", "a", "b c"}, Stdout: &out})
		if !errors.Is(err, tc.err) || out.String() != tc.want {
			t.Errorf("%s: %q, %v; want %q, %v", tc.name, out.String(), err, tc.want, tc.err)
		}
	}
}

// writerFunc is a writer that cannot be compared with another.
type writerFunc func(b []byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

// TestRun_SlowReader: all that a program wrote before its end arrives, however long this process
// was kept from reading. Half a list with status 0 would pass for the whole.
func TestRun_SlowReader(t *testing.T) {
	t.Parallel()
	const size = 40000 // more than one read takes, and less than a pipe holds
	for name, later := range map[string]func() platform.File{
		"plain": nil, "with late output": func() platform.File { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := 0
			slow := writerFunc(func(b []byte) (int, error) {
				if got == 0 {
					time.Sleep(1500 * time.Millisecond) // longer than Wait waits for more output
				}
				got += len(b)
				return len(b), nil
			})
			res, err := proc.Runner{}.Run(t.Context(), platform.Cmd{
				Path: "/bin/sh", Args: []string{"sh", "-c", fmt.Sprintf("printf %%%ds end", size)},
				Stdout: slow, Stderr: slow, LateOutput: later,
			})
			if err != nil || !res.OK() || got != size {
				t.Errorf("%d of %d bytes: %+v, %v", got, size, res, err)
			}
		})
	}
}

// TestRun_WriterFails: output that could not be kept is an error, and does not block the program.
func TestRun_WriterFails(t *testing.T) {
	t.Parallel()
	full := writerFunc(func([]byte) (int, error) { return 0, syscall.ENOSPC })
	run := func(script string) (platform.Result, error) {
		return proc.Runner{}.Run(t.Context(),
			platform.Cmd{Path: "/bin/sh", Args: []string{"sh", "-c", script}, Stdout: full})
	}
	if _, err := run("echo one line"); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("a short output: %v", err)
	}
	if res, err := run("while echo more; do :; done; exit 1"); err != nil || res.OK() {
		t.Errorf("an endless output: %+v, %v", res, err)
	}
}
