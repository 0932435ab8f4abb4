//go:build linux

package agents

import (
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// ocfRig installs the agent test:a. It notes each action and its last environment, and ends with its parameter exit.
func ocfRig(t *testing.T, actions string) (env *platformtest.Env, read func(name string) string) {
	t.Helper()
	env = platformtest.NewEnv(t)
	env.Env.Runner, env.Env.Clock = proc.Runner{}, platform.SystemClock{}
	write(t, env, "usr/sbin/crm_mon", "Pacemaker's")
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
		"0": {OK, OK}, "7": {NotRunning, NotRunning}, "8": {OK, 8}, "9": {Generic, 9}, "190": {OK, OK}, "191": {OK, 8},
	} {
		for i, params := range [][]string{{"CRM_meta_clone=0"}, {"CRM_meta_clone=0", "CRM_meta_probe=false"}} {
			params = append(params, "agent=test:a", "exit="+exit)
			if got := do(t, env, OCFAgent(nil), InProcess, "status", 0, params...); got != want[i] {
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
	if err := env.FS.Rename(folder+"a", folder+DLMAgent); err != nil {
		t.Fatal(err)
	}
	start := do(t, env, OCFAgent(nil), InProcess, "start", 0, "agent=test:controld")
	check := do(t, env, OCFAgent(nil), InProcess, "status", 0, "agent=test:controld")
	_, err := env.FS.Readlink(CommandFolder + "/" + DLMFenceCommand)
	if start != Generic || check != OK || read("calls") != "monitor\n" || err != nil {
		t.Errorf("start %d, check %d, calls %q, link: %v", start, check, read("calls"), err)
	}
}

func TestOCF_NotifyOnlyIfListed(t *testing.T) {
	t.Parallel()
	for actions, want := range map[string]string{
		`<action name="start"/>`: "meta-data\n", `<action name="notify"/>`: "meta-data\nnotify\nnotify\n",
	} {
		env, read := ocfRig(t, actions)
		a := OCFAgent(nil)
		for range 2 {
			do(t, env, a, InProcess, "notify", 0, "agent=test:a")
		}
		if got := read("calls"); got != want {
			t.Errorf("%s: calls %q, want %q", actions, got, want)
		}
	}
}

func TestOCF_Environment(t *testing.T) {
	t.Parallel()
	env, read := ocfRig(t, "")
	a, folder := OCFAgent(nil), env.FS.Path(CommandFolder)
	for _, tc := range []struct {
		dialect          Dialect
		params, has, not string
	}{
		{InProcess, "", "PATH=" + folder + ":" + Path + " HA_SBIN_DIR=" + folder + " _crm_feature_set=" + FeatureSet +
			" _interval=1000", "_clone"},
		{InProcess, "CRM_meta_probe=true CRM_meta_master_max=1", "_interval=0 _master_max=1", "_interval=1000"},
		{InProcess, "promotable=0 CRM_meta_clone_max=2 CRM_meta_master_max=1", "_clone_max=2", "_master_max"},
		{OCF, "", "PATH=" + Path, "HA_SBIN_DIR"},
	} {
		do(t, env, a, tc.dialect, "status", 0, append(strings.Fields(tc.params), "agent=test:a")...)
		got := read("env")
		for _, want := range strings.Fields(tc.has) {
			if !strings.Contains(got, want+"\n") || strings.Contains(got, tc.not) {
				t.Errorf("%q: want %s and no %s in\n%s", tc.params, want, tc.not, got)
			}
		}
	}

	// The folder comes back, with a program that was installed meanwhile.
	write(t, env, "usr/sbin/sm-notify", "")
	if err := os.RemoveAll(folder); err != nil {
		t.Fatal(err)
	}
	do(t, env, a, InProcess, "status", 0, "agent=test:a")
	self, _ := os.Executable()
	for name, want := range map[string]string{"crm_mon": self, "sm-notify": env.FS.Path("/usr/sbin/sm-notify")} {
		if got, err := os.Readlink(folder + "/" + name); got != want {
			t.Errorf("%s leads to %q (%v), want %s", name, got, err, want)
		}
	}
}
