package catalog

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/applets/rgmanager/agents/network"
	"github.com/haobox/haobox/applets/rgmanager/agents/nfs"
	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/applets/rgmanager/agents/vm"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// all are the agents with whatever they need from outside faked. An agent that needs no more than Kill comes from the
// catalog, so that a new one is tested too. promote does nothing.
func all() []*agents.Agent {
	kill := func(int, int) error { return nil }
	faked := []*agents.Agent{
		initsys.Script(kill), servers.Postgres(kill, nil),
		nfs.Server(agents.Machine{TryLock: proc.Hold}), nfs.Export(agents.Machine{TryLock: proc.Hold}),
		nfs.Client(nil),
		vm.Agent(agents.Machine{IsRoot: true}),
		storage.FS(agents.Machine{}), storage.ClusterFS(agents.Machine{}), storage.NetFS(agents.Machine{}),
		storage.LVM(agents.Machine{}), initsys.Systemd(&agentstest.Systemd{}, kill), ocf.Agent(kill),
		network.LVS(agents.Machine{}), network.Ping(agents.Machine{}),
		network.IP(func() (agents.Net, error) { return &agentstest.Network{}, nil }, kill),
	}
	for _, k := range Kinds() {
		listed := slices.ContainsFunc(faked, func(a *agents.Agent) bool { return a.Type == k.Type })
		if !listed && k.Type != "promote" {
			faked = append(faked, k.New(agents.Machine{Kill: kill}))
		}
	}
	return faked
}

func TestAgents_Metadata(t *testing.T) {
	t.Parallel()
	for _, a := range all() {
		t.Run(a.Type, func(t *testing.T) {
			t.Parallel()
			own, err := a.Metadata(agents.RGManager)
			if err != nil {
				t.Fatal(err)
			}
			rule, err := a.Rule()
			if err != nil {
				t.Fatal(err)
			}
			for _, act := range rule.Actions {
				if act.Name != "meta-data" && !a.Knows(act.Name) {
					t.Errorf("the metadata has the action %s, the agent does not", act.Name)
				}
			}
			ocf, err := a.Metadata(agents.OCF)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Contains(own, []byte(`tag="rgmanager"`)) || bytes.Contains(ocf, []byte(`tag="rgmanager"`)) {
				t.Error("the special part is rgmanager's alone")
			}
			if _, _, err := resource.ParseRule(a.Program(), ocf); err != nil {
				t.Errorf("metadata for Pacemaker: %v", err)
			}
		})
	}
}

// TestAgents_StopWithoutAnything: a stop needs no configuration, program, device or
// mount, and no parameter that is right. All of that may be gone with a disk, or
// be the reason for the stop; and a stop that fails keeps the service from starting
// elsewhere.
func TestAgents_StopWithoutAnything(t *testing.T) {
	t.Parallel()
	for _, a := range all() {
		rule, err := a.Rule()
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range map[string]string{"not there": "/none/x", "wrong": "-'\"", "missing": ""} {
			for _, d := range []agents.Dialect{agents.RGManager, agents.OCF, agents.InProcess} {
				t.Run(fmt.Sprintf("%s/%s/%d", a.Type, name, d), func(t *testing.T) {
					t.Parallel()
					env := platformtest.NewEnv(t)
					agentstest.Write(t, env, "proc/self/mountinfo", "")
					var params []agents.Param
					for _, p := range rule.Params {
						if value != "" && p.Name != "name" {
							params = append(params, agents.Param{Name: p.Name, Value: value})
						}
					}
					c, err := a.NewCallFor(env.Env, "stop", 0, "x", params)
					if err != nil {
						t.Fatal(err)
					}
					c.Dialect = d
					if got := a.Do(t.Context(), c); got != agents.OK {
						t.Errorf("status %d\n%s%s%s", got, env.Stdout, env.Stderr, env.Log)
					}
					if log := fmt.Sprint(env.Stdout, env.Stderr,
						env.Log); strings.Contains(log, "<nil>") || strings.Contains(log, "%!") {
						t.Errorf("a line without its reason:\n%s", log)
					}
				})
			}
		}
	}
}

// TestAgents_StopEndsLeftovers: a script whose stop reports success and leaves a process behind has not
// stopped anything.
func TestAgents_StopEndsLeftovers(t *testing.T) {
	t.Parallel()
	for _, agent := range []struct {
		typ  string
		make func(agents.Kill) *agents.Agent
	}{{"script", initsys.Script}, {"ocf", ocf.Agent}} {
		for _, tc := range []struct {
			name  string
			obeys []int
			want  int
		}{{"the process ends when it is told to", []int{agents.SIGTERM}, agents.OK},
			{"it never ends", nil, agents.Generic}} {
			m := agentstest.NewFakeMachine(t)
			const program = "/usr/lib/ocf/resource.d/x/y"
			m.Env.Env.Runner = proc.Runner{}
			m.File("/proc/self/cgroup", "0::/x.service\n")
			m.File(program, "#!/bin/sh\nexit 0\n")
			m.AddProcess(77, "/bin/x", "S", 77)
			m.File("/proc/77/cgroup", "0::/x.service/haobox:"+agent.typ+"%3Ax\n")
			if got := agentstest.Do(t, m.Env, agent.make(m.Killer(tc.obeys...)), agents.RGManager, "stop", 0, "name=a",
				"file="+program,
				"agent=x:y"); got != tc.want {
				t.Errorf("%s, %s: status %d, want %d\n%s", agent.typ, tc.name, got, tc.want, m.Env.Stdout)
			}
		}
	}
}

// TestMetadata_NoHintBecomesALimit: pcs copies the timeouts of the metadata into the
// configuration, where Pacemaker enforces them.
func TestMetadata_NoHintBecomesALimit(t *testing.T) {
	t.Parallel()
	action := regexp.MustCompile(`<action name="(\S+)".* timeout="(\d+)s"`)
	for _, k := range kinds {
		text, err := k.New(agents.Machine{}).Metadata(agents.OCF)
		found := action.FindAllSubmatch(text, -1)
		if err != nil || len(found) == 0 {
			t.Errorf("%s has no actions: %v", k.Type, err)
		}
		for _, m := range found {
			if seconds, _ := strconv.Atoi(string(m[2])); seconds < 20 {
				t.Errorf("%s gives %s only %d s", k.Type, m[1], seconds)
			}
		}
	}
}
