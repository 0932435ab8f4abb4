//go:build linux && system

package cmantool

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform/corosync"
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
				go func() { l.run(id, "join -w -q -t 60"); joined <- struct{}{} }()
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
			var changes atomic.Int32
			var forged atomic.Bool
			env := platformtest.NewEnv(t).Env
			secret := func() []byte {
				text, _ := os.ReadFile(l.Nodes[1].Dir + "/cluster.conf")
				doc, err := config.Parse("", text)
				key, none := sh(2, "cat "+corosyncconf.KeyPath, "")
				if err == nil && none == nil {
					err = errors.Join(env.FS.MkdirAll("/etc/corosync", 0o755),
						env.FS.WriteFile(corosyncconf.KeyPath, []byte(key), 0o400))
				}
				if err != nil {
					t.Error(err)
				}
				if err != nil || forged.Load() {
					return []byte("a secret that the sender lacks")
				}
				return localnode.Secret(env, config.Decode(doc))
			}
			// What fenced does on the other node.
			err = l.Nodes[1].In(func() error {
				e, err := engine.OpenCorosync(t.Context(), corosync.Config{})
				if err != nil {
					return err
				}
				stop, err := channel.ListenForKeys(e, secret, func(key []byte) error {
					_, err := sh(2, "umask 377; cat >/etc/corosync/authkey.new", string(key))
					return err
				}, func() error {
					_, err := sh(2, "mv /etc/corosync/authkey.new /etc/corosync/authkey; "+l.bin+
						" cman_tool version step | grep -x {}",
						`{"step": "write corosync.conf", "limit": 30000000000}`)
					return err
				}, func() { changes.Add(1) })
				t.Cleanup(func() { stop(); e.Close() })
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			forged.Store(true)
			if out, err := sh(1, l.bin+" haobox key",
				""); err == nil || !strings.Contains(out, "does not have the sender's secret") {
				t.Fatalf("a member without the cluster's secret has set a key: %v, %s", err, out)
			}
			forged.Store(false)
			for range 2 { // the second time, one secret key follows another
				if out, err := sh(1, l.bin+" haobox key",
					""); err != nil || !strings.Contains(out, "2 nodes use a new key now\n") {
					t.Fatalf("haobox key: %v, %s", err, out)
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
			if n := changes.Load(); n != 2 {
				t.Errorf("fenced was told of %d changes, want 2", n)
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
