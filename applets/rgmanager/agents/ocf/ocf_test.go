//go:build linux

package ocf_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// ocfRig installs the agent test:a. It notes each action and its last environment, and ends with its parameter exit.
func ocfRig(t *testing.T, actions string) (env *platformtest.Env, read func(name string) string) {
	t.Helper()
	env = platformtest.NewEnv(t)
	env.Env.Runner, env.Env.Clock = proc.Runner{}, platform.SystemClock{}
	agentstest.Write(t, env, "usr/sbin/crm_mon", "Pacemaker's")
	const folder = resource.OCFRoot + "/resource.d/test"
	if err := env.FS.MkdirAll(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	script := "#!/bin/sh\ncd " + env.FS.Path("/") + "\necho $1 >>calls; env >env\n" +
		`[ $1 != meta-data ] || echo '<resource-agent name="a"><actions>` + actions +
		"</actions></resource-agent>'\n" +
		"exit ${OCF_RESKEY_exit:-0}\n"
	if err := platformtest.WriteFile(env.FS.Path(folder+"/a"), script, 0o755); err != nil {
		t.Fatal(err)
	}
	return env, func(name string) string {
		text, _ := env.FS.ReadFile("/" + name) // a missing one is empty
		return string(text)
	}
}

func TestOCF_Statuses(t *testing.T) {
	t.Parallel()
	env, _ := ocfRig(t, "")
	for exit, want := range map[string][2]int{
		"0": {agents.OK, agents.OK}, "7": {agents.NotRunning, agents.NotRunning}, "8": {agents.OK, 8},
		"9": {agents.Generic, 9}, "190": {agents.OK, agents.OK}, "191": {agents.OK, 8},
	} {
		for i, params := range [][]string{{"CRM_meta_clone=0"}, {"CRM_meta_clone=0", "CRM_meta_probe=false"}} {
			params = append(params, "agent=test:a", "exit="+exit)
			if got := agentstest.Do(t, env, ocf.Agent(nil), agents.InProcess, "status", 0, params...); got != want[i] {
				t.Errorf("%v: %d, want %d", params, got, want[i])
			}
		}
	}
}

// A dlm_controld must not begin while it is unknown whether absent nodes are off.
func TestOCF_DLMNeedsFenced(t *testing.T) {
	t.Parallel()
	env, read := ocfRig(t, "")
	const folder = resource.OCFRoot + "/resource.d/test/"
	if err := env.FS.Rename(folder+"a", folder+ocf.DLMAgent); err != nil {
		t.Fatal(err)
	}
	start := agentstest.Do(t, env, ocf.Agent(nil), agents.InProcess, "start", 0, "agent=test:controld")
	check := agentstest.Do(t, env, ocf.Agent(nil), agents.InProcess, "status", 0, "agent=test:controld")
	_, err := env.FS.Readlink(ocf.CommandFolder + "/" + ocf.DLMFenceCommand)
	if start != agents.Generic || check != agents.OK || read("calls") != "monitor\n" || err != nil {
		t.Errorf("start %d, check %d, calls %q, link: %v", start, check, read("calls"), err)
	}
}

func TestOCF_NotifyOnlyIfListed(t *testing.T) {
	t.Parallel()
	for actions, want := range map[string]string{
		`<action name="start"/>`: "meta-data\n", `<action name="notify"/>`: "meta-data\nnotify\nnotify\n",
	} {
		env, read := ocfRig(t, actions)
		a := ocf.Agent(nil)
		for range 2 {
			agentstest.Do(t, env, a, agents.InProcess, "notify", 0, "agent=test:a")
		}
		if got := read("calls"); got != want {
			t.Errorf("%s: calls %q, want %q", actions, got, want)
		}
	}
}

func TestOCF_Environment(t *testing.T) {
	t.Parallel()
	env, read := ocfRig(t, "")
	a, folder := ocf.Agent(nil), env.FS.Path(ocf.CommandFolder)
	for _, tc := range []struct {
		dialect          agents.Dialect
		params, has, not string
	}{
		{agents.InProcess, "", "PATH=" + folder + ":" + agents.Path + " HA_SBIN_DIR=" + folder + " _crm_feature_set=" +
			ocf.FeatureSet +
			" _interval=1000", "_clone"},
		{agents.InProcess, "CRM_meta_probe=true CRM_meta_master_max=1", "_interval=0 _master_max=1", "_interval=1000"},
		{agents.InProcess, "promotable=0 CRM_meta_clone_max=2 CRM_meta_master_max=1", "_clone_max=2", "_master_max"},
		{agents.OCF, "", "PATH=" + agents.Path, "HA_SBIN_DIR"},
	} {
		agentstest.Do(t, env, a, tc.dialect, "status", 0, append(strings.Fields(tc.params), "agent=test:a")...)
		got := read("env")
		for _, want := range strings.Fields(tc.has) {
			if !strings.Contains(got, want+"\n") || strings.Contains(got, tc.not) {
				t.Errorf("%q: want %s and no %s in\n%s", tc.params, want, tc.not, got)
			}
		}
	}

	// The folder comes back, with a program that was installed meanwhile.
	agentstest.Write(t, env, "usr/sbin/sm-notify", "")
	if err := os.RemoveAll(folder); err != nil {
		t.Fatal(err)
	}
	agentstest.Do(t, env, a, agents.InProcess, "status", 0, "agent=test:a")
	self, _ := os.Executable()
	for name, want := range map[string]string{"crm_mon": self, "sm-notify": env.FS.Path("/usr/sbin/sm-notify")} {
		if got, err := os.Readlink(folder + "/" + name); got != want {
			t.Errorf("%s leads to %q (%v), want %s", name, got, err, want)
		}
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
		{"never started", "", "exit 5", false, agents.OK},
		{"a mount without its tools", "start", "exit 5", false, agents.Generic},
		{"an adopted mount", "status", "exit 5", false, agents.Generic},
		{"a mount without its agent", "start", "", false, agents.Generic},
		{"a server that has died with its disk", "start", "exit 5", true, agents.OK},
		{"7, and it is not running", "start", "exit 7", false, agents.OK},
		{"7, and it is running", "start", `[ $1 = monitor ] || exit 7`, false, agents.Generic},
	} {
		env, _ := ocfRig(t, "")
		m, a := agentstest.FakeMachine{T: t, Env: env}, ocf.Agent(nil)
		if tc.hadProcess {
			m.AddProcess(7, "/usr/sbin/server", "S", 7)
			m.File("/proc/7/environ", agents.InstanceVariable+"x\x00")
		}
		if tc.before != "" {
			agentstest.Do(t, env, a, agents.InProcess, tc.before, 0, "agent=test:a")
		}
		m.EndProcess(7)
		err := os.Remove(env.FS.Path(file))
		if tc.script != "" {
			err = platformtest.WriteFile(env.FS.Path(file), "#!/bin/sh\n"+tc.script, 0o755)
		}
		if got := agentstest.Do(t, env, a, agents.InProcess, "stop", 0, "agent=test:a"); got != tc.want || err != nil {
			t.Errorf("%s: status %d, want %d (%v)\n%s", tc.name, got, tc.want, err, env.Log)
		}
	}
}

func TestOCF_StopIsReadBack(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		// probe is the monitor's status before the start, and after is the monitor after a stop that reports success.
		name, probe, after string
		want               int
	}{
		{"it has stopped", "7", "exit 7", agents.OK},
		{"it is still running", "7", "exit 0", agents.Generic},
		{"it is still promoted", "7", "exit 8", agents.Generic},
		{"it takes a moment", "7", `[ ! -e "$0.asked" ] || exit 7; : >"$0.asked"`, agents.OK},
		{"only a probe tells", "7", `[ "$OCF_RESKEY_CRM_meta_interval" != 0 ] || exit 7`, agents.OK},
		{"the monitor fails", "7", "exit 1", agents.OK},
		{"the monitor always succeeds", "0", "exit 0", agents.OK},
	} {
		env := platformtest.NewEnv(t)
		env.Env.Runner, env.Clock.Auto = proc.Runner{}, true
		got := 0
		for _, step := range [][2]string{{"status", "exit " + tc.probe}, {"start", ""}, {"stop", tc.after}} {
			agentstest.Write(t, env, "usr/lib/ocf/resource.d/test/a",
				"#!/bin/sh\n[ $1 = monitor ] || exit 0\n"+step[1])
			got = agentstest.Do(t, env, ocf.Agent(nil), agents.InProcess, step[0], 0, "agent=test:a")
		}
		if got != tc.want {
			t.Errorf("%s: status %d, want %d\n%s", tc.name, got, tc.want, env.Log)
		}
	}
}

