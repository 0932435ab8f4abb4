package agents

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// all are the agents with whatever they need from outside faked.
func all() []*Agent {
	kill := func(int, int) error { return nil }
	return []*Agent{
		Script(kill), Service(), Apache(kill, nil), MySQL(kill, nil), Postgres(kill, nil), BIND(kill, nil),
		Samba(kill, nil),
		NFSServer(Machine{TryLock: proc.Hold}), NFSExport(Machine{TryLock: proc.Hold}), NFSClient(nil),
		VM(Machine{IsRoot: true}),
		FS(Machine{}), ClusterFS(Machine{}), NetFS(Machine{}), LVM(Machine{}), Systemd(&units{}, kill), OCFAgent(kill),
		LVS(Machine{}), Ping(Machine{}),
		IP(func() (Net, error) { return &wire{}, nil }, kill),
	}
}

func TestAgents_Metadata(t *testing.T) {
	t.Parallel()
	for _, a := range all() {
		t.Run(a.Type, func(t *testing.T) {
			t.Parallel()
			own, err := a.Metadata(RGManager)
			if err != nil {
				t.Fatal(err)
			}
			rule, err := a.Rule()
			if err != nil {
				t.Fatal(err)
			}
			for _, act := range rule.Actions {
				if act.Name != "meta-data" && a.action(act.Name) == nil {
					t.Errorf("the metadata has the action %s, the agent does not", act.Name)
				}
			}
			ocf, err := a.Metadata(OCF)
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
			for _, d := range []Dialect{RGManager, OCF, InProcess} {
				t.Run(fmt.Sprintf("%s/%s/%d", a.Type, name, d), func(t *testing.T) {
					t.Parallel()
					env := platformtest.NewEnv(t)
					write(t, env, "proc/self/mountinfo", "")
					var params []Param
					for _, p := range rule.Params {
						if value != "" && p.Name != "name" {
							params = append(params, Param{p.Name, value})
						}
					}
					c, err := a.NewCallFor(env.Env, "stop", 0, "x", params)
					if err != nil {
						t.Fatal(err)
					}
					c.Dialect = d
					if got := a.Do(t.Context(), c); got != OK {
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

// TestValidateAll_Unmounted: what lies on a file system of the cluster is checked
// where that is mounted. Elsewhere nobody knows.
func TestValidateAll_Unmounted(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, mounts, action string
		want                 int
	}{
		{"not mounted", "", "validate-all", Unknown},
		{"mounted, and the script is not there", "50 1 8:1 / /data rw - ext4 /dev/sdz1 rw\n", "validate-all",
			NotInstalled},
		{"a start needs it", "", "start", NotInstalled},
	} {
		env := platformtest.NewEnv(t)
		write(t, env, "proc/self/mountinfo", tc.mounts)
		write(t, env, "etc/cluster/cluster.conf",
			`<cluster><rm><service name="s"><fs name="d" mountpoint="/data/" device="/dev/sdz1">`+
				`<script name="x" file="/data/x"/></fs></service></rm></cluster>`)
		if got := do(t, env, Script(nil), InProcess, tc.action, 0, "file=/data/x"); got != tc.want {
			t.Errorf("%s: %d, want %d\n%s", tc.name, got, tc.want, env.Log)
		}
	}
}

// TestVM_ProcessOfAUser: without libvirt, QEMU's process tells that a guest runs. A
// user can start one with any argument.
func TestVM_ProcessOfAUser(t *testing.T) {
	t.Parallel()
	for user, want := range map[string]int{"1000": 0, "0": 77, "107": 77, "64055": 77} {
		m := newMachine(t)
		m.process(77, "/usr/bin/qemu-system-s390x", "S", 77)
		m.file("/proc/77/comm", "qemu-system-s39\n")
		m.file("/proc/77/cmdline", "qemu\x00-name\x00guest=db,debug\x00")
		m.file("/proc/77/status", "Name:\tq\nUid:\t"+user+"\t"+user+"\t"+user+"\t"+user+"\nGid:\t0\n")
		g := &guest{c: &Call{Env: m.env.Env, Params: []Param{{"name", "db"}}}}
		if got := g.qemuPID(); got != want {
			t.Errorf("user %s: process %d, want %d", user, got, want)
		}
	}
}

// probe is an agent whose status is what the test says.
func probe(err error, stopped int) *Agent {
	return &Agent{Type: "script", StoppedCode: stopped,
		Start: func(context.Context, *Call) error { return nil }, Stop: func(context.Context, *Call) error {
			return nil
		},
		Status: func(context.Context, *Call) error { return err }}
}

func TestMain_Statuses(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		err     error
		stopped int
		args    string
		vars    map[string]string
		want    int
	}{
		{"success", nil, 0, "script.sh status", nil, 0},
		{"a plain error is generic", errors.New("x"), 0, "script.sh status", nil, 1},
		{"a code goes through", Fail(5, "x"), 0, "script.sh status", nil, 5},
		{"stopped for rgmanager", Fail(7, "x"), 0, "script.sh status", nil, 7},
		{"stopped for rgmanager where the old agent says 1", Fail(7, "x"), 1, "script.sh status", nil, 1},
		{"stopped for Pacemaker whatever the old agent says", Fail(7, "x"), 1, "script monitor", nil, 7},
		{"a surplus word", nil, 0, "script.sh stop web", nil, 2},
		{"a surplus word for Pacemaker", nil, 0, "script meta-data web", nil, 2},
		{"an unknown word", nil, 0, "script.sh dance", nil, 3},
		{"no word for rgmanager", nil, 0, "script.sh", nil, 3},
		{"no word for Pacemaker", nil, 0, "script", nil, 2},
		{"a check level that is not a number", nil, 0, "script.sh status",
			map[string]string{"OCF_CHECK_LEVEL": "deep"}, 2},
		{"a timeout out of range", nil, 0, "script monitor",
			map[string]string{"OCF_RESKEY_CRM_meta_timeout": "99999999999"}, 2},
		{"a required parameter is missing", nil, 0, "script.sh start", map[string]string{"OCF_RESKEY_file": ""}, 2},
		{"a required parameter is missing for Pacemaker", nil, 0, "script start",
			map[string]string{"OCF_RESKEY_file": ""}, 6},
		{"stop goes on without it", nil, 0, "script.sh stop", map[string]string{"OCF_RESKEY_file": ""}, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			env.Vars["OCF_RESKEY_file"] = "/etc/init.d/x"
			for k, v := range tc.vars {
				env.Vars[k] = v
			}
			if got := probe(tc.err, tc.stopped).Main(t.Context(), env.Env, strings.Fields(tc.args)); got != tc.want {
				t.Errorf("%s: %d, want %d\n%s%s", tc.args, got, tc.want, env.Stdout, env.Stderr)
			}
		})
	}
}

func TestNewCall_ReadsTheEnvironment(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Vars = map[string]string{
		"OCF_RESKEY_name": "web", "OCF_RESKEY_file": "/x", "OCF_RESKEY_stranger": "no",
		"OCF_RESOURCE_INSTANCE": "script:web", "OCF_CHECK_LEVEL": "10",
		"OCF_RESKEY_RGMANAGER_meta_refcnt": "2", "OCF_RESKEY_RGMANAGER_meta_timeout": "30",
	}
	c, err := Script(nil).NewCall(env.Env, RGManager, "status")
	if err != nil {
		t.Fatal(err)
	}
	if want := []Param{{"name", "web"}, {"file", "/x"}}; !cmp.Equal(want, c.Params) {
		t.Errorf("parameters (-want +got):\n%s", cmp.Diff(want, c.Params))
	}
	if c.Name != "web" || c.Instance() != "script:web" || c.Depth != 10 || c.Others != 2 ||
		c.Timeout != 30*time.Second {
		t.Errorf("got %+v", c)
	}
	env.Vars["OCF_RESOURCE_INSTANCE"] = "p_web"
	env.Vars["OCF_RESKEY_name"] = ""
	env.Vars["OCF_RESKEY_CRM_meta_timeout"] = "20000"
	if c, err = Script(nil).NewCall(env.Env, OCF, "monitor"); err != nil {
		t.Fatal(err)
	}
	if c.Name != "p_web" || c.Param("name") != "p_web" || c.Timeout != 20*time.Second || !c.IsProbe() {
		t.Errorf("got %+v", c)
	}
}

func TestLog_Dialects(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name           string
		d              Dialect
		parent         bool
		out, err, text string
	}{
		{"rgmanager", RGManager, false, "<warning> a b\n", "", `level=WARN msg="[ip] a b" applet=rgmanager`},
		{"rgmanager's own daemon reads the output", RGManager, true, "<warning> a b\n", "", ""},
		{"Pacemaker", OCF, false, "", "WARNING: ip(vip): a b\n", `level=WARN msg="a b" applet=ip(vip)`},
		{"in process", InProcess, false, "", "", `level=WARN msg="[ip] a b" applet=rgmanager`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			if tc.parent {
				env.Vars[LogVariable] = "parent"
			}
			c := &Call{Env: env.Env, Dialect: tc.d, Type: "ip", Name: "vip"}
			c.Warnf("a\n%s", "b")
			if env.Stdout.String() != tc.out || env.Stderr.String() != tc.err {
				t.Errorf("stdout %q, stderr %q", env.Stdout, env.Stderr)
			}
			if log := env.Log.String(); !strings.Contains(log, tc.text) || tc.text == "" && log != "" {
				t.Errorf("log %q", log)
			}
		})
	}
}

func TestScript_Interpreter(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{
		"#!/bin/sh -e\n": OK, "#! /usr/bin/env sh\n": OK, "#!/usr/bin/env -S a b\n": OK, "exit 0\n": OK,
		"#!/no/such/shell\n": NotInstalled, "#!/bin/sh\r\n": NotInstalled,
		"#!/usr/bin/env no-such-shell": NotInstalled,
	} {
		env := platformtest.NewEnv(t)
		if err := os.WriteFile(filepath.Join(env.Root, "s"), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
		c := &Call{Env: env.Env, Type: "script", Name: "s", Action: "validate-all",
			Params: []Param{{"name", "s"}, {"file", "/s"}}}
		if got := Script(nil).Do(t.Context(), c); got != want {
			t.Errorf("%q: status %d, want %d", text, got, want)
		}
	}
}

func TestScript_Checks(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	for name, mode := range map[string]os.FileMode{"plain": 0o644, "empty": 0o755, "good": 0o755} {
		text := "#!/bin/sh\n"
		if name == "empty" {
			text = ""
		}
		if err := os.WriteFile(filepath.Join(env.Root, name), []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(filepath.Join(env.Root, "dir"), 0o755); err != nil {
		t.Fatal(err)
	}
	results := map[string]platform.Result{"good": {ExitCode: 0}}
	env.Runner.Programs = map[string]platformtest.Program{"good": {Do: func(
		_ context.Context, cmd platform.Cmd,
	) (platform.Result, error) {
		return results["good"], nil
	}}}
	for _, tc := range []struct {
		name, file string
		res        platform.Result
		dialect    Dialect
		want       int
	}{
		{"runs", "/good", platform.Result{}, RGManager, 0},
		{"fails", "/good", platform.Result{ExitCode: 3}, RGManager, 1},
		{"is stopped, for Pacemaker", "/good", platform.Result{ExitCode: 3}, OCF, 7},
		{"is dead, for Pacemaker", "/good", platform.Result{ExitCode: 1}, OCF, 1},
		{"killed by a signal", "/good", platform.Result{ExitCode: -1, Signal: 9}, RGManager, 1},
		{"not executable", "/plain", platform.Result{}, RGManager, 4},
		{"empty", "/empty", platform.Result{}, RGManager, 1},
		{"a folder", "/dir", platform.Result{}, RGManager, 2},
		{"missing", "/none", platform.Result{}, RGManager, 5},
	} {
		results["good"] = tc.res
		c := &Call{Env: env.Env, Dialect: tc.dialect, Type: "script", Name: "s", Action: "status",
			Params: []Param{{"name", "s"}, {"file", tc.file}}}
		if got := Script(nil).Do(t.Context(), c); got != tc.want {
			t.Errorf("%s: %d, want %d", tc.name, got, tc.want)
		}
	}
}
