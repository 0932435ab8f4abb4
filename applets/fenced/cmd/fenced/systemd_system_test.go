//go:build linux && system

package fenced_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/corosync/corotest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// TestUnit runs the shipped unit under a real systemd: it is started when the
// node is in the fence domain, comes back when it is killed, stays a member when
// it is restarted, ends by SIGTERM, reads its configuration again, leaves the
// domain when it is stopped, and stops with corosync.
func TestUnit(t *testing.T) {
	t.Parallel()
	corotest.Need(t)
	systemdtest.Need(t)
	unit, err := os.ReadFile("../../../../packaging/haobox-fenced.service")
	if err != nil {
		t.Fatal(err)
	}
	bin := cmdtest.Build(t)
	const conf = `<cluster name="unit" config_version="1">
<totem token="1000"/>
<clusternodes><clusternode name="n1" nodeid="1"/></clusternodes>
<fence_daemon post_join_delay="0"/>
</cluster>
`
	m := systemdtest.Start(t, systemdtest.Options{
		Files: map[string]string{
			"/etc/hosts":                                "127.0.0.1 localhost\n10.77.0.1 n1\n",
			"/etc/cluster/cluster.conf":                 conf,
			"/etc/systemd/system/haobox-fenced.service": string(unit),
			// in the place of /sys/kernel/dlm
			"/etc/sysconfig/haobox-fenced": "FENCED_OPTIONS=-r /run/locks\n",
		},
		Binds: map[string]string{
			"/usr/sbin/cman_tool": bin, "/usr/sbin/fenced": bin, "/usr/sbin/fence_tool": bin, "/usr/sbin/haobox": bin,
		},
		Setup: "ip link add br0 type bridge; ip addr add 10.77.0.1/24 dev br0; ip link set br0 up; " +
			"rm -rf $ROOT/etc/corosync; mkdir $ROOT/etc/corosync",
	})
	run := func(want bool, name string, args ...string) string {
		t.Helper()
		out, err := m.Command(name, args...).CombinedOutput()
		if (err == nil) != want {
			t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
		}
		return strings.TrimSpace(string(out))
	}
	show := func(property string) string {
		t.Helper()
		return run(true, "systemctl", "show", "--value", "--property", property, "haobox-fenced")
	}
	eventually := func(what string, f func() bool) {
		t.Helper()
		platformtest.Eventually(t, what, func() error {
			if !f() {
				return errors.New("not yet")
			}
			return nil
		})
	}
	inDomain := func() bool {
		out, err := m.Command("fence_tool", "ls").CombinedOutput()
		return err == nil && strings.Contains(string(out), "members       1 \n")
	}
	run(true, "systemd-analyze", "verify", "--man=no", "haobox-fenced.service")
	run(true, "cman_tool", "join", "-w", "-q", "-t", "60")

	run(true, "systemctl", "start", "haobox-fenced")
	if !inDomain() {
		t.Error("systemd calls it started before it is in the fence domain")
	}
	pid := show("MainPID")
	run(true, "systemctl", "reload", "haobox-fenced")
	eventually("the log has the reload", func() bool {
		out, _ := m.Command("fence_tool", "dump").CombinedOutput()
		return strings.Contains(string(out), "the configuration is unchanged, version 1")
	})

	run(true, "systemctl", "restart", "haobox-fenced")
	if !inDomain() || show("MainPID") == pid {
		t.Error("after a restart it is not in the fence domain, or the same process")
	}
	eventually("the journal tells the restart from a stop", func() bool {
		out := run(true, "journalctl", "-u", "haobox-fenced", "--no-pager")
		return strings.Contains(out, "this node stays in the fence domain")
	})
	run(true, "kill", "-TERM", show("MainPID"))
	eventually("SIGTERM ends a member", func() bool { return show("ActiveState") == "inactive" })
	run(true, "systemctl", "start", "haobox-fenced")
	pid = show("MainPID")

	run(true, "kill", "-KILL", pid)
	eventually("it is started again, and in the domain", func() bool {
		got := show("MainPID")
		return got != pid && got != "0" && inDomain()
	})

	// A lock space relies on fencing: it outlives a restart, and a stop waits for it.
	run(true, "mkdir", "-p", "/run/locks/space")
	run(true, "systemctl", "restart", "haobox-fenced")
	if !inDomain() {
		t.Error("restarted with a lock space it is not in the fence domain")
	}
	run(true, "systemctl", "stop", "--no-block", "haobox-fenced")
	eventually("the status names the lock space", func() bool {
		return strings.Contains(show("StatusText"), "/run/locks/space")
	})
	if !inDomain() {
		t.Error("it left the fence domain with a lock space")
	}
	run(true, "rmdir", "/run/locks/space")
	eventually("it ends without the lock space", func() bool { return show("ActiveState") == "inactive" })
	run(true, "mkdir", "/run/locks/space")
	run(false, "fenced", "-r", "/run/locks", "-D") // nobody knows this one
	run(true, "rmdir", "/run/locks/space")
	run(true, "systemctl", "start", "haobox-fenced")

	run(true, "systemctl", "stop", "haobox-fenced")
	if state, result := show("ActiveState"), show("Result"); state != "inactive" || result != "success" {
		t.Errorf("after stop: %s, %s", state, result)
	}
	if inDomain() {
		t.Error("stopped, and in the fence domain")
	}
	run(true, "systemctl", "start", "haobox-fenced")
	run(true, "systemctl", "stop", "corosync")
	eventually("it stops with corosync", func() bool { return show("ActiveState") == "inactive" })
}
