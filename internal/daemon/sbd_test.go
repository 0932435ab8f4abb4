//go:build linux

package daemon

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// withSBD returns a machine on which sbd guards the node n1, apart from the changed files. A file whose text begins
// with "->" is a link. The case adopt-sbd of tools/vmlab has the real sbd.
func withSBD(t *testing.T, changed map[string]string) (*platformtest.Env, *config.Config) {
	env := platformtest.NewEnv(t)
	files := map[string]string{
		"run/sbd.pid": "70\n", "proc/70/cmdline": "sbd: inquisitor\x00", "proc/70/fd/4": "->/dev/watchdog",
		"proc/71/cmdline": "sbd: watcher: /dev/A - slot: 1 - uuid: 5d\x00", "proc/71/status": "Pid:\t71\nPPid:\t70\n",
		"sys/class/watchdog/watchdog0/timeout": "5\n", "etc/default/sbd": "#SBD_DEVICE=\"\"\nSBD_DEVICE=\"/dev/A\"\n",
		"dump": "Timeout (watchdog) : 5\nTimeout (msgwait)  : 10\n", "list": "0\tn2\tclear\t\n1\tN1\tclear\t\n",
		"run/haobox/other": "",
	}
	for name, text := range files {
		if other, is := changed[name]; is {
			text = other
		}
		name = filepath.Join(env.Root, name)
		err := os.MkdirAll(filepath.Dir(name), 0o755)
		if target, link := strings.CutPrefix(text, "->"); err == nil && link {
			err = os.Symlink(target, name)
		} else if err == nil {
			err = os.WriteFile(name, []byte(text), 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	env.Runner.Programs = map[string]platformtest.Program{"sbd": {
		Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
			text, err := env.FS.ReadFile("/" + cmd.Args[len(cmd.Args)-1])
			cmd.Stdout.Write(text)
			return platform.Result{}, err
		},
	}}
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
		<clusternode name="n1" nodeid="1"><fence><method name="1"><device name="pill"/></method></fence></clusternode>
		<clusternode name="n2" nodeid="2"/></clusternodes>
		<fencedevices><fencedevice name="pill" agent="fence_sbd" devices="/dev/A"/></fencedevices></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return env, config.Decode(doc)
}

func TestCheckSBD(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ file, text, want string }{
		{"", "", "<nil>"},
		{"proc/70/cmdline", "sleep", "sbd is not running"},
		{"proc/70/fd/4", "->/dev/null", "without a watchdog"},
		{"sys/class/watchdog/watchdog0/timeout", "15", "the watchdog takes 15 s"},
		{"etc/default/sbd", "SBD_DEVICE='/dev/A;/dev/B'", "SBD_DEVICE has /dev/B"},
		{"etc/default/sbd", "SBD_DEVICE=/dev/A;/dev/B", "SBD_DEVICE has /dev/B"},
		{"etc/default/sbd", "export SBD_DEVICE=/dev/B", "SBD_DEVICE has /dev/B"},
		{"etc/default/sbd", "SBD_DEVICE=/dev/A # formerly /dev/B", "<nil>"},
		{"proc/71/cmdline", "sbd: watcher: /dev/A - slot: 0 - uuid: 5d", "is not watching"},
		{"proc/71/cmdline", "sbd: watcher: /dev/B - slot: 1 - uuid: 5d", "is not watching"},
		{"proc/71/status", "Pid:\t71\nPPid:\t700\n", "is not watching"},
		{"list", "0\tn2\tclear\t\n", "has no slot n1"},
		{"dump", "", "has no timeout"},
	} {
		env, conf := withSBD(t, map[string]string{tc.file: tc.text})
		if got := fmt.Sprint(CheckSBD(t.Context(), env.Env, conf, "n1")); !strings.Contains(got, tc.want) {
			t.Errorf("%s is %q: got %q, want %q", tc.file, tc.text, got, tc.want)
		}
		if err := CheckSBD(t.Context(), env.Env, conf, "n2"); err != nil {
			t.Errorf("a node that does not use sbd: %v", err)
		}
	}
}

// Some kernels do not show the timeout of the watchdog. Any other failure to read it proves nothing.
func TestCheckSBD_UnknownTimeout(t *testing.T) {
	t.Parallel()
	for target, guarded := range map[string]bool{"missing": true, ".": false} {
		env, conf := withSBD(t, map[string]string{"sys/class/watchdog/watchdog0/timeout": "->" + target})
		if err := CheckSBD(t.Context(), env.Env, conf, "n1"); (err == nil) != guarded {
			t.Errorf("the timeout is a link to %q: got %v", target, err)
		}
	}
}

// TestSBDWatch follows the end of sbd into the memory of another node.
func TestSBDWatch(t *testing.T) {
	t.Parallel()
	env, conf := withSBD(t, nil)
	peer := platformtest.NewEnv(t)
	var watch SBDWatch
	look := func(when string, unguarded bool) {
		t.Helper()
		fault := watch.Look(t.Context(), env.Env, conf, "n1")
		reports := []api.NodeReport{{Node: "n1", Problems: sbdProblems(env.FS, conf, "n1")}}
		for _, all := range [][]api.NodeReport{reports, nil} { // The node reports, and is gone.
			err := noteUnguarded(peer.FS, all)
			if got := Unguarded(peer.FS, "n1"); err != nil || got != unguarded || (fault != nil) != unguarded {
				t.Errorf("%s: fault %v, noted %v, %v", when, fault, got, err)
			}
		}
	}
	write := func(name, text string) {
		if err := env.FS.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	look("at first", false)
	write("/list", "")
	look("without the disk, just before the reset", false)
	write("/proc/70/cmdline", "")
	look("after the end of sbd", true)
	write("/proc/70/cmdline", "sbd: inquisitor")
	look("after a start without a slot", true)
	write("/list", "1\tn1\tclear\t\n")
	look("after the fix", false)
}
