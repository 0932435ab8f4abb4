package agents

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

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
				`[$OCF_RESKEY_agent]"`, "start", "acme:thing", OK,
			"<info> start /usr/lib/ocf x acme:thing 80 []\n"},
		{"with ocf in front", "exit 0", "start", "ocf:acme:thing", OK, ""},
		{"levels of messages", `echo "ERROR: a"; echo "WARNING: b: c" >&2; exit 1`, "stop", "acme:thing", Generic,
			"<err> a\n<warning> b: c\n<err> ocf:x: stop of thing returned 1: a\n"},
		{"the exit reason goes before all else",
			`echo ocf-exit-reason:no disk; echo "Dec 26 07:00:00 ERROR: a"; exit 6`,
			"start", "acme:thing", NotConfigured,
			"<info> ocf-exit-reason:no disk\n<err> a\n<err> ocf:x: start of thing returned 6: no disk\n"},
		{"the last line is better than no reason", `echo a; echo b; exit 7`, "status", "acme:thing", NotRunning,
			"<debug> a\n<debug> b\n<err> ocf:x: thing is not running: b\n"},
		{"a parameter with a name that is taken", `echo "$OCF_RESKEY_name"`, "start", "acme:thing", OK,
			"<info> shop\n"},
		{"status is monitor", `[ "$1" = monitor ]; exit $?`, "status", "acme:thing", OK, ""},
		{"not running", "exit 7", "status", "acme:thing", NotRunning, "<err> ocf:x: thing is not running\n"},
		{"promoted", "exit 8", "status", "acme:thing", OK, ""},
		{"failed while promoted", "exit 9", "status", "acme:thing", Generic,
			"<err> ocf:x: thing has failed while promoted (9)\n"},
		{"degraded", "exit 190", "status", "acme:thing", OK,
			"<warning> ocf:x: thing runs, but says that it is degraded (190)\n"},
		{"stop of what is not running", "exit 7", "stop", "acme:thing", OK, ""},
		{"a signal", "kill -9 $$", "start", "acme:thing", Generic, "<err> ocf:x: start of thing: ended by signal 9\n"},
		{"reload that is not there", "exit 3", "reload", "acme:thing", OK, ""},
		{"validate-all goes to the agent", `[ "$1" = validate-all ] && exit 6`, "validate-all", "acme:thing",
			NotConfigured, "<err> ocf:x: validate-all of thing returned 6\n"},
		{"no such agent", "exit 0", "start", "acme:other", NotInstalled,
			"<err> ocf:x: there is no agent /usr/lib/ocf/resource.d/acme/other\n"},
		{"a path in the place of a name", "exit 0", "start", "acme:../../x", BadArguments,
			"<err> parameter agent of ocf:x is \"acme:../../x\"; " +
				"it must be PROVIDER:TYPE, the name of a file /usr/lib/ocf/resource.d/PROVIDER/TYPE\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			env.Env.Runner = proc.Runner{}
			write(t, env, agent, "#!/bin/sh\n"+tc.script+"\n")
			if got := do(t, env, OCFAgent(nil), RGManager, tc.action, 0, "agent="+tc.agent, "port=80",
				"param_name=shop"); got != tc.want {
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
	c, err := OCFAgent(nil).NewCall(env.Env, RGManager, "start")
	if err != nil {
		t.Fatal(err)
	}
	if want := []Param{{"agent", "acme:thing"}, {"port", "80"}}; !slices.Equal(want, c.Params) {
		t.Errorf("parameters (-want +got):\n%s", cmp.Diff(want, c.Params))
	}
}
