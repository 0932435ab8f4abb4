//go:build linux

package catalog

import (
	"net/url"
	"slices"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/applets/rgmanager/agents/nfs"
	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// Each agent fails its check while process 7 is stopped, and wakes it to stop or repair the resource.
func TestAgents_StoppedBySignal(t *testing.T) {
	t.Parallel()
	systemd := func(k agents.Kill) *agents.Agent {
		return initsys.Systemd(&agentstest.Systemd{Units: []platform.Unit{
			{Name: "u.service", Load: "loaded", Active: "active", Processes: []int{7}},
		}}, k)
	}
	nfs := func(k agents.Kill) *agents.Agent {
		return nfs.Export(agents.Machine{Kill: k, TryLock: func(string) (func(), error) { return func() {}, nil }})
	}
	for _, tc := range []struct {
		agent                  func(agents.Kill) *agents.Agent
		program, param, repair string
	}{
		{func(k agents.Kill) *agents.Agent { return servers.BIND(k, nil) }, "named", "", "stop"},
		{initsys.Script, "server", "file=/sbin/init-script", "stop"},
		{ocf.Agent, "server", "agent=test:a", "stop"},
		{systemd, "server", "unit=u", "stop"},
		{nfs, "rpc.mountd", "", "recover"},
	} {
		m := agentstest.FakeMachine{T: t, Env: agentstest.EnvWithMounts(t, "", "init-script", "a")}
		m.Env.Clock.Auto = true
		var signals []int
		a := tc.agent(func(pid, signal int) error {
			signals = append(signals, signal)
			m.SetState(pid, "S", 1)
			return nil
		})
		m.AddProcess(7, "/usr/sbin/"+tc.program, "S", 7)
		m.AddProcess(8, "/usr/sbin/rpc.statd", "S", 8)
		group := platform.GroupPrefix + url.PathEscape(platform.GroupName(a.Type+":x", ""))
		for name, text := range map[string]string{
			"/proc/7/comm": tc.program + "\n", "/proc/8/comm": "rpc.statd\n", "/proc/self/cgroup": "0::/\n",
			"/sys/fs/cgroup/" + group + "/cgroup.procs": "7\n", agents.RunRoot + "/named/named:x.pid": "7\n",
			resource.OCFRoot + "/resource.d/test/a": "x", "/proc/fs/nfsd/threads": "8\n",
		} {
			m.File(name, text)
		}
		running := agentstest.Do(t, m.Env, a, agents.InProcess, "status", 0, tc.param)
		m.SetState(7, "T", 1)
		stopped := agentstest.Do(t, m.Env, a, agents.InProcess, "status", 0, tc.param)
		agentstest.Do(t, m.Env, a, agents.InProcess, tc.repair, 0, tc.param)
		if running != agents.OK || stopped != agents.Generic || slices.Index(signals, agents.SIGCONT) != 0 {
			t.Errorf("%s: status %d, then %d; signals %v\n%s", a.Type, running, stopped, signals, m.Env.Log)
		}
	}
}
