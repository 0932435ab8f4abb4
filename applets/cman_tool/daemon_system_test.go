//go:build linux && system

package cmantool

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/corosync/corotest"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestDaemonTakesFile: fenced of a node that waits for quorum takes the newer file of a node that starts. Then it
// does the steps of an activation itself, because ricci's worker is not running.
func TestDaemonTakesFile(t *testing.T) {
	l := newLab(t, corotest.Options{})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	l.ok(1, "join -w -t 60")
	logs := func(want string) {
		t.Helper()
		platformtest.Eventually(t, "fenced to log "+want, func() error {
			text, err := os.ReadFile(n1.Dir + "/fenced.out")
			if err == nil && !strings.Contains(string(text), want) {
				err = fmt.Errorf("its log is:\n%s", text)
			}
			return err
		})
	}
	fenced := n1.Command("sh", "-c", `exec "$0" fenced -D >"$1" 2>&1`, l.bin, n1.Dir+"/fenced.out")
	fenced.Env = append(os.Environ(), "HAOBOX_CONFINED=1", "COROSYNC_CLUSTER_CONFIG_FILE="+n1.Dir+"/cluster.conf")
	err := fenced.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		n1.Command("sh", "-c", "kill -9 $(cat /run/fenced.pid)").Run()
		fenced.Wait()
	})
	logs("started")
	platformtest.Eventually(t, "fenced to answer nodes that start", func() error {
		return n1.Command("grep", "-q", ":151C ", "/proc/net/udp", "/proc/net/udp6").Run() // port 5404
	})

	l.write(n2, 2, 1000)
	l.ok(2, "join -w -q -t 60")
	logs("new configuration, version 2")

	l.write(n1, 3, 1000)
	l.write(n2, 3, 1000)
	l.ok(2, "version -r -S")
	logs("programs run with this daemon's limited privileges")
	got := l.ok(1, "version")
	if got != "6.2.0 config 3\n" {
		t.Errorf("the first node has %q", got)
	}
}
