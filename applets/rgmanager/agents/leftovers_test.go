package agents_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestEndLeftovers ends what is in the resource's control group, also what is started
// meanwhile, and nobody whom a user has made look like that.
func TestEndLeftovers(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	const mine = "0::/system.slice/x.service/haobox:script:a%2Fb"
	for pid, group := range map[int]string{
		70: mine, 71: mine + "/inner", 72: "0::/haobox:script:a", 73: "0::/",
		75: mine + "@1234abcd", // of another node on the same machine
		74: "0::/user.slice/user-1000.slice/user@1000.service/haobox:script:a%2Fb",
	} {
		m.AddProcess(pid, "/bin/x", "S", pid)
		m.File(agents.ProcFile(pid, "cgroup"), group+"\n")
		m.File(agents.ProcFile(pid, "environ"), "OCF_RESOURCE_INSTANCE=script:a/b\x00")
	}
	// A container's are another machine's.
	m.AddProcess(76, "/bin/x", "S", 76)
	m.File(agents.ProcFile(76, "cgroup"), mine+"\n")
	for pid, ns := range map[string]string{"self": "pid:[1]", "70": "pid:[1]", "76": "pid:[2]"} {
		dir := filepath.Join(m.Env.Root, "proc", pid, "ns")
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.Symlink(ns, filepath.Join(dir, "pid"))); err != nil {
			t.Fatal(err)
		}
	}
	next := 80
	c := &agents.Call{Env: m.Env.Env, Type: "script", Name: "a/b"}
	kill := func(pid, _ int) error {
		m.EndProcess(pid)
		if next < 83 { // it has a successor
			m.AddProcess(next, "/bin/x", "S", next)
			m.File(agents.ProcFile(next, "cgroup"), mine+"\n")
			next++
		}
		return nil
	}
	if !c.EndLeftovers(t.Context(), kill, 0) {
		t.Errorf("something is left:\n%s", m.Env.Stdout)
	}
	for pid, want := range map[int]bool{
		70: false, 71: false, 72: true, 73: true, 74: true, 75: true, 76: true, 82: false,
	} {
		if got := agents.Alive(c, pid); got != want {
			t.Errorf("process %d is alive: %v", pid, got)
		}
	}
}

// A killed process gets as long as a disk may pause, and longer while it is working.
func TestTerminate_SlowExit(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name       string
		tolerance  time.Duration
		busy, gone bool
	}{
		{"it hangs", 10 * time.Second, false, false},
		{"its disk pauses", 75 * time.Second, false, true},
		{"it frees its memory", 0, true, true},
	} {
		m := agentstest.NewFakeMachine(t)
		c := &agents.Call{Env: m.Env.Env, Type: "script", Name: "a", Tolerance: tc.tolerance}
		began := c.Env.Clock.Now()
		list := func() []int {
			age, ticks := c.Env.Clock.Now().Sub(began), time.Duration(0)
			if tc.busy {
				ticks = age / (10 * time.Millisecond)
			}
			if age > time.Minute {
				return nil
			}
			m.File("/proc/7/stat", fmt.Sprintf("7 (x) D 1 1 1 0 -1 0 0 0 0 0 0 %d 0 0 20 0", ticks))
			return []int{7}
		}
		if gone := c.Terminate(t.Context(), func(int, int) error { return nil }, list); gone != tc.gone {
			t.Errorf("%s: gone is %t", tc.name, gone)
		}
	}
}

func TestSuspension(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		// first is process 7. second is process 8, whose parent is given.
		name, first, second string
		parent              int
		events, want        string
	}{
		{"running", "S", "S", 7, "frozen 0", ""},
		{"the main process", "T", "S", 7, "frozen 0", "process 7 is stopped by a signal"},
		{"a debugger", "t", "S", 7, "frozen 0", ""},
		{"a job of a user", "S", "T", 7, "frozen 0", ""},
		{"an orphan", "S", "T", 1, "frozen 0", ""},
		{"frozen", "S", "S", 7, "frozen 1", "the control group of process 7 is frozen"},
	} {
		m := agentstest.NewFakeMachine(t)
		m.SetState(7, tc.first, 1)
		m.SetState(8, tc.second, tc.parent)
		m.File("/proc/7/cgroup", "0::/g\n")
		m.File("/sys/fs/cgroup/g/cgroup.events", "populated 1\n"+tc.events+"\n")
		if got := (&agents.Call{Env: m.Env.Env}).SuspensionReason([]int{7, 8}); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

// Where nodes share a machine, a server must start in the group in which its node looks for it.
func TestBackground_GroupOfTheNode(t *testing.T) {
	t.Parallel()
	m := agentstest.NewFakeMachine(t)
	m.Env.Vars[agents.RootVariable] = "/nodes/1"
	group := make(chan string, 1)
	m.Env.Runner.Programs = map[string]platformtest.Program{"mysqld": {Do: func(
		_ context.Context, cmd platform.Cmd,
	) (platform.Result, error) {
		group <- cmd.Group
		return platform.Result{}, nil
	}}}
	c := &agents.Call{Env: m.Env.Env, Type: "mysql", Name: "db"}
	if _, _, _, err := agents.StartInBackground(t.Context(), c,
		platform.Cmd{Path: "/usr/sbin/mysqld", Args: []string{"mysqld"}}); err != nil {
		t.Fatal(err)
	}
	if got, want := <-group, platform.GroupName("mysql:db", "/nodes/1"); got != want {
		t.Errorf("group %q, want %q", got, want)
	}
}
