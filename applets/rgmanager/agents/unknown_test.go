package agents

import (
	"context"
	"errors"
	"io/fs"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// emptyTable is a file system of a process without descriptors, a few times.
type emptyTable struct {
	platform.FS
	times *int
}

func (f emptyTable) ReadDir(name string) ([]fs.DirEntry, error) {
	*f.times--
	if *f.times >= 0 {
		return nil, &fs.PathError{Op: "open", Path: name, Err: syscall.EMFILE}
	}
	return f.FS.ReadDir(name)
}

// TestDo_Uncertain: what an agent concludes from a file that it could not read is not
// the truth about a resource.
func TestDo_Uncertain(t *testing.T) {
	t.Parallel()
	lost := errors.New("nothing is there")
	look := func(_ context.Context, c *Call) error {
		if c.Action == "monitor" {
			c.Warnf("%v", syscall.ENOMEM)
			return Quiet(NotRunning)
		}
		if len(Processes(c)) == 0 && c.Action == "status" {
			return Fail(NotRunning, "%w", lost)
		}
		return nil
	}
	for _, tc := range []struct {
		name, action string
		dialect      Dialect
		times, want  int
	}{
		{"a check", "status", InProcess, 1, Unknown},
		{"a check that can see", "status", InProcess, 0, NotRunning},
		{"a stop that saw nothing to stop", "stop", InProcess, 1, Unknown},
		{"a start that worked", "start", InProcess, 1, OK},
		{"a check for Pacemaker is repeated", "status", OCF, 3, NotRunning},
		{"what was only told counts, too", "monitor", InProcess, 0, Unknown},
		{"but not forever", "status", OCF, 1000, Generic},
	} {
		env := platformtest.NewEnv(t)
		if err := env.FS.MkdirAll("/proc", 0o755); err != nil {
			t.Fatal(err)
		}
		e := env.Env
		e.FS = emptyTable{env.FS, &tc.times}
		e.Clock = platformtest.NewClock()
		a := &Agent{Type: "script", Start: look, Stop: look, Status: look}
		if got := a.Do(t.Context(),
			&Call{Env: e, Dialect: tc.dialect, Type: "script", Name: "x", Action: tc.action}); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}

func TestIsShortage(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"/etc/init.d/x: 12: Cannot fork", "/bin/sh: fork: retry: Resource temporarily unavailable",
		"sh: can't fork: Resource temporarily unavailable",
		"x: cannot make pipe for command substitution: Too many open files", "x: 3: Pipe call failed",
		"x: 1: cannot open /dev/null: Too many open files",
		"ls: error while loading shared libraries: libc.so.6: cannot open shared object file: Error 24",
		"runtime: failed to create new OS thread (have 2 already; errno=11)", "RuntimeError: can't start new thread",
	} {
		if !IsShortage(line) {
			t.Errorf("%q counts as an answer of a resource", line)
		}
	}
	for _, line := range []string{
		"Resource temporarily unavailable", "accept: Too many open files",
		"cannot open /srv/db: No such file or directory", "not running (forked)",
	} {
		if IsShortage(line) {
			t.Errorf("%q counts as a shortage of the agent", line)
		}
	}
}

// TestOOMKillOccurred is alone with the number that it changes.
func TestOOMKillOccurred(t *testing.T) {
	env := platformtest.NewEnv(t)
	clock := platformtest.NewClock()
	e := platform.Env{FS: env.FS, Clock: clock}
	oomKills.total, oomKills.spent = 0, 0
	if OOMKillOccurred(e) {
		t.Error("without a number there is no reason for doubt")
	}
	if err := env.FS.MkdirAll("/proc", 0o755); err != nil {
		t.Fatal(err)
	}
	for i, tc := range []struct {
		kills string
		after time.Duration
		want  bool
	}{
		{"2", 0, true}, {"2", 0, true}, {"2", 0, false}, {"3", 0, true},
		// The kills of other processes do not excuse a check that is killed again and again.
		{"900", 0, true}, {"900", 2 * oomKillLife, false}, {"901", 0, true}, {"901", 0, false},
	} {
		clock.Advance(tc.after)
		if err := env.FS.WriteFile("/proc/vmstat", []byte("pgfault 1\noom_kill "+tc.kills+"\nswap_ra 0\n"),
			0o644); err != nil {
			t.Fatal(err)
		}
		if got := OOMKillOccurred(e); got != tc.want {
			t.Errorf("%d: %t", i, got)
		}
	}
}
