package agentstest

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// FakeMachine is a root folder in which a server "runs" when its folder of /proc is
// there.
type FakeMachine struct {
	T   *testing.T
	Env *platformtest.Env
}

// NewFakeMachine returns a machine without files and processes.
func NewFakeMachine(t *testing.T) FakeMachine {
	t.Helper()
	return FakeMachine{t, platformtest.NewEnv(t)}
}

// File writes an executable file, and makes its folder.
func (m FakeMachine) File(name, text string) {
	m.T.Helper()
	Write(m.T, m.Env, name, text)
}

// Read returns the text of a file that must exist.
func (m FakeMachine) Read(name string) string {
	m.T.Helper()
	text, err := os.ReadFile(filepath.Join(m.Env.Root, name))
	if err != nil {
		m.T.Fatal(err)
	}
	return string(text)
}

// AddProcess makes a process; state is that of proc_pid_stat(5).
func (m FakeMachine) AddProcess(pid int, exe, state string, group int) {
	m.T.Helper()
	// The name "x) y" tests that parsers cope with a parenthesis in it. The parent is 1, the process group and the
	// session are both group, and the start time is 4711.
	m.File(agents.ProcFile(pid, "stat"),
		fmt.Sprintf("%d (x) y) %s 1 %d %d 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4711 0\n", pid, state, group, group))
	m.File(agents.ProcFile(pid, "comm"), "x\n")
	if err := os.Symlink(exe, filepath.Join(m.Env.Root, agents.ProcFile(pid, "exe"))); err != nil {
		m.T.Fatal(err)
	}
}

// EndProcess removes a process.
func (m FakeMachine) EndProcess(pid int) {
	m.T.Helper()
	if err := os.RemoveAll(filepath.Join(m.Env.Root, "proc", strconv.Itoa(pid))); err != nil {
		m.T.Fatal(err)
	}
}

// Killer returns a fake of kill(2). It removes the process for one of the signals in obeys, and ignores all others.
func (m FakeMachine) Killer(obeys ...int) agents.Kill {
	return func(pid, signal int) error {
		if slices.Contains(obeys, signal) {
			m.EndProcess(pid)
		}
		return nil
	}
}

// Run runs an agent as a program would be run, for a resource named ZHA-WEB with the parameters "name=value". It
// returns the exit status and what the agent has printed.
func (m FakeMachine) Run(a *agents.Agent, action string, params ...string) (int, string) {
	m.T.Helper()
	var out platformtest.Buffer
	vars := map[string]string{"OCF_RESOURCE_INSTANCE": a.Type + ":ZHA-WEB", "OCF_RESKEY_name": "ZHA-WEB"}
	for _, p := range params {
		k, v, _ := strings.Cut(p, "=")
		vars["OCF_RESKEY_"+k] = v
	}
	env := m.Env.Env
	env.Getenv = func(k string) string { return vars[k] }
	env.Stdout, env.Stderr = &out, &out
	code := a.Main(m.T.Context(), env, []string{a.Program(), action})
	return code, out.String()
}

// SetState changes the state and the parent of a process.
func (m FakeMachine) SetState(pid int, state string, parent int) {
	m.File(agents.ProcFile(pid, "stat"), fmt.Sprintf("%d (x) %s %d %d", pid, state, parent, pid))
}

// Write writes an executable file below the root folder of env, and makes its folder.
func Write(t *testing.T, env *platformtest.Env, name, text string) {
	t.Helper()
	file := filepath.Join(env.Root, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := platformtest.WriteFile(file, text, 0o755); err != nil {
		t.Fatal(err)
	}
}

// Do runs an action of an agent with the parameters "name=value", and returns its exit status. Unlike FakeMachine.Run,
// it builds the call itself, so that a test can choose the dialect and the depth of a check.
func Do(
	t *testing.T, env *platformtest.Env, a *agents.Agent, d agents.Dialect, action string, depth int, params ...string,
) int {
	t.Helper()
	var list []agents.Param
	for _, p := range params {
		k, v, _ := strings.Cut(p, "=")
		list = append(list, agents.Param{Name: k, Value: v})
	}
	c, err := a.NewCallFor(env.Env, action, depth, "x", list)
	if err != nil {
		t.Fatal(err)
	}
	c.Dialect = d
	return a.Do(t.Context(), c)
}

// CommandLines joins the recorded calls of programs, one on each line.
func CommandLines(calls [][]string) string {
	var out []string
	for _, c := range calls {
		out = append(out, strings.Join(c, " "))
	}
	return strings.Join(out, "\n")
}

// EnvWithMounts returns a machine with the mount table mountinfo. It has fakes of mount, umount and the given
// programs, which succeed, and whose calls env.Runner records. The fake of mount also adds its mount to the table.
func EnvWithMounts(t *testing.T, mountinfo string, programs ...string) *platformtest.Env {
	t.Helper()
	env := platformtest.NewEnv(t)
	Write(t, env, "proc/self/mountinfo", mountinfo)
	env.Runner.Programs = map[string]platformtest.Program{"exe": realAgentChild(t)} // An agent runs /proc/self/exe.
	for _, p := range append(programs, "mount", "umount") {
		env.Runner.Programs[p] = platformtest.Program{}
		Write(t, env, "sbin/"+p, "x")
	}
	env.Runner.Programs["mount"] = fakeMount(env)
	return env
}

// realAgentChild really runs the child that an agent starts of its own program; see Main. The child gets a root of its
// own, with an empty folder at the mount point.
func realAgentChild(t *testing.T) platformtest.Program {
	return platformtest.Program{Do: func(ctx context.Context, cmd platform.Cmd) (platform.Result, error) {
		root := t.TempDir()
		for _, v := range cmd.Env {
			if point, ok := strings.CutPrefix(v, "OCF_RESKEY_mountpoint="); ok {
				if err := os.MkdirAll(root+point, 0o755); err != nil {
					return platform.Result{}, err
				}
			}
		}
		cmd.Env = append(cmd.Env, agents.RootVariable+"="+root)
		return proc.Runner{}.Run(ctx, cmd)
	}}
}

// fakeMount is a mount(8) that only adds a line to the mount table of env, except for a bind mount.
func fakeMount(env *platformtest.Env) platformtest.Program {
	return platformtest.Program{Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
		const table = "/proc/self/mountinfo"
		text, err := env.FS.ReadFile(table)
		if n := len(cmd.Args); err == nil && cmd.Args[1] != "--bind" {
			device, point := cmd.Args[n-2], cmd.Args[n-1]
			line := "99 1 0:99 / " + point + " rw - auto " + device + " rw\n"
			err = env.FS.WriteFile(table, append(text, line...), 0o644)
		}
		return platform.Result{}, err
	}}
}
