//go:build linux && system

package modclusterd

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// patience bounds what is not asserted: a busy machine.
const patience = 60 * time.Second

// TestModclusterd runs the daemon on two nodes without a cluster, one as its unit:
// each learns that the other one is up, and since when, and forgets it when it goes.
// Clients that do not say "GET", and strangers, get nothing.
func TestModclusterd(t *testing.T) {
	systemdtest.Need(t)
	t.Parallel()
	const conf = `<cluster name="pair" config_version="3"><clusternodes><clusternode name="n1" nodeid="1"/>` +
		`<clusternode name="n2" nodeid="2"/></clusternodes></cluster>`
	m := systemdtest.Start(t, systemdtest.Options{
		Files: map[string]string{"/etc/hosts": "127.0.0.1 localhost\n10.77.0.1 n1\n10.77.0.2 n2\n",
			"/etc/cluster/cluster.conf": conf, "/n2/etc/cluster/cluster.conf": conf,
			// What a client does, and what comes back.
			"/ask": "import socket, sys\ns = socket.socket(socket.AF_UNIX)\ns.connect(sys.argv[1])\n" +
				"s.sendall(sys.argv[2].encode())\nprint(s.recv(65536).decode())\n",
		},
		Binds: map[string]string{"/usr/sbin/haobox": cmdtest.Build(t)},
		Setup: "ip link add br0 type bridge; ip addr add 10.77.0.1/24 dev br0; ip link set br0 up",
	})
	run := func(script string) string {
		t.Helper()
		out, err := m.Command("timeout", strconv.Itoa(int(patience.Seconds())), "sh", "-ec", script).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run(`haobox node install --no-copy; systemd-sysusers haobox.conf; systemctl daemon-reload
		mkdir -p /etc/corosync /n2/etc/corosync; chmod 755 /n2
		(umask 077; head -c 256 /dev/urandom | tee /etc/corosync/authkey >/n2/etc/corosync/authkey)
		systemctl set-environment HAOBOX_NODE=n1; systemctl start haobox-modclusterd`)
	run(`mkdir -p /n2/proc; cp /proc/uptime /n2/proc/uptime
		ip netns add n2; ip link add v1 type veth peer name eth0 netns n2; ip link set v1 master br0 up
		ip -n n2 addr add 10.77.0.2/24 dev eth0; ip -n n2 link set eth0 up; ip -n n2 link set lo up
		second="systemd-run -p Type=notify -E HAOBOX_ROOT=/n2 -E HAOBOX_NODE=n2"
		$second ricci --worker
		$second --unit=second ip netns exec n2 modclusterd -f`)
	for _, unit := range []string{"haobox-modclusterd", "second"} {
		if user := run("stat -c %U /proc/$(systemctl show -p MainPID --value " + unit + ")"); user != "modclusterd" {
			t.Errorf("%s runs as %s", unit, user)
		}
	}
	node := func(socket, name string) string {
		for line := range strings.Lines(run("python3 /ask " + socket + " GET")) {
			if strings.Contains(line, `<node name="`+name+`"`) {
				return line
			}
		}
		return ""
	}
	eventually := func(socket, name, what string) {
		t.Helper()
		for end := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
			line := node(socket, name)
			if strings.Contains(line, what) {
				return
			}
			if time.Now().After(end) {
				platformtest.TimedOut(t, "%s says of %s: %s, want %s", socket, name, line, what)
			}
		}
	}
	const first, second = "/var/run/clumond.sock", "/n2/var/run/clumond.sock"
	eventually(first, "n2", `online="true" clustered="false"`)
	eventually(second, "n1", `online="true" clustered="false"`)
	if line := node(first, "n2"); strings.Contains(line, `uptime="0"`) {
		t.Errorf("no uptime: %s", line)
	}
	if out := run("python3 /ask " + first + " PUT"); out != "" {
		t.Errorf("an answer to PUT: %s", out)
	}
	if out := run("ip addr add 10.77.0.9/24 dev br0; ip netns exec n2 ip addr add 10.77.0.8/24 dev eth0; " +
		`ip netns exec n2 python3 -c 'import socket; s = socket.create_connection(("10.77.0.1", 16851), 30, ` +
		`("10.77.0.8", 0)); print(s.recv(1))'`); out != "b''" {
		t.Errorf("a stranger gets %s", out)
	}
	run("systemctl stop second")
	eventually(first, "n2", `online="false"`)
}
