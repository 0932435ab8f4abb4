//go:build linux && system

package cmantool

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/corosync/corotest"
)

// TestIdentity takes a node through the sample cluster of the installed corosync, a corosync.conf
// of somebody else, and a change of the nodes.
func TestIdentity(t *testing.T) {
	l := newLab(t, corotest.Options{})
	n := l.Nodes[0]
	environ := "export COROSYNC_CLUSTER_CONFIG_FILE=" + n.Dir + "/cluster.conf; cd " + n.Dir + "; "
	says := func(script, want string) error {
		out, _ := n.Command("sh", "-c", environ+strings.ReplaceAll(script, "@", l.bin+" ")).CombinedOutput()
		if !strings.Contains(string(out), want) {
			return fmt.Errorf("%s: want %q, got:\n%s", script, want, out)
		}
		return nil
	}
	must := func(script, want string) {
		t.Helper()
		if err := says(script, want); err != nil {
			t.Fatal(err)
		}
	}
	soon := func(script, want string) {
		t.Helper()
		l.Eventually(script, func() error { return says(script, want) })
	}
	// A fenced that fails is started again, as by systemd.
	fenced := func() { n.Daemon(environ + "until " + l.bin + " fenced -D; do :; done >fenced.log 2>&1") }
	stopFenced := func() {
		t.Helper()
		must("kill $(cat /run/fenced.pid) && echo done", "done")
		soon("test -e /run/fenced.pid || echo gone", "gone")
	}
	const works = "curl -sfo /dev/null --unix-socket /run/haobox/fenced.sock http://localhost/v1/domain && echo " +
		"works || echo waits"
	const reload = "curl -s -X POST --unix-socket /run/haobox/fenced.sock http://localhost/v1/reload"
	const swap = `sed -i 's/nodeid="1"/nodeid="X"/; s/nodeid="2"/nodeid="1"/; s/nodeid="X"/nodeid="2"/' cluster.conf; `

	sample, err := os.ReadFile("/etc/corosync/corosync.conf")
	if err == nil {
		err = os.WriteFile(n.Dir+"/sample", sample, 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	must("mount -t tmpfs tmpfs /var/log; mkdir /var/log/corosync; cp sample /etc/corosync/corosync.conf; "+
		"corosync && echo runs", "runs")
	soon("@haobox status", "it is running its package's sample cluster")
	must("@haobox security key --force", "created /etc/corosync/authkey")
	must("@cman_tool join && @cman_tool status", "Cluster Name: lab")
	must("@cman_tool leave && rm -r /run/haobox && echo done", "done")

	// corotest's corosync.conf has the same nodes, by their addresses.
	const difference = "node n1 has the id 1 in corosync and 2 in cluster.conf"
	must(swap+"sed -i 's/name: corotest/name: lab/' corosync.conf; cp corosync.conf /etc/corosync; @haobox doctor",
		difference)
	n.Start()
	n.WaitMembers(1)
	fenced()
	soon("cat fenced.log", difference)
	for _, command := range []string{"haobox doctor", "haobox status", "haobox security key --force", "fence_node -U",
		"cman_tool version -r -S"} {
		must("@"+command, difference)
	}
	must(works, "waits")
	must(swap+"echo corrected", "corrected")
	soon(works, "works")

	// A new node is in the running configuration before corosync has it. A restart of fenced must work then.
	l.write(n, 2, 1000)
	must(swap+reload, difference)
	must(swap+`sed -i '/<cman /d; s|</clusternodes>|<clusternode name="n3" nodeid="3"/>&|' cluster.conf; `+reload,
		"a reload reaches only this node")
	must("cp cluster.conf /run/haobox/next && mv /run/haobox/next /run/haobox/cluster.conf && echo done", "done")
	soon("cat fenced.log", "new configuration, version 2") // The log is written in the background.
	stopFenced()
	fenced()
	soon(works, "works")
	soon("cat fenced.log", "in progress: node n3 (id 3) is only in cluster.conf")
}
