//go:build linux

package agents

import (
	"fmt"
	"net/url"
	"os"
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// setState changes the state and the parent of a process.
func (m machine) setState(pid int, state string, parent int) {
	m.file(ProcFile(pid, "stat"), fmt.Sprintf("%d (x) %s %d %d", pid, state, parent, pid))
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
		m := newMachine(t)
		m.setState(7, tc.first, 1)
		m.setState(8, tc.second, tc.parent)
		m.file("/proc/7/cgroup", "0::/g\n")
		m.file("/sys/fs/cgroup/g/cgroup.events", "populated 1\n"+tc.events+"\n")
		if got := (&Call{Env: m.env.Env}).suspension([]int{7, 8}); got != tc.want {
			t.Errorf("%s: %q, want %q", tc.name, got, tc.want)
		}
	}
}

// Each agent fails its check while process 7 is stopped, and wakes it to stop or repair the resource.
func TestAgents_StoppedBySignal(t *testing.T) {
	t.Parallel()
	systemd := func(k Kill) *Agent {
		return Systemd(&units{all: []platform.Unit{
			{Name: "u.service", Load: "loaded", Active: "active", Processes: []int{7}},
		}}, k)
	}
	nfs := func(k Kill) *Agent {
		return NFSExport(Machine{Kill: k, TryLock: func(string) (func(), error) { return func() {}, nil }})
	}
	for _, tc := range []struct {
		agent                  func(Kill) *Agent
		program, param, repair string
	}{
		{func(k Kill) *Agent { return BIND(k, nil) }, "named", "", "stop"},
		{Script, "server", "file=/sbin/init-script", "stop"},
		{OCFAgent, "server", "agent=test:a", "stop"},
		{systemd, "server", "unit=u", "stop"},
		{nfs, mountDaemon, "", "recover"},
	} {
		m := machine{t, table(t, "", "init-script", "a")}
		m.env.Clock.Auto = true
		var signals []int
		a := tc.agent(func(pid, signal int) error {
			signals = append(signals, signal)
			m.setState(pid, "S", 1)
			return nil
		})
		m.process(7, "/usr/sbin/"+tc.program, "S", 7)
		m.process(8, "/usr/sbin/"+statDaemon, "S", 8)
		group := platform.GroupPrefix + url.PathEscape(platform.GroupName(a.Type+":x", ""))
		for name, text := range map[string]string{
			"/proc/7/comm": tc.program + "\n", "/proc/8/comm": statDaemon + "\n", "/proc/self/cgroup": "0::/\n",
			"/sys/fs/cgroup/" + group + "/cgroup.procs": "7\n", pidRoot + "/named/named:x.pid": "7\n",
			resource.OCFRoot + "/resource.d/test/a": "x", nfsControl + "/threads": "8\n",
		} {
			m.file(name, text)
		}
		running := do(t, m.env, a, InProcess, "status", 0, tc.param)
		m.setState(7, "T", 1)
		stopped := do(t, m.env, a, InProcess, "status", 0, tc.param)
		do(t, m.env, a, InProcess, tc.repair, 0, tc.param)
		if running != OK || stopped != Generic || slices.Index(signals, sigCONT) != 0 {
			t.Errorf("%s: status %d, then %d; signals %v\n%s", a.Type, running, stopped, signals, m.env.Log)
		}
	}
}

func TestLVM_ActiveButUnusable(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, suspended, more string
		want                  int
	}{
		{"live", "0\n", "", OK},
		{"suspended", "1\n", "", Generic},
		{"its pool has failed", "0\n", "  b|Vwi-a-tzF-||thin\n", Generic},
		{"no table", "0\n", "  b|-wi-d-----||linear\n", Generic},
	} {
		m := lvmMachine{id: "two", local: "two", active: true, more: tc.more}
		a := LVM(m.install(t, nil))
		m.env.Clock.Auto = true
		write(t, m.env, "dev/vg/b", "")
		write(t, m.env, sysBlock+"lv/dm/suspended", tc.suspended) // the fake's /dev/vg/lv is no link to dm-3
		if got := do(t, m.env, a, RGManager, "status", 0, "vg_name=vg"); got != tc.want {
			t.Errorf("%s: status %d, want %d\n%s", tc.name, got, tc.want, m.env.Stdout)
		}
	}
}

func TestFS_StatesAfterAnError(t *testing.T) {
	t.Parallel()
	for options, works := range map[string]bool{"rw": true, "rw,emergency_ro": false, "rw,shutdown": false} {
		if err := (mounter{}).checkWritable(&Call{}, &Mount{Options: options}); (err == nil) != works {
			t.Errorf("%s: %v", options, err)
		}
	}
}

// Without exportfs the kernel still serves what was exported.
func TestNFSClient_StopWithoutExportfs(t *testing.T) {
	t.Parallel()
	n := newNFSNode(t)
	if do(t, n.Env, NFSClient(nil), RGManager, "stop", 0, "target=*", "path=/srv") == OK {
		t.Error("the stop succeeds while the server is running")
	}
}

func TestOCF_StopNeedsAProof(t *testing.T) {
	t.Parallel()
	const file = resource.OCFRoot + "/resource.d/test/a"
	for _, tc := range []struct {
		// before is an action that succeeds. script is the agent afterwards, and "" means that it is gone.
		name, before, script string
		hadProcess           bool
		want                 int
	}{
		{"never started", "", "exit 5", false, OK},
		{"a mount without its tools", "start", "exit 5", false, Generic},
		{"an adopted mount", "status", "exit 5", false, Generic},
		{"a mount without its agent", "start", "", false, Generic},
		{"a server that has died with its disk", "start", "exit 5", true, OK},
		{"7, and it is not running", "start", "exit 7", false, OK},
		{"7, and it is running", "start", `[ $1 = monitor ] || exit 7`, false, Generic},
	} {
		env, _ := ocfRig(t, "")
		m, a := machine{t, env}, OCFAgent(nil)
		if tc.hadProcess {
			m.process(7, "/usr/sbin/server", "S", 7)
			m.file("/proc/7/environ", instanceVariable+"x\x00")
		}
		if tc.before != "" {
			do(t, env, a, InProcess, tc.before, 0, "agent=test:a")
		}
		m.gone(7)
		err := os.Remove(env.FS.Path(file))
		if tc.script != "" {
			err = platformtest.WriteFile(env.FS.Path(file), "#!/bin/sh\n"+tc.script, 0o755)
		}
		if got := do(t, env, a, InProcess, "stop", 0, "agent=test:a"); got != tc.want || err != nil {
			t.Errorf("%s: status %d, want %d (%v)\n%s", tc.name, got, tc.want, err, env.Log)
		}
	}
}
