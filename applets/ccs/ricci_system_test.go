//go:build linux && system

package ccs_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/corosync/corotest"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// patience bounds what is not asserted: a busy machine.
const patience = 90 * time.Second

// TestCluster makes a cluster on a booted machine with nothing but ccs and its
// ricci, starts it, has it use a new version, and stops it.
func TestCluster(t *testing.T) {
	corotest.Need(t)
	systemdtest.Need(t)
	t.Parallel()
	m := systemdtest.Start(t, systemdtest.Options{
		Files: map[string]string{"/etc/hosts": "127.0.0.1 localhost\n10.77.0.1 n1\n"},
		Binds: map[string]string{"/usr/sbin/haobox": cmdtest.Build(t)},
		Setup: "ip link add br0 type bridge; ip addr add 10.77.0.1/24 dev br0; ip link set br0 up; " +
			"rm -rf $ROOT/etc/cluster $ROOT/usr/share/cluster",
	})
	sh := func(want, command string) {
		t.Helper()
		out, err := m.Command("timeout", strconv.Itoa(int(patience.Seconds())), "sh", "-ec",
			"export HOME=/root; "+command).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("%s: %v, want %q\n%s", command, err, want, out)
		}
	}
	sh("", "haobox node install --no-copy; systemd-sysusers haobox.conf; echo 'ricci:secret-7F' | chpasswd; "+
		"systemctl daemon-reload; systemctl start haobox-ricci")
	sh("n1 password: ", "echo secret-7F | ccs -h n1 --createcluster unit")
	sh("Node n1 added.", "ccs -h n1 --addnode n1; ccs -h n1 --settotem token=1000")
	sh("All nodes in sync.", "ccs -h n1 --checkconf")
	sh("Started n1", "ccs -h n1 --startall")
	sh("config 3", "cman_tool wait; cman_tool version")
	sh("", "ccs -h n1 --addservice web --sync --activate")
	sh("config 4", "cman_tool version")
	sh("", "ccs -f /etc/cluster/cluster.conf --incversion --sync; cman_tool version -r")
	sh("config 5", "cman_tool version")
	sh("Sent version 5 to n1", "ccs_sync -v n1")
	sh("Stopped n1", "ccs -h n1 --stopall")
	sh("inactive", "systemctl is-active corosync || true")
}
