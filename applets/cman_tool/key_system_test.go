//go:build linux && system

package cmantool

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/corosync/corotest"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestKey: a running cluster without a key, and one that sends plain text,
// switches to a secret key without a new membership.
func TestKey(t *testing.T) {
	for _, tc := range []struct{ name, before string }{
		{"public key", ""},
		{"plain text", "# Made from cluster.conf by cman_tool join. Changes in this file are lost.\n" +
			"crypto_cipher: none\ncrypto_hash: none\n"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := newLab(t, corotest.Options{})
			sh := func(id int, script, input string) (string, error) {
				cmd := l.Nodes[id-1].Command("sh", "-ec", script)
				cmd.Env = append(os.Environ(), "COROSYNC_CLUSTER_CONFIG_FILE="+l.Nodes[id-1].Dir+"/cluster.conf")
				cmd.Stdin = strings.NewReader(input)
				out, err := cmd.CombinedOutput()
				if err != nil {
					err = errors.New(string(out))
				}
				return string(out), err
			}
			joined := make(chan struct{})
			for id := 1; id <= 2; id++ {
				if _, err := sh(id, "rm -f /etc/corosync/authkey; [ -z \"$(tee /etc/corosync/corosync.conf)\" ] || :",
					tc.before); err != nil {
					t.Fatal(err)
				}
				go func() {
					if _, errs, code := l.run(id, "join -w -q -t 60"); code != 0 {
						t.Errorf("node %d does not join: %s", id, errs)
					}
					joined <- struct{}{}
				}()
			}
			<-joined
			<-joined
			for _, n := range l.Nodes {
				n.WaitMembers(2)
			}
			crypto := func(id int) string {
				out, err := sh(id,
					"grep -E '^ *(crypto_cipher|key):' /etc/corosync/corosync.conf | cut -c1-30 | tr -s ' \\n' ' '",
					"")
				if err != nil {
					t.Error(err)
				}
				return out
			}
			// tools/corosync-next runs this with a corosync that refuses plain text.
			features, err := exec.Command("corosync", "-v").Output()
			if err != nil {
				t.Fatal(err)
			}
			plain := tc.before != "" && !strings.Contains(string(features), "enforce_encryption")
			if got := crypto(1); strings.Contains(got, "none") != plain {
				t.Errorf("before: %s", got)
			}
			generation := func() string {
				_, after, _ := strings.Cut(l.ok(1, "status"), "Cluster Generation: ")
				line, _, _ := strings.Cut(after, "\n")
				return line
			}
			first := generation()
			for _, n := range l.Nodes {
				l.serveAPI(n)
			}
			// cluster.conf has no password, so the first key travels by a first contact.
			for range 2 { // the second time, one secret key follows another
				if out, err := sh(1, l.bin+" haobox security key",
					""); err != nil || !strings.Contains(out, "2 nodes use a new key now\n") {
					t.Fatalf("haobox security key: %v, %s", err, out)
				}
				a, _ := sh(1, "sha256sum /etc/corosync/authkey", "")
				if b, _ := sh(2, "sha256sum /etc/corosync/authkey", ""); a != b {
					t.Errorf("the nodes have different keys: %s %s", a, b)
				}
				for id := 1; id <= 2; id++ {
					if got := crypto(id); got != " crypto_cipher: aes256 " {
						t.Errorf("node %d, after: %q", id, got)
					}
				}
			}
			// Three tokens later, a node that does not understand the other is alone.
			sh(1, "sleep 4", "")
			if got := generation(); got != first {
				t.Errorf("the membership changed: generation %s, before %s", got, first)
			}
			// A node that reads the key again understands the one that goes on.
			l.run(2, "leave -w -t 30")
			l.Nodes[0].WaitMembers(1)
			l.run(2, "join -w -t 60")
			l.Nodes[0].WaitMembers(2)
		})
	}
}

// serveAPI runs both halves of ricci on a node, and waits until they listen.
func (l *lab) serveAPI(n *corotest.Node) {
	l.t.Helper()
	if err := n.Command("sh", "-ec", "mkdir -p /var/lib/ricci; mount -t tmpfs -o mode=755 tmpfs /var/lib/ricci").
		Run(); err != nil {
		l.t.Fatal(err)
	}
	for _, args := range []string{"ricci -f -u 0 --worker", "ricci -f -u 0"} {
		cmd := n.Command(l.bin, strings.Fields(args)...)
		cmd.Env = append(os.Environ(), "COROSYNC_CLUSTER_CONFIG_FILE="+n.Dir+"/cluster.conf")
		cmd.Stderr = l.t.Output()
		if err := cmd.Start(); err != nil {
			l.t.Fatal(err)
		}
		l.t.Cleanup(func() { cmd.Process.Kill(); cmd.Wait() })
	}
	if !platformtest.Within(cmdtest.Patience, func() bool {
		return n.Command("bash", "-c", "test -S /run/haobox/ricci-worker.sock </dev/tcp/127.0.0.1/11111").Run() == nil
	}) {
		l.t.Fatal("ricci does not listen")
	}
}
