//go:build linux && system

package proc

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/testskip"
)

// TestReserve: a program starts although this process has no descriptor left. It
// changes the process's limit, so it is not parallel.
func TestReserve(t *testing.T) {
	var was unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
		t.Fatal(err)
	}
	low := was
	low.Cur = 200
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &low); err != nil {
		t.Fatal(err)
	}
	var files []*os.File
	defer func() {
		for _, f := range files {
			f.Close()
		}
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
			t.Error(err)
		}
	}()
	take := func() {
		for {
			f, err := os.Open(os.DevNull)
			if err != nil {
				return
			}
			files = append(files, f)
		}
	}
	run := func() error {
		var out bytes.Buffer
		res, err := Runner{}.Run(t.Context(),
			platform.Cmd{Path: "/bin/sh", Args: []string{"sh", "-c", "echo here"}, Stdout: &out, Contained: true})
		if err == nil && (!res.OK() || out.String() != "here\n") {
			t.Errorf("%+v, %q", res, out.String())
		}
		return err
	}
	take()
	if err := run(); !errors.Is(err, syscall.EMFILE) || !platform.Unknown(err) {
		t.Errorf("without a reserve: %v", err)
	}
	for _, f := range files {
		f.Close()
	}
	files = nil
	Reserve()
	take()
	for range 3 {
		if err := run(); err != nil {
			t.Errorf("with a reserve: %v", err)
		}
	}
}

// setScore gives this process an adjustment until the end of the test.
func setScore(t *testing.T, score string) {
	t.Helper()
	before := readScore(scoreFile)
	t.Cleanup(func() { _ = writeExisting(scoreFile, before) })
	if err := writeExisting(scoreFile, score); err != nil {
		testskip.Kernel(t, "oom_score_adj", "change the score of this process: "+err.Error())
	}
}

// scoreOfProgram returns the adjustment that a program has once Start has returned.
func scoreOfProgram(t *testing.T, cmd platform.Cmd) string {
	t.Helper()
	cmd.Path, cmd.Args = "/bin/sleep", []string{"sleep", "600"}
	p, err := Runner{}.Start(t.Context(), cmd)
	if err != nil {
		t.Fatal(err)
	}
	score := readScore(fmt.Sprintf("/proc/%d/oom_score_adj", p.PID()))
	_ = p.Signal(os.Kill)
	_, _ = p.Wait()
	return score
}

// TestProtection: what is started for a resource does not keep what the kernel
// was told of this process for a lack of memory, and this process does.
func TestProtection(t *testing.T) {
	for _, own := range []string{"7", "-7"} {
		setScore(t, own)
		for _, tc := range []struct {
			name string
			cmd  platform.Cmd
			want string
		}{
			{"a fence agent", platform.Cmd{Contained: true}, own},
			{"a start", platform.Cmd{Group: "script:s"}, "0"},
			{"a check", platform.Cmd{Unprotected: true}, "0"},
		} {
			if got := scoreOfProgram(t, tc.cmd); got != tc.want {
				t.Errorf("%s has the score %q, want %q", tc.name, got, tc.want)
			}
		}
		if now := readScore(scoreFile); now != own {
			t.Errorf("this process has the score %q afterwards, want %s", now, own)
		}
	}
}

// TestProtection_EarlyChild: a child loses the score that it has inherited before its parent lost it. This one takes
// the score by itself, and ends when that is gone.
func TestProtection_EarlyChild(t *testing.T) {
	setScore(t, "7")
	const child = `echo 7 >/proc/$$/oom_score_adj; until grep -qx 0 /proc/$$/oom_score_adj; do sleep 0.1; done`
	result, err := Runner{}.Run(t.Context(), platform.Cmd{
		Path: "/bin/sh", Args: []string{"sh", "-c", `sh -c "$0"; exit`, child}, Unprotected: true, Limit: time.Minute,
	})
	if err != nil || !result.OK() {
		t.Errorf("the child has kept the score: %+v, %v", result, err)
	}
}