// The check of a stop gives up before rgmanager would end the stop.
func TestOCF_SlowMonitorAfterAStop(t *testing.T) {
	t.Parallel()
	env, _ := ocfRig(t, "")
	a := ocf.Agent(nil)
	agentstest.Do(t, env, a, agents.InProcess, "status", 0, "agent=test:a", "exit=7")
	agentstest.Write(t, env, "usr/lib/ocf/resource.d/test/a", "#!/bin/sh\n[ $1 = stop ] || exec sleep 15\n")
	c, err := a.NewCallFor(env.Env, "stop", 0, "x", []agents.Param{{Name: "agent", Value: "test:a"}})
	if err != nil {
		t.Fatal(err)
	}
	c.Enforced = time.Second
	if got := a.Do(t.Context(), c); got != agents.OK {
		t.Errorf("status %d\n%s", got, env.Log)
	}
}

func TestOCF_Actions(t *testing.T) {
	t.Parallel()
	const agent = "usr/lib/ocf/resource.d/acme/thing"
	for _, tc := range []struct {
		name, script, action string
		agent                string
		want                 int
		out                  string
	}{
		{"start with the environment of the API",
			`echo "$1 $OCF_ROOT $OCF_RESOURCE_INSTANCE $OCF_RESOURCE_PROVIDER:$OCF_RESOURCE_TYPE $OCF_RESKEY_port ` +
				`[$OCF_RESKEY_agent]"`, "start", "acme:thing", agents.OK,
			"<info> start /usr/lib/ocf x acme:thing 80 []\n"},
		{"with ocf in front", "exit 0", "start", "ocf:acme:thing", agents.OK, ""},
		{"levels of messages", `echo "ERROR: a"; echo "WARNING: b: c" >&2; exit 1`, "stop", "acme:thing",
			agents.Generic,
			"<err> a\n<warning> b: c\n<err> ocf:x: stop of thing returned 1: a\n"},
		{"the exit reason goes before all else",
			`echo ocf-exit-reason:no disk; echo "Dec 26 07:00:00 ERROR: a"; exit 6`,
			"start", "acme:thing", agents.NotConfigured,
			"<info> ocf-exit-reason:no disk\n<err> a\n<err> ocf:x: start of thing returned 6: no disk\n"},
		{"the last line is better than no reason", `echo a; echo b; exit 7`, "status", "acme:thing", agents.NotRunning,
			"<debug> a\n<debug> b\n<err> ocf:x: thing is not running: b\n"},
		{"a parameter with a name that is taken", `echo "$OCF_RESKEY_name"`, "start", "acme:thing", agents.OK,
			"<info> shop\n"},
		{"status is monitor", `[ "$1" = monitor ]; exit $?`, "status", "acme:thing", agents.OK, ""},
		{"not running", "exit 7", "status", "acme:thing", agents.NotRunning, "<err> ocf:x: thing is not running\n"},
		{"promoted", "exit 8", "status", "acme:thing", agents.OK, ""},
		{"failed while promoted", "exit 9", "status", "acme:thing", agents.Generic,
			"<err> ocf:x: thing has failed while promoted (9)\n"},
		{"degraded", "exit 190", "status", "acme:thing", agents.OK,
			"<warning> ocf:x: thing is running, but reports that it is degraded (190)\n"},
		{"stop of what is not running", "exit 7", "stop", "acme:thing", agents.OK, ""},
		{"a signal", "kill -9 $$", "start", "acme:thing", agents.Generic,
			"<err> ocf:x: start of thing: killed by signal 9\n"},
		{"reload that is not there", "exit 3", "reload", "acme:thing", agents.OK, ""},
		{"validate-all goes to the agent", `[ "$1" = validate-all ] && exit 6`, "validate-all", "acme:thing",
			agents.NotConfigured, "<err> ocf:x: validate-all of thing returned 6\n"},
		{"no such agent", "exit 0", "start", "acme:other", agents.NotInstalled,
			"<err> ocf:x: the agent /usr/lib/ocf/resource.d/acme/other is not installed\n"},
		{"a path in the place of a name", "exit 0", "start", "acme:../../x", agents.BadArguments,
			"<err> parameter agent of ocf:x is \"acme:../../x\"; " +
				"it must be PROVIDER:TYPE, the name of a file /usr/lib/ocf/resource.d/PROVIDER/TYPE\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			env.Env.Runner = proc.Runner{}
			agentstest.Write(t, env, agent, "#!/bin/sh\n"+tc.script+"\n")
			if got := agentstest.Do(t, env, ocf.Agent(nil), agents.RGManager, tc.action, 0, "agent="+tc.agent,
				"port=80", "param_name=shop"); got != tc.want {
				t.Errorf("%d, want %d", got, tc.want)
			}
			if diff := cmp.Diff(tc.out, env.Stdout.String()); diff != "" {
				t.Errorf("output (-want +got):\n%s", diff)
			}
		})
	}
}

