package demo

import (
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/platform"
)

// A demo passes over a TMPDIR that would break its scripts, and tries the next place.
func TestMakeDirIn_SpecialCharacters(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"'", `"`, "$"} {
		parent := t.TempDir() + "/" + name
		if err := os.Mkdir(parent, 0o700); err != nil {
			t.Fatal(err)
		}
		if dir, err := makeDirIn(parent, 0); err == nil || !strings.Contains(err.Error(), "special to the shell") {
			t.Errorf("in %s: got %q and %v, want a refusal", parent, dir, err)
		}
	}
}

// In "haobox demo | head", a command of the demo fails because it cannot write. That is not a fault of the command.
func TestVerdict_ClosedOutput(t *testing.T) {
	t.Parallel()
	syscall.ForkLock.RLock() // A child of another test would keep the pipe open until its exec.
	defer syscall.ForkLock.RUnlock()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	demo := tool{env: platform.Env{Stdout: w, Stderr: new(strings.Builder)}}
	end := stageEnd{Result: platform.Result{ExitCode: 1}, stderr: "the last command has failed"}
	if err := demo.verdict(t.Context(), stageOrder{}, end); err == nil || err.Error() != end.stderr {
		t.Errorf("while the pipe is open: got %v, want the error of the stage", err)
	}
	r.Close()
	if err := demo.verdict(t.Context(), stageOrder{}, end); !errors.Is(err, errOutputClosed) {
		t.Errorf("after it was closed: got %v, want %v", err, errOutputClosed)
	}
}
