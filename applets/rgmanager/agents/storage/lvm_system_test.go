//go:build linux && system

package storage

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/testskip"
)

// TestLVM_Device: a real volume group on a loop device.
func TestLVM_Device(t *testing.T) {
	testskip.IfNoGuestProgram(t, "vgcreate", "losetup")
	if text, err := os.ReadFile("/proc/devices"); err != nil || !strings.Contains(string(text), " device-mapper\n") {
		testskip.Kernel(t, "dm_mod", "no device-mapper in /proc/devices")
	}
	device := loopDevice(t, 64*mib)
	conf := t.TempDir()
	env := agentstest.RealEnv(t)
	host, err := env.Env.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	// Without udev rules LVM makes the devices itself, also where no udev runs.
	text := "activation {\nvolume_list = [\"@" + host + "\"]\nudev_sync = 0\nudev_rules = 0\n}\n"
	if err := os.WriteFile(filepath.Join(conf, "lvm.conf"), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Setenv("LVM_SYSTEM_DIR", conf) // for the programs of the test itself
	runTool(t, "vgcreate", "haoboxvg", device)
	t.Cleanup(func() { _ = exec.Command("vgremove", "-ff", "-y", "haoboxvg").Run() })
	runTool(t, "lvcreate", "-an", "-Zn", "-L", "8M", "-n", "lv", "haoboxvg")
	machine := agentstest.RealMachine()
	machine.Manager = func(platform.Env) api.Client {
		return api.Client{Dial: func(context.Context, api.Daemon) (net.Conn, error) { return nil, os.ErrNotExist }}
	}
	machine.IsLocalHost = func(context.Context, platform.Env, string) bool { return false }
	env.Env.Runner = withEnv{env.Env.Runner, "LVM_SYSTEM_DIR=" + conf}
	for _, step := range []struct {
		action string
		want   int
	}{{"status", agents.NotRunning}, {"start", agents.OK}, {"status", agents.OK}, {"stop", agents.OK},
		{"stop", agents.OK}} {
		if got := agentstest.Do(t, env, LVM(machine), agents.RGManager, step.action, 0,
			"vg_name=haoboxvg"); got != step.want {
			t.Errorf("%s: %d, want %d\n%s", step.action, got, step.want, env.Stdout)
		}
	}
	lvm := func(want int, action string) {
		t.Helper()
		if got := agentstest.Do(t, env, LVM(machine), agents.RGManager, action, 0, "vg_name=haoboxvg"); got != want {
			t.Errorf("%s: %d, want %d\n%s", action, got, want, env.Stdout)
		}
	}
	// The tag of another node stays until that node is proven off.
	tags := func(want string) {
		t.Helper()
		if got := lastLine(
			runTool(t, "vgs", "--noheadings", "-o", "vg_tags", "haoboxvg")); strings.TrimSpace(got) != want {
			t.Errorf("vgs says %q, want the tag %s", got, want)
		}
	}
	runTool(t, "vgchange", "--addtag", "other", "haoboxvg")
	lvm(agents.Generic, "start")
	tags("other")
	env.Vars[agents.OffVariable] = "other"
	lvm(agents.OK, "start")
	tags(host)
	// Somebody has it open, and is named.
	lvm(agents.OK, "start")
	user := exec.Command("sleep", "1000")
	if user.Stdin, err = os.Open("/dev/haoboxvg/lv"); err != nil {
		t.Fatal(err)
	}
	if err := user.Start(); err != nil {
		t.Fatal(err)
	}
	user.Stdin.(*os.File).Close()
	lvm(agents.Generic, "stop")
	if out := env.Stdout.String(); !strings.Contains(out, "(sleep) still uses /dev/haoboxvg/lv: fd 0") {
		t.Errorf("nobody is named:\n%s", out)
	}
	_ = user.Process.Kill()
	_ = user.Wait()
	// LVM does not find the group any more; the kernel has its volume.
	if err := os.WriteFile(filepath.Join(conf, "lvm.conf"), []byte(text+"devices {\nfilter = [\"r|.*|\"]\n}\n"),
		0o644); err != nil {
		t.Fatal(err)
	}
	lvm(agents.OK, "stop")
	if left := runTool(t, "dmsetup", "ls"); strings.Contains(left, "haoboxvg") {
		t.Errorf("after the stop there is %s\n%s", left, env.Stdout)
	}
	lvm(agents.OK, "stop")
	// The group changes to a system ID, and the resource names the volume. The second ID finds autoactivation off.
	configure := func(id string) {
		t.Helper()
		text := "activation/udev_sync=0\nactivation/udev_rules=0\nglobal/system_id_source=\"lvmlocal\"\n" +
			"local/system_id=\"" + id + "\"\n"
		if err := os.WriteFile(filepath.Join(conf, "lvm.conf"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range []struct{ id, action, want string }{
		{"one", "start", "one active"}, {"one", "stop", stoppedSystemID}, {"two", "start", "two active"},
	} {
		configure(step.id)
		status := agentstest.Do(t, env, LVM(machine), agents.RGManager, step.action, 0, "vg_name=haoboxvg",
			"lv_name=lv")
		got := lastLine(
			runTool(t, "lvs", "--foreign", "--noheadings", "--separator", " ", "-o", "vg_sysid,lv_active", "haoboxvg"))
		if status != agents.OK || strings.TrimSpace(got) != step.want {
			t.Errorf("%s on %s: status %d, and lvs says %q, want %q\n%s",
				step.action, step.id, status, got, step.want, env.Stdout)
		}
	}
}

// withEnv adds a variable to every program.
type withEnv struct {
	platform.Runner
	kv string
}

func (w withEnv) Start(ctx context.Context, cmd platform.Cmd) (platform.Process, error) {
	cmd.Env = append(slices.Clone(cmd.Env), w.kv)
	return w.Runner.Start(ctx, cmd)
}