// TestOCF_OpenParameters: attributes that no metadata names reach the agent.
func TestOCF_OpenParameters(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Vars = map[string]string{
		"OCF_RESKEY_agent": "acme:thing", "OCF_RESKEY_port": "80", "OCF_RESKEY_CRM_meta_timeout": "5",
		"OCF_RESKEY_RGMANAGER_meta_refcnt": "0",
	}
	c, err := ocf.Agent(nil).NewCall(env.Env, agents.RGManager, "start")
	if err != nil {
		t.Fatal(err)
	}
	if want := []agents.Param{{Name: "agent", Value: "acme:thing"}, {Name: "port", Value: "80"}}; !slices.Equal(want,
		c.Params) {
		t.Errorf("parameters (-want +got):\n%s", cmp.Diff(want, c.Params))
	}
}

func TestOCF_ValidateOff(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Env.Runner = proc.Runner{}
	agentstest.Write(t, env, "usr/lib/ocf/resource.d/acme/thing", "exit 2")
	for params, want := range map[string]int{
		"agent=acme:thing": agents.BadArguments, "agent=acme:thing validate=0": agents.OK,
		"agent=acme:none validate=0": agents.NotInstalled,
	} {
		if got := agentstest.Do(t, env, ocf.Agent(nil), agents.RGManager, "validate-all", 0,
			strings.Fields(params)...); got != want {
			t.Errorf("%s: %d, want %d", params, got, want)
		}
	}
}
